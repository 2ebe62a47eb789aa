package redleader;

/// The code that only the leader runs.
///
/// **None of its work may outlive it**, because a successor can begin as soon as it has returned.
///
/// @param <E> the checked exception that it throws, if any
@FunctionalInterface
public interface Job<E extends Exception> {
    /// Does the work. An interrupt of this thread means that one second is left, after which the JVM halts.
    void run(Term term) throws E;
}
