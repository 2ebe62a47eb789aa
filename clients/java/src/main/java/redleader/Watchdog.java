package redleader;

import java.util.function.Consumer;

/// Interrupts a job when one second of its promise is left, and aborts if the job outlasts it.
///
/// It has a platform thread that allocates nothing, so no request, logger, busy carrier or full heap delays it.
final class Watchdog {
    /// The time for which a job may run after its interrupt.
    static final long STOP_MS = 1000;
    /// The time in which a renewal can show that nobody else was elected during a pause of the JVM.
    private static final long CONFIRM_MS = 500;
    private static final long NEVER = Long.MAX_VALUE;

    private enum State {
        RUNNING,
        INTERRUPTED,
        ENDED,
    }

    private final Task task;
    private final Thread caller;
    private final Runnable stop;
    private final Consumer<Task> abort;

    private State state = State.RUNNING;
    private long abortAt = Long.MIN_VALUE;
    private boolean isLost;

    Watchdog(Task task, Thread caller, Runnable stop, Consumer<Task> abort) {
        this.task = task;
        this.caller = caller;
        this.stop = stop;
        this.abort = abort;
    }

    void start() {
        Thread.ofPlatform().daemon().name("redleader-watchdog-" + task.name()).start(this::watch);
    }

    /// Notes that no other replica is elected before this time, whatever a later answer says.
    synchronized void extend(long validUntil) {
        abortAt = Math.max(abortAt, validUntil - Halt.DURATION_MS);
    }

    /// Notes that no renewal will extend the promise any more.
    synchronized void noteLoss() {
        isLost = true;
        notifyAll();
    }

    /// Ends the watch. It runs on the job's thread, whose next task must not find our interrupt.
    synchronized void end() {
        if (state == State.INTERRUPTED) {
            Thread.interrupted();
        }
        state = State.ENDED;
        notifyAll();
    }

    private void watch() {
        if (!outlastsPromise()) {
            return;
        }

        try {
            abort.accept(task);
        } catch (RuntimeException | Error failure) {
            Halt.halt(task, failure);
        }
    }

    private synchronized boolean outlastsPromise() {
        boolean wasPaused = awaitLastSecond();
        if (state == State.ENDED) {
            return false;
        }

        state = State.INTERRUPTED;
        stop.run();
        try {
            caller.interrupt();
        } catch (OutOfMemoryError _) {
            // The interrupt status is set by then, and the abort must still follow.
        }

        // A paused JVM still gets its second. In any other, a late timer must not move the abort beyond the promise.
        long stopBy = wasPaused ? Clock.now() + STOP_MS : Long.MIN_VALUE;
        while (state != State.ENDED && Clock.now() < Math.max(abortAt, stopBy)) {
            waitUntil(Math.max(abortAt, stopBy));
        }
        return state != State.ENDED;
    }

    /// Returns true if the JVM was paused until about the end of its promise, or beyond.
    private boolean awaitLastSecond() {
        long confirmBy = NEVER;
        while (state != State.ENDED) {
            long lastSecond = abortAt - STOP_MS;
            if (Clock.now() < lastSecond - CONFIRM_MS) {
                confirmBy = NEVER;
                waitUntil(lastSecond - CONFIRM_MS);
                continue;
            }

            // Without a pause, the time for the confirmation ends where the last second begins.
            confirmBy = Math.min(confirmBy, Clock.now() + CONFIRM_MS);
            long due = isLost ? lastSecond : Math.max(lastSecond, confirmBy);
            if (Clock.now() >= due) {
                return confirmBy > abortAt;
            }
            waitUntil(due);
        }
        return false;
    }

    private void waitUntil(long time) {
        try {
            wait(Math.max(1, time - Clock.now()));
        } catch (InterruptedException | OutOfMemoryError _) {
            // Only the end of the job may end the watch.
        }
    }
}
