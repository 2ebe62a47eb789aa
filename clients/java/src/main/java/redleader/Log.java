package redleader;

import java.lang.System.Logger.Level;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/// The logger `redleader`.
final class Log {
    /// A recurring problem. Its text is created in advance, because even a literal needs room in the heap at first.
    enum Warning {
        NO_SIDECAR("no redleader sidecar answers, so no job begins: start it, or correct REDLEADER_URL"),
        SHORT_VALIDITY("no job begins, because the lock has too little time left: raise the sidecar's TTL to at least "
                + "8s, or look for failed extends in its log"),
        NO_WITHDRAWAL("cannot report the end of a job, which may delay a handover"),
        NO_STREAM("a handover takes up to half a second longer: close other streams of the sidecar"),
        NOT_MONITORED("a task is not monitored, so a stall raises no alert"),
        STILL_MONITORED("cannot end the monitoring of the tasks, which may raise an alert"),
        JVM_FAILURE("cannot ask the sidecar for the moment, which may skip a call: look for a full heap");

        private final String text;

        Warning(String text) {
            this.text = text;
        }
    }

    private static final System.Logger LOGGER = System.getLogger("redleader");
    private static final long WARNING_INTERVAL_MS = 60_000;
    private static final Map<Warning, Long> WARNED_AT = new ConcurrentHashMap<>();

    private Log() {}

    /// Initialises this class and the warnings.
    static void prepare() {
        Warning.values();
    }

    /// Logs each warning at most once a minute, because the requests are repeated all the time.
    static void warn(Warning warning, Object detail) {
        try {
            Long last = WARNED_AT.get(warning);
            if (last == null || Clock.now() - last >= WARNING_INTERVAL_MS) {
                WARNED_AT.put(warning, Clock.now());
                LOGGER.log(Level.WARNING, warning.text + " (" + detail + ")");
            }
        } catch (OutOfMemoryError | LinkageError _) {
            // A full heap, or a logger that it has broken, must not end the thread that warns.
        }
    }

    static void error(String message, Throwable cause) {
        LOGGER.log(Level.ERROR, message, cause);
    }

    static void debug(String message, Throwable cause) {
        LOGGER.log(Level.DEBUG, message, cause);
    }
}
