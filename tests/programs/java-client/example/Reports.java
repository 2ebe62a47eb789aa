package example;

import java.time.Duration;

/// The long job of the recipes.
class Reports {
    void write(long token) throws InterruptedException {
        Execution.begin("report", token).work(Duration.ofSeconds(20));
    }
}
