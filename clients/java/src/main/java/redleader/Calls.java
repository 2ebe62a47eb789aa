package redleader;

import java.util.HashMap;
import java.util.Map;
import java.util.function.Predicate;

/// The running calls of one [Leader], and the order in which closing ends them.
final class Calls {
    /// The time after which closing looks again for a job that is exiting the JVM.
    private static final long RECHECK_MS = 100;

    private enum State {
        OPEN,
        /// Only short tasks go on.
        FINISHING_JOBS,
        CLOSED,
    }

    private final Map<String, Call> byName = new HashMap<>();
    private State state = State.OPEN;

    /// Returns false if closing has ended this task.
    synchronized boolean accepts(Task task) {
        return state == State.OPEN || (state == State.FINISHING_JOBS && task.isShort());
    }

    /// Returns true if the call may run, because it now has its task's name.
    synchronized boolean add(Call call) {
        return accepts(call.task()) && byName.putIfAbsent(call.task().name(), call) == null;
    }

    /// Frees the name if this call has it. It allocates nothing, so a full heap cannot leave a name taken.
    synchronized void remove(Call call) {
        byName.remove(call.task().name(), call);
        notifyAll();
    }

    synchronized void close() {
        if (state == State.OPEN) {
            state = State.FINISHING_JOBS;
        }
        finish(call -> !call.task().isShort());

        state = State.CLOSED;
        finish(_ -> true);
    }

    /// Stops these calls, and waits for them. An interrupt does not end the wait, because the caller would then close
    /// what the jobs still use.
    private void finish(Predicate<Call> isSelected) {
        byName.values().stream().filter(isSelected).forEach(Call::close);

        boolean wasInterrupted = false;
        while (byName.values().stream().filter(isSelected).anyMatch(Call::canEndDuringClose)) {
            try {
                wait(RECHECK_MS);
            } catch (InterruptedException _) {
                wasInterrupted = true;
            }
        }

        if (wasInterrupted) {
            Thread.currentThread().interrupt();
        }
    }
}
