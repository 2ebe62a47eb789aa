package redleader;

import java.net.URI;
import java.util.Objects;
import java.util.function.Consumer;

/// Runs jobs only while the sidecar reports that this pod leads. Create one for the whole process.
///
/// Every replica runs its scheduler unchanged, and calls [#runIfLeading] at each tick:
///
/// ```java
/// leader.runIfLeading(Task.named("report"), term -> reports.write(term.token()));
/// ```
///
/// If the leadership is lost, the job's thread is interrupted, and the JVM halts unless the job ends within a second.
/// A JVM that was paused notices too late that it no longer leads, so send [the token][Term#token] with every write.
public final class Leader implements AutoCloseable {
    private final Requests requests;
    private final Changes changes;
    private final Calls calls = new Calls();
    private volatile Consumer<Task> abort = Halt::halt;

    /// Uses the sidecar at `REDLEADER_URL`, which the chart sets, or else at `http://127.0.0.1:9797`.
    public Leader() {
        this(HttpSidecar.at(System.getenv().getOrDefault("REDLEADER_URL", "")));
    }

    /// Uses the sidecar at this address.
    public Leader(URI sidecar) {
        this(HttpSidecar.at(sidecar.toString()));
    }

    Leader(Sidecar sidecar) {
        requests = new Requests(sidecar);
        changes = new Changes(sidecar);

        // A class whose initialisation meets a full heap stays unusable.
        Log.prepare();
        Halt.prepare();
    }

    /// Replaces the halt of the JVM, and returns this object.
    ///
    /// The hook gets a task whose job still runs when another replica may lead, and must end that work at once.
    /// If it throws, the JVM halts.
    public Leader onAbort(Consumer<Task> hook) {
        abort = Objects.requireNonNull(hook);
        return this;
    }

    /// Runs the job once on this thread if this replica leads, and returns true if it has.
    ///
    /// It skips the job while another call with the task's name runs, after [#close], and in the first second of a
    /// leadership, because the former leader may have run that tick. Unless the task is [short][Task#asShort], it also
    /// skips it during a planned handover. The job's exception passes to the caller.
    public <E extends Exception> boolean runIfLeading(Task task, Job<E> job) throws E {
        return call(task, Call.Origin.TICK, job);
    }

    /// Calls the job whenever this replica leads, until [#close], and returns at once.
    ///
    /// At most one call begins each second. The job runs on a virtual thread, on which an interrupt also ends socket
    /// I/O. Its exception is logged, and the next call waits a second. The loop keeps the JVM alive until it is closed.
    public void whileLeading(Task task, Job<?> job) {
        Objects.requireNonNull(job);
        new Loop(task, () -> call(task, Call.Origin.LOOP, job), requests, changes, calls).start();
    }

    /// Begins no more jobs, and waits for the running ones, without a timeout.
    ///
    /// [Short][Task#asShort] tasks go on until the others have ended. Call this before you stop your scheduler or close
    /// anything that a job uses.
    @Override
    public void close() {
        calls.close();
        changes.close();
        requests.close();
    }

    private <E extends Exception> boolean call(Task task, Call.Origin origin, Job<E> job) throws E {
        Objects.requireNonNull(job);
        var call = new Call(task, origin, requests, changes, abort);
        try {
            return calls.add(call) && call.run(job);
        } finally {
            calls.remove(call);
        }
    }
}
