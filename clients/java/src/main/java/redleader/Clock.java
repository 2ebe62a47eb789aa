package redleader;

/// The monotonic clock of all deadlines.
final class Clock {
    private Clock() {}

    /// Returns the time in milliseconds.
    static long now() {
        return System.nanoTime() / 1_000_000;
    }
}
