package example;

import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/// One run of a job, in the format that `test_support::executions` reads. The last line `end` counts, so a killed
/// process has logged most of its work.
record Execution(String id) {
    /// Overlaps can be short, so work is logged often.
    private static final long STEP_MS = 20;

    static Execution begin(String name, long token) {
        long now = micros();
        var execution = new Execution(name + ":" + ProcessHandle.current().pid() + "-" + now + " " + token);
        IO.println("start " + execution.id + " " + now);
        return execution;
    }

    /// Logs that the work has lasted until now.
    void extend() {
        IO.println("end " + id + " " + micros());
    }

    /// Works for this long, or until an interrupt.
    void work(Duration duration) throws InterruptedException {
        for (var end = Instant.now().plus(duration); Instant.now().isBefore(end); extend()) {
            Thread.sleep(STEP_MS);
        }
        extend();
    }

    /// Works until this time, even after an interrupt.
    void workStubbornly(Instant end) {
        for (; Instant.now().isBefore(end); extend()) {
            pauseStubbornly(STEP_MS);
        }
    }

    static void pauseStubbornly(long milliseconds) {
        new CompletableFuture<>().completeOnTimeout(0, milliseconds, TimeUnit.MILLISECONDS).join();
    }

    private static long micros() {
        return ChronoUnit.MICROS.between(Instant.EPOCH, Instant.now());
    }
}
