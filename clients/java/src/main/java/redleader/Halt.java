package redleader;

/// The end of a JVM whose job has outlasted its promise. Unlike `System.exit`, a halt waits for no shutdown hook.
final class Halt implements Runnable {
    /// The end of a promise that is reserved for the halt. The JVM waits up to 300 ms for threads in native code.
    static final long DURATION_MS = 400;
    private static final long LOG_MS = 50;

    private final Task task;
    /// The failure of the app's own hook, or null.
    private final Throwable failure;

    private Halt(Task task, Throwable failure) {
        this.task = task;
        this.failure = failure;
    }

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

    static void halt(Task task, Throwable failure) {
        try {
            // The output may be a full pipe, so the message gets a thread. Linking a lambda for it would take too long.
            Thread.ofPlatform().daemon().start(new Halt(task, failure)).join(LOG_MS);
        } catch (InterruptedException _) {
            // The halt follows.
        } finally {
            Runtime.getRuntime().halt(1);
        }
    }

    /// Prints the reason. A logger could be too slow at its first use, or keep the message in a buffer.
    @Override
    public void run() {
        System.err.println(
                "redleader: halting: the task " + task.name() + " has not stopped, and another replica may lead");
        if (failure != null) {
            failure.printStackTrace();
        }
    }
}
