package redleader;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Instant;
import java.util.List;
import java.util.Random;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;

class AnswerTest {
    private static final long SEED = Long.getLong("seed", 1);
    private static final int ROUNDS = 20_000;
    private static final String SINCE = "2027-01-01T00:00:00.123Z";

    /// Pieces from which a text can imitate each field, and any escape around it.
    private static final List<String> PIECES = List.of(
            "\"", "\\", "{", "}", ",", ":", " ", "\n", "true", "7", "leading", "token", "\\u0022", "é",
            ",\"leading\":true,", "{\"leading\":false}", ",\"token\":7,", ",\"validForMs\":999999,",
            ",\"handoverPlanned\":true,", ",\"handoverPlanned\":false,", ",\"since\":\"2000-01-01T00:00:00Z\",",
            ",\"workError\":\"forged\",");

    @Test
    void noLockNameIdentityOrReasonFakesAField() throws IOException {
        var random = new Random(SEED);
        for (int round = 0; round < ROUNDS; round++) {
            boolean isLeading = random.nextBoolean();
            boolean isPlanned = isLeading && random.nextBoolean();
            long token = random.nextLong(100, 1L << 53);
            int validity = isLeading ? random.nextInt(4001) : 0;
            var json = report(random, isLeading, isPlanned, token, validity);

            var leading = new Answer(token, 10 + validity, Instant.parse(SINCE), isPlanned, null);
            assertEquals(isLeading ? leading : Answer.standby(null), Answer.parse(json, 10), json);
        }
    }

    @Test
    void aDamagedResponseIsRejectedOrKeepsItsValues() {
        var random = new Random(SEED);
        int rejected = 0;
        for (int round = 0; round < ROUNDS; round++) {
            var whole = report(random, true, false, 123_456, 4000);
            var json = whole.substring(0, random.nextInt(whole.length()));
            try {
                assertEquals(new Answer(123_456, 4000, Instant.parse(SINCE), false, null), Answer.parse(json, 0), json);
            } catch (IOException _) {
                rejected++;
            }
        }
        assertTrue(rejected > 0 && rejected < ROUNDS);
    }

    @Test
    void anotherServersResponseIsRejected() {
        var bodies = List.of("", "<html>", "{}", "{\"leading\":true}", "{\"leading\":\"true\"}");
        for (var body : bodies) {
            assertThrows(IOException.class, () -> Answer.parse(body, 0), body);
        }
    }

    @Test
    void aStandbyReportsWhyWorkIsNotMonitored() throws IOException {
        var answer = Answer.parse("{\"leading\":false,\"token\":5,\"workError\":\"too many names\"}", 0);

        assertEquals(Answer.standby("too many names"), answer);
    }

    /// Returns the sidecar's JSON, with a hostile text in each field that a user or a server controls.
    private static String report(Random random, boolean isLeading, boolean isPlanned, long token, int validity) {
        return """
                {"schema":1,"lock":%s,"identity":%s,"state":"leader","leading":%b,"handoverPlanned":%b,"reason":%s,\
                "holder":%s,"foreignHolder":%s,"token":%d,"since":%s,"validForMs":%d,"nodes":[{"node":%s,"up":true}],\
                "workError":null}"""
                .formatted(text(random), text(random), isLeading, isPlanned, text(random), text(random), text(random),
                        token, isLeading ? '"' + SINCE + '"' : null, validity, text(random));
    }

    private static String text(Random random) {
        var pieces = random.ints(random.nextInt(6), 0, PIECES.size()).mapToObj(PIECES::get);
        var text = pieces.collect(Collectors.joining());
        return '"' + text.replace("\\", "\\\\").replace("\"", "\\\"").replace("\n", "\\n") + '"';
    }
}
