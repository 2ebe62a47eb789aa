package example;

import java.lang.System.Logger.Level;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import redleader.Leader;
import redleader.Task;

/// docs/reference/java.md prints the method of this class.
final class ExecutorRecipe {
    private ExecutorRecipe() {}

    static void start(Leader leader, Reports reports) {
        Runnable tick = () -> {
            try {
                leader.runIfLeading(Task.named("report"), term -> reports.write(term.token()));
            } catch (Exception error) {
                // An exception would cancel all later ticks.
                System.getLogger("app").log(Level.ERROR, "the report has failed", error);
            }
        };

        var scheduler = Executors.newSingleThreadScheduledExecutor();
        scheduler.scheduleWithFixedDelay(tick, 0, 5, TimeUnit.SECONDS);

        // Closing the leader waits for the job, which shutdownNow would interrupt.
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            leader.close();
            scheduler.shutdownNow();
        }));
    }
}
