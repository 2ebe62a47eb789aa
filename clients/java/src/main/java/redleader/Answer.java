package redleader;

import java.io.IOException;
import java.time.Instant;
import java.time.format.DateTimeParseException;
import java.util.regex.Pattern;

/// The sidecar's reply to `/leader`.
///
/// @param token the fencing token, or 0 unless this replica leads
/// @param validUntil the time on [Clock] before which no other replica is elected
/// @param since the start of the leadership
/// @param workError the reason why the named work is not monitored, or null
record Answer(long token, long validUntil, Instant since, boolean isHandoverPlanned, String workError) {
    // java.base has no JSON parser, and a dependency could clash with the app's. Each quote within a JSON string
    // follows a backslash, so no string can contain one of these patterns.
    private static final Pattern LEADING = field("leading", "(true|false)");
    private static final Pattern HANDOVER_PLANNED = field("handoverPlanned", "(true|false)");
    private static final Pattern TOKEN = field("token", "([1-9]\\d{0,17})");
    private static final Pattern VALID_FOR_MS = field("validForMs", "(\\d{1,12})");
    private static final Pattern SINCE = field("since", "\"([^\"]*)\"");
    private static final Pattern WORK_ERROR = field("workError", "\"([^\"]*)\"");

    private static Pattern field(String name, String value) {
        return Pattern.compile("[{,]\\s*\"" + name + "\"\\s*:\\s*" + value + "\\s*[,}]");
    }

    static Answer standby(String workError) {
        return new Answer(0, 0, Instant.EPOCH, false, workError);
    }

    /// Reads the response to a request that was sent at this time.
    static Answer parse(String json, long sentAt) throws IOException {
        var workError = WORK_ERROR.matcher(json);
        var reason = workError.find() ? workError.group(1) : null;
        // A standby reports the leader's token.
        if (!Boolean.parseBoolean(required(LEADING, json))) {
            return standby(reason);
        }

        long token = Long.parseLong(required(TOKEN, json));
        long validUntil = sentAt + Long.parseLong(required(VALID_FOR_MS, json));
        boolean isHandoverPlanned = Boolean.parseBoolean(required(HANDOVER_PLANNED, json));
        try {
            return new Answer(token, validUntil, Instant.parse(required(SINCE, json)), isHandoverPlanned, reason);
        } catch (DateTimeParseException error) {
            throw new IOException("the response to /leader has no valid time in `since`", error);
        }
    }

    private static String required(Pattern field, String json) throws IOException {
        var match = field.matcher(json);
        if (!match.find()) {
            throw new IOException("the response to /leader is not redleader's");
        }
        return match.group(1);
    }

    boolean isLeading() {
        return token != 0;
    }

    /// Returns true if this task may begin new work.
    boolean allows(Task task) {
        return isLeading() && (task.isShort() || !isHandoverPlanned);
    }
}
