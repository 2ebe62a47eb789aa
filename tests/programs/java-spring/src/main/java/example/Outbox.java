package example;

import java.time.Duration;

class Outbox {
    /// Returns true if more messages wait.
    boolean sendBatch(long token) throws InterruptedException {
        Execution.begin("relay", token).work(Duration.ofMillis(200));
        return false;
    }
}
