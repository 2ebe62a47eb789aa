package redleader;

/// The end of a JVM whose job has outlasted its promise. Unlike `System.exit`, a halt waits for no shutdown hook.
final class Halt {
    /// The end of a promise that is reserved for the halt. The JVM waits up to 300 ms for threads in native code.
    static final long DURATION_MS = 400;
    private static final long LOG_MS = 50;

    private Halt() {}

    /// Initialises the JDK's classes for a shutdown, which would fail once the heap is full.
    static void prepare() {
        try {
            Runtime.getRuntime().removeShutdownHook(Thread.currentThread());
        } catch (IllegalStateException _) {
            // The shutdown has begun, so they are initialised.
        }
    }

    static void halt(Task task) {
        halt(task, null);
    }

    /// Halts the JVM. The failure is that of the app's own hook, or null.
    static void halt(Task task, Throwable failure) {
        try {
            // The job may hold the logger's lock, and the output may be a full pipe.
            var message = "halting: the task " + task.name() + " has not stopped, and another replica may lead";
            Thread.ofPlatform().daemon().start(() -> Log.error(message, failure)).join(LOG_MS);
        } catch (InterruptedException _) {
            // The halt follows.
        } finally {
            Runtime.getRuntime().halt(1);
        }
    }
}
