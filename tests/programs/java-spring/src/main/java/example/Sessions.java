package example;

import java.time.Duration;

class Sessions {
    void cleanUp(long token) throws InterruptedException {
        Execution.begin("clean-up", token).work(Duration.ofMillis(200));
    }
}
