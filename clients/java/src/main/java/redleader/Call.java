package redleader;

import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.UUID;
import java.util.concurrent.Semaphore;
import java.util.function.Consumer;

/// One call of a job, under a promise of its own that no other replica is elected.
///
/// The job runs on the caller's thread. One platform thread sends all requests, so that they keep their order, and
/// neither the caller's interrupt nor busy virtual threads can stop them.
final class Call implements Term {
    enum Origin {
        /// A scheduler, whose tick also comes on every other replica.
        TICK,
        LOOP,
    }

    private enum State {
        RUNNING,
        /// The job has returned, or has not begun.
        RETURNED,
        THROWN,
    }

    /// A job begins only with this validity, so that it is not interrupted at once.
    private static final long START_VALIDITY_MS = 2 * Watchdog.STOP_MS + Halt.DURATION_MS;
    /// The time by which the former leader's clock may be ahead, or our scheduler late.
    private static final Duration TICK_MARGIN = Duration.ofSeconds(1);

    private final Task task;
    private final Origin origin;
    private final Requests requests;
    private final Changes changes;
    private final Watchdog watchdog;
    private final Thread caller = Thread.currentThread();
    /// Whoever knows the secret can hasten the release of the lock, so it is never logged.
    private final String secret = UUID.randomUUID().toString();
    private final Semaphore decided = new Semaphore(0);
    private final Pause pause = new Pause();

    private volatile State state = State.RUNNING;
    /// The token with which the job may run, or 0.
    private volatile long token;
    private volatile boolean isStopping;
    private volatile boolean isClosing;
    /// The last leadership in which the sidecar has made the promise, or 0.
    private long promisedToken;

    Call(Task task, Origin origin, Requests requests, Changes changes, Consumer<Task> abort) {
        this.task = task;
        this.origin = origin;
        this.requests = requests;
        this.changes = changes;
        watchdog = new Watchdog(task, caller, () -> isStopping = true, abort);
    }

    Task task() {
        return task;
    }

    @Override
    public long token() {
        return token;
    }

    @Override
    public boolean isStopping() {
        return isStopping;
    }

    @Override
    public void progress() {
        requests.noteProgress(task);
    }

    /// Runs the job if the sidecar makes the promise, and returns true if it has.
    <E extends Exception> boolean run(Job<E> job) throws E {
        var requester = Thread.ofPlatform().daemon().name("redleader-promise-" + task.name()).start(this::keepPromise);

        var outcome = State.RETURNED;
        try {
            decided.acquireUninterruptibly();
            if (token == 0 || isStopping) {
                return false;
            }
            watchdog.start();

            outcome = State.THROWN;
            job.run(this);
            outcome = State.RETURNED;
            progress();
            return true;
        } finally {
            // Nothing here allocates, so a full heap cannot leave the promise renewed for ever.
            isStopping = true;
            state = outcome;
            watchdog.end();
            pause.end();
            Threads.join(requester);
        }
    }

    /// Asks the job to stop, because the app does.
    void close() {
        isClosing = true;
        isStopping = true;
        pause.end();
    }

    /// Returns false if the job itself waits for the close, directly or through the shutdown hooks of `System.exit`.
    boolean canEndDuringClose() {
        return caller != Thread.currentThread() && Arrays.stream(caller.getStackTrace()).noneMatch(Call::isExit);
    }

    private static boolean isExit(StackTraceElement frame) {
        return frame.getClassName().equals(Runtime.class.getName()) && frame.getMethodName().equals("exit");
    }

    private void keepPromise() {
        try {
            changes.subscribe(pause);
            if (begin()) {
                renewWhileRunning();
            }
        } catch (OutOfMemoryError error) {
            Log.warn(Log.Warning.JVM_FAILURE, error);
        } finally {
            decided.release();
            changes.unsubscribe(pause);
        }

        // The work of a job that has thrown may still run, so its promise has to run out.
        if (promisedToken != 0 && (token == 0 || state == State.RETURNED)) {
            requests.withdraw(secret, promisedToken);
        }
        // The next request may be hours away, so this one reports the job's progress.
        if (token != 0 && task.isMonitored()) {
            requests.askWithoutPromise(task);
        }
    }

    /// Asks for the promise, and returns true if the job may begin.
    private boolean begin() {
        var first = renew();
        if (first == null || !first.allows(task)) {
            return false;
        }
        if (origin == Origin.TICK && first.since().plus(TICK_MARGIN).isAfter(Instant.now())) {
            return false;
        }
        if (first.validUntil() - Clock.now() < START_VALIDITY_MS) {
            Log.warn(Log.Warning.SHORT_VALIDITY, task.name());
            return false;
        }

        watchdog.extend(first.validUntil());
        token = first.token();
        decided.release();
        return true;
    }

    private void renewWhileRunning() {
        for (pause.await(); state == State.RUNNING; pause.await()) {
            var answer = renew();
            if (answer == null) {
                // The last answer stays valid.
                continue;
            }

            if (answer.token() != token || !answer.allows(task)) {
                isStopping = true;
            }
            if (answer.token() == token) {
                watchdog.extend(answer.validUntil());
            } else {
                watchdog.noteLoss();
            }
        }
    }

    /// Returns null if the sidecar does not answer.
    private Answer renew() {
        // An app that is stopping no longer serves, so its clients would wait for as long as the job.
        var answer = requests.askForPromise(task, secret, !task.isShort() && !isClosing);
        if (answer != null && answer.isLeading()) {
            promisedToken = answer.token();
        }
        return answer;
    }
}
