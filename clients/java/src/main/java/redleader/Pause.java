package redleader;

import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;

/// The wait between two requests of one thread, which any other thread can end.
final class Pause {
    private static final long ASK_INTERVAL_MS = 250;

    private final Semaphore ends = new Semaphore(0);
    private long askedAt = Clock.now();

    /// Waits until the next request is due. After a pause of the JVM, that is at once.
    void await() {
        try {
            if (ends.tryAcquire(askedAt + ASK_INTERVAL_MS - Clock.now(), TimeUnit.MILLISECONDS)) {
                ends.drainPermits();
            }
        } catch (InterruptedException | OutOfMemoryError _) {
            // The only cost is an early request.
        }
        askedAt = Clock.now();
    }

    /// Ends the present wait, or else the next one.
    void end() {
        ends.release();
    }
}
