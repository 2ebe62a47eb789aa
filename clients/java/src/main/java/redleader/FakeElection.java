package redleader;

import java.time.Instant;
import java.util.concurrent.Semaphore;

/// An election for unit tests, which opens no socket and never halts the JVM. The process is a standby until [#elect].
///
/// Running jobs notice each change a moment after its method has returned, as they do with a real sidecar.
public final class FakeElection {
    private enum Role {
        STANDBY,
        LEADER,
        /// A leader whose handover is planned.
        LEAVING,
    }

    private final Semaphore changes = new Semaphore(0);
    private final Leader leader = new Leader(new FakeSidecar()).onAbort(_ -> hasAborted = true);
    private volatile boolean hasAborted;
    private Role role = Role.STANDBY;
    private long token;

    /// Creates an election that nobody has won yet.
    public FakeElection() {}

    /// Returns the object to pass to the code under test. Close it at the end of the test.
    public Leader leader() {
        return leader;
    }

    /// Begins a new leadership, which ends an earlier one, and returns its token. No tick is skipped after it.
    public synchronized long elect() {
        token++;
        change(Role.LEADER);
        return token;
    }

    /// Plans a handover, which stops all tasks but the short ones. It lasts until [#depose].
    public synchronized void planHandover() {
        if (role == Role.LEADER) {
            change(Role.LEAVING);
        }
    }

    /// Ends the leadership, which stops all tasks. A job that goes on is interrupted within 3 s.
    public synchronized void depose() {
        change(Role.STANDBY);
    }

    /// Returns true if a job has outlasted its promise, which would have halted a real app.
    public boolean hasAborted() {
        return hasAborted;
    }

    private void change(Role next) {
        role = next;
        changes.release();
    }

    private synchronized Answer answer() {
        if (role == Role.STANDBY) {
            return Answer.standby(null);
        }
        return new Answer(token, Clock.now() + Requests.VALIDITY_MS, Instant.EPOCH, role == Role.LEAVING, null);
    }

    private final class FakeSidecar implements Sidecar {
        @Override
        public Answer ask(String query) {
            return answer();
        }

        @Override
        public void reportDone(String query) {}

        @Override
        public void follow(Runnable onEvent) throws InterruptedException {
            while (true) {
                changes.acquire();
                onEvent.run();
            }
        }
    }
}
