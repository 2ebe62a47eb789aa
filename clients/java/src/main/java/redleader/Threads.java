package redleader;

/// The wait for a thread that must end before its caller goes on.
final class Threads {
    private Threads() {}

    /// Waits for a thread despite interrupts and a full heap, and keeps the interrupt status.
    static void join(Thread thread) {
        boolean wasInterrupted = false;
        while (thread.isAlive()) {
            try {
                thread.join();
            } catch (InterruptedException _) {
                wasInterrupted = true;
            } catch (OutOfMemoryError _) {
                Thread.yield();
            }
        }

        if (wasInterrupted) {
            Thread.currentThread().interrupt();
        }
    }
}
