package redleader;

import java.time.Duration;
import java.util.regex.Pattern;

/// A named piece of work. Create one with [#named].
///
/// @param name the name in logs and metrics, of 1 to 64 ASCII letters, digits or any of `_.:-`
/// @param isShort true if a planned handover does not wait for this task: see [#asShort]
/// @param stallsAfter the limit of [#stallsAfter(Duration)], or zero if the task is not monitored
public record Task(String name, boolean isShort, Duration stallsAfter) {
    /// The longest duration that the sidecar accepts.
    static final Duration LONGEST_SILENCE = Duration.ofDays(365);
    private static final Pattern NAME = Pattern.compile("[\\w.:-]{1,64}");

    /// Creates a task, and throws [IllegalArgumentException] if the sidecar would reject it.
    public Task {
        if (!NAME.matcher(name).matches()) {
            throw new IllegalArgumentException(
                    "a task's name must be 1 to 64 ASCII letters, digits or any of \"_.:-\", not \"" + name + "\"");
        }
        if (stallsAfter.isNegative() || stallsAfter.compareTo(LONGEST_SILENCE) > 0) {
            throw new IllegalArgumentException("stallsAfter must be between zero and a year, not " + stallsAfter);
        }
    }

    /// Returns a task whose job should finish. A planned handover waits for it, and no new call begins meanwhile.
    public static Task named(String name) {
        return new Task(name, false, Duration.ZERO);
    }

    /// Returns this task with the declaration that its job ends within 2 s of [Term#isStopping].
    ///
    /// A planned handover does not wait for such a task, which goes on while the handover waits for others.
    public Task asShort() {
        return new Task(name, true, stallsAfter);
    }

    /// Returns this task with the longest expected time without [progress][Term#progress].
    ///
    /// A longer silence raises the alert RedleaderWorkStalled.
    public Task stallsAfter(Duration limit) {
        return new Task(name, isShort, limit);
    }

    boolean isMonitored() {
        return stallsAfter.isPositive();
    }
}
