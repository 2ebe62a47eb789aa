package example;

import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import redleader.Job;
import redleader.Leader;
import redleader.Task;
import sun.misc.Signal;

/// Works with the library in clients/java, and logs each execution. SIGTERM stops it.
///
/// ```
/// executor          the recipe of docs/reference/java.md, whose job takes 20 s
/// obeys|ignores     a scheduled job of a minute, which obeys or ignores its interrupt
/// hook              `ignores` with a hook in place of the halt, which ends the job
/// exits             a job that calls System.exit(3), with a shutdown hook that closes the client
/// heap|heap-stays   a loop and ticks, while SIGUSR1 fills the heap for a second or for good (Heap.java)
/// idle|hangs        a loop that only waits for its end; `hangs` stalls after 6 s
/// empty             prints the median microseconds of a call with an empty job
/// worker SEED JOB…  several loops and a tick, for random faults (Worker.java)
/// ```
final class App {
    private static final Task REPORT = Task.named("report");
    private static final Duration MINUTE = Duration.ofMinutes(1);

    private final Leader leader = new Leader();
    private volatile boolean isAborted;

    void main(String[] arguments) {
        // The tests expect the exit code 0, which a shutdown hook cannot set.
        Signal.handle(new Signal("TERM"), _ -> System.exit(0));
        if (arguments[0].equals("executor")) {
            ExecutorRecipe.start(leader, new Reports());
            return;
        }
        Runtime.getRuntime().addShutdownHook(new Thread(leader::close));

        switch (arguments[0]) {
            case "obeys" -> tick(leader, REPORT, term -> Execution.begin("report", term.token()).work(MINUTE));
            case "ignores" -> tick(leader, REPORT, term -> {
                Execution.begin("report", term.token()).workStubbornly(Instant.now().plus(MINUTE));
            });
            case "hook" -> runWithHook();
            case "exits" -> tick(leader, REPORT, _ -> System.exit(3));
            case "heap" -> Heap.fillForAMoment(leader);
            case "heap-stays" -> Heap.fillForGood(leader);
            case "idle" -> idle(Task.named("idle").stallsAfter(Duration.ofMinutes(10)));
            case "hangs" -> idle(Task.named("relay").stallsAfter(Duration.ofSeconds(6)));
            case "empty" -> timeEmptyCalls();
            case "worker" -> {
                var jobs = List.of(arguments).subList(2, arguments.length);
                new Worker(leader, Long.parseUnsignedLong(arguments[1])).start(jobs);
            }
            default -> throw new IllegalArgumentException("unknown mode " + arguments[0]);
        }
    }

    /// Calls a job ten times a second on a platform thread.
    static void tick(Leader leader, Task task, Job<?> job) {
        Runnable call = () -> {
            try {
                leader.runIfLeading(task, job);
            } catch (Exception | OutOfMemoryError _) {
                // The tests cause these, and an exception would cancel the schedule.
            }
        };
        Executors.newSingleThreadScheduledExecutor().scheduleWithFixedDelay(call, 0, 100, TimeUnit.MILLISECONDS);
    }

    private void runWithHook() {
        leader.onAbort(task -> {
            System.err.println("the hook aborts " + task.name());
            isAborted = true;
        });

        tick(leader, REPORT, term -> {
            isAborted = false;
            for (var execution = Execution.begin("report", term.token()); !isAborted; execution.extend()) {
                Execution.pauseStubbornly(20);
            }
        });
    }

    private void idle(Task task) {
        leader.whileLeading(task, term -> {
            var execution = Execution.begin(task.name(), term.token());
            while (!term.isStopping()) {
                LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(1));
            }
            execution.extend();
        });
    }

    private void timeEmptyCalls() {
        var nanos = new long[2000];
        for (int call = 0; call < nanos.length; ) {
            long began = System.nanoTime();
            if (leader.runIfLeading(REPORT, _ -> {})) {
                nanos[call++] = System.nanoTime() - began;
            }
        }

        Arrays.sort(nanos);
        IO.println(nanos[nanos.length / 2] / 1000);
    }
}
