package redleader;

import java.util.concurrent.Callable;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;

/// The thread of [Leader#whileLeading], which repeats a call while this replica leads.
final class Loop {
    private static final long CALL_INTERVAL_MS = 1000;

    private final Task task;
    /// Makes one call, and returns true if the job has run.
    private final Callable<Boolean> call;
    private final Requests requests;
    private final Changes changes;
    private final Calls calls;
    private final Pause pause = new Pause();
    private long nextCallAt = Clock.now();

    Loop(Task task, Callable<Boolean> call, Requests requests, Changes changes, Calls calls) {
        this.task = task;
        this.call = call;
        this.requests = requests;
        this.changes = changes;
        this.calls = calls;
    }

    void start() {
        changes.subscribe(pause);
        Thread.ofPlatform().daemon(false).name("redleader-loop-" + task.name()).start(this::repeat);
    }

    private void repeat() {
        while (calls.accepts(task)) {
            try {
                callIfDue();
            } catch (RuntimeException | Error error) {
                Log.warn(Log.Warning.JVM_FAILURE, error);
            }
            pause.await();
        }
        changes.unsubscribe(pause);
    }

    private void callIfDue() {
        // This request promises nothing, so that no handover waits for a job that cannot begin.
        var answer = requests.askWithoutPromise(task);
        if (answer == null || !answer.allows(task) || Clock.now() < nextCallAt) {
            return;
        }

        long calledAt = Clock.now();
        var result = new FutureTask<>(call);
        Threads.join(Thread.ofVirtual().name("redleader-job-" + task.name()).start(result));

        if (result.state() == Future.State.FAILED) {
            nextCallAt = Clock.now() + CALL_INTERVAL_MS;
            Log.error("the task " + task.name() + " has failed", result.exceptionNow());
        } else if (result.resultNow()) {
            nextCallAt = calledAt + CALL_INTERVAL_MS;
        }
    }
}
