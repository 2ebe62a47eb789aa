package redleader;

import java.io.IOException;
import java.time.Duration;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/// The one stream of a [Leader], whose events end the pauses between requests. A missing event costs only time.
final class Changes {
    private static final Duration RECONNECT_INTERVAL = Duration.ofSeconds(1);

    private final Sidecar sidecar;
    private final Set<Pause> pauses = ConcurrentHashMap.newKeySet();
    private Thread reader;
    private boolean isClosed;

    Changes(Sidecar sidecar) {
        this.sidecar = sidecar;
    }

    /// Ends this pause at each event. It opens the stream at first, and again if a full heap has ended its thread.
    synchronized void subscribe(Pause pause) {
        pauses.add(pause);
        if (!isClosed && (reader == null || !reader.isAlive())) {
            // Only on a virtual thread does an interrupt end the read.
            reader = Thread.ofVirtual().name("redleader-stream").start(this::read);
        }
    }

    void unsubscribe(Pause pause) {
        pauses.remove(pause);
    }

    synchronized void close() {
        isClosed = true;
        if (reader != null) {
            reader.interrupt();
        }
        endPauses();
    }

    private void endPauses() {
        pauses.forEach(Pause::end);
    }

    private void read() {
        try {
            while (true) {
                readOneConnection();
                Thread.sleep(RECONNECT_INTERVAL);
            }
        } catch (InterruptedException _) {
            // The client is closed.
        } catch (OutOfMemoryError error) {
            Log.warn(Log.Warning.JVM_FAILURE, error);
        }
    }

    private void readOneConnection() throws InterruptedException {
        try {
            sidecar.follow(this::endPauses);
        } catch (Sidecar.Rejected error) {
            Log.warn(Log.Warning.NO_STREAM, error);
        } catch (IOException error) {
            // The other requests warn of a missing sidecar.
            Log.debug("the sidecar's stream has ended", error);
        }
    }
}
