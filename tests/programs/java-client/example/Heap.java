package example;

import java.time.Duration;
import java.util.concurrent.locks.LockSupport;
import redleader.Leader;
import redleader.Task;
import sun.misc.Signal;

/// The jobs of an app in which another thread fills the heap at SIGUSR1.
final class Heap {
    private static volatile Object[] garbage;

    private Heap() {}

    /// Runs a loop and ticks. After each full heap, it prints a line to the standard error.
    static void fillForAMoment(Leader leader) {
        Signal.handle(new Signal("USR1"), _ -> {
            long second = Duration.ofSeconds(1).toNanos();
            for (long began = System.nanoTime(); System.nanoTime() - began < second; ) {
                fill();
            }
            garbage = null;
            System.err.println("the heap was full");
        });

        leader.whileLeading(Task.named("loop").stallsAfter(Duration.ofMinutes(1)), term -> {
            var execution = Execution.begin("loop", term.token());
            while (!term.isStopping()) {
                execution.work(Duration.ofMillis(100));
            }
        });
        App.tick(leader, Task.named("tick").asShort(), term -> {
            Execution.begin("tick", term.token()).work(Duration.ofMillis(200));
        });
    }

    /// Runs a job that never ends, and allocates nothing.
    static void fillForGood(Leader leader) {
        Signal.handle(new Signal("USR1"), _ -> {
            while (true) {
                fill();
                LockSupport.parkNanos(1_000_000);
            }
        });

        App.tick(leader, Task.named("report"), term -> {
            Execution.begin("report", term.token()).work(Duration.ofMillis(200));
            while (true) {
                Thread.interrupted();
                LockSupport.parkNanos(1_000_000);
            }
        });
    }

    /// Allocates ever smaller arrays, until not even the smallest one fits.
    private static void fill() {
        for (int size = 1 << 18; size > 0; ) {
            try {
                var next = new Object[size];
                next[0] = garbage;
                garbage = next;
            } catch (OutOfMemoryError _) {
                size /= 8;
            }
        }
    }
}
