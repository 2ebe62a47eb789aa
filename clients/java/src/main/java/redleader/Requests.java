package redleader;

import java.io.IOException;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.StampedLock;

/// The requests of one [Leader], which also report the progress of its tasks. A failed request is logged, and never
/// throws.
final class Requests {
    /// The validity that a call asks for.
    static final long VALIDITY_MS = 4000;

    private final Sidecar sidecar;
    /// The names that the sidecar monitors for this client.
    private final Set<String> monitored = ConcurrentHashMap.newKeySet();
    private final Map<String, Long> progressedAt = new ConcurrentHashMap<>();
    /// Closing waits for the requests in flight, because a loop's last one would start its monitoring again.
    /// Unlike a reentrant lock, this one allocates nothing once it is taken.
    private final StampedLock lock = new StampedLock();
    private boolean isClosed;

    Requests(Sidecar sidecar) {
        this.sidecar = sidecar;
    }

    void noteProgress(Task task) {
        if (task.isMonitored()) {
            progressedAt.put(task.name(), Clock.now());
        }
    }

    /// Asks for a promise, which a planned handover awaits if `finish` is true. Returns null without an answer.
    Answer askForPromise(Task task, String secret, boolean finish) {
        return ask(task, secret, finish);
    }

    /// Asks who leads. Returns null without an answer.
    Answer askWithoutPromise(Task task) {
        return ask(task, null, false);
    }

    void withdraw(String secret, long token) {
        try {
            sidecar.reportDone("promise=" + secret + "&token=" + token);
        } catch (IOException | OutOfMemoryError error) {
            Log.warn(Log.Warning.NO_WITHDRAWAL, error);
        }
    }

    /// Ends the monitoring of all tasks.
    void close() {
        long stamp = lock.writeLock();
        try {
            isClosed = true;
            // The caller's interrupt would end the requests of a virtual thread.
            Threads.join(Thread.ofPlatform().daemon().name("redleader-close").start(this::forgetNames));
        } finally {
            lock.unlockWrite(stamp);
        }
    }

    private void forgetNames() {
        try {
            for (var name : monitored) {
                sidecar.reportDone("work=" + name);
                monitored.remove(name);
            }
        } catch (IOException error) {
            Log.warn(Log.Warning.STILL_MONITORED, error);
        }
    }

    private Answer ask(Task task, String secret, boolean finish) {
        try {
            // The query is built here, because that can fail for a full heap too.
            var query = secret == null ? "for=0s" : "for=" + VALIDITY_MS + "ms&promise=" + secret + "&finish=" + finish;
            var answer = askAndName(task, query);
            if (answer.workError() != null) {
                Log.warn(Log.Warning.NOT_MONITORED, answer.workError());
            }
            return answer;
        } catch (IOException error) {
            Log.warn(Log.Warning.NO_SIDECAR, error);
        } catch (RuntimeException | Error error) {
            Log.warn(Log.Warning.JVM_FAILURE, error);
        }
        return null;
    }

    private Answer askAndName(Task task, String query) throws IOException {
        long stamp = lock.readLock();
        try {
            if (isClosed || !task.isMonitored()) {
                return sidecar.ask(query);
            }

            monitored.add(task.name());
            return sidecar.ask(query + workParameters(task));
        } finally {
            lock.unlockRead(stamp);
        }
    }

    private String workParameters(Task task) {
        var work = "&work=" + task.name() + "&stallsAfter=" + Math.max(1, task.stallsAfter().toMillis()) + "ms";
        Long progressed = progressedAt.get(task.name());
        if (progressed == null) {
            return work;
        }
        return work + "&progress=" + Math.min(Clock.now() - progressed, Task.LONGEST_SILENCE.toMillis()) + "ms";
    }
}
