package redleader;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;

import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

/// The requests of a client. The sidecar is a mock, because a real one neither lists them nor gives a chosen answer.
class RequestsTest {
    private static final Task REPORT = Task.named("report");
    private static final Task MONITORED = REPORT.stallsAfter(Duration.ofMinutes(1));

    private final Recorder sidecar = new Recorder();

    @AutoClose
    private final Leader leader = new Leader(sidecar).onAbort(_ -> {});

    @Test
    void eachCallWithdrawsAPromiseOfItsOwn() {
        leader.runIfLeading(REPORT, _ -> assertEquals(List.of(), sidecar.matching("done .*")));
        leader.runIfLeading(REPORT.asShort(), _ -> {});

        var withdrawals = sidecar.matching("done promise=.*&token=7");
        assertEquals(2, withdrawals.size());
        assertNotEquals(withdrawals.getFirst(), withdrawals.getLast());
        assertTrue(sidecar.requests.getFirst().matches("for=4000ms&promise=.*&finish=true"));
        assertTrue(sidecar.matching("for=.*").getLast().endsWith("&finish=false"));
    }

    @Test
    void aJobThatThrowsWithdrawsNothingAndMakesNoProgress() {
        assertThrows(IOException.class, () -> leader.runIfLeading(MONITORED, _ -> {
            throw new IOException("deliberate");
        }));

        assertEquals(List.of(), sidecar.matching("done .*|.*progress.*"));
    }

    @Test
    void aSkippedCallWithdrawsItsPromiseAndMakesNoProgress() {
        sidecar.isPlanned = true;
        assertFalse(leader.runIfLeading(MONITORED, _ -> fail()));

        sidecar.isPlanned = false;
        sidecar.validityMs = 2000;
        assertFalse(leader.runIfLeading(MONITORED, _ -> fail()));

        assertEquals(2, sidecar.matching("done promise=.*").size());
        assertEquals(List.of(), sidecar.matching(".*progress.*"));
    }

    @Test
    void aTickIsSkippedRightAfterAnElectionButALoopIsNot() throws InterruptedException {
        // A time in the future stays recent on a slow host.
        sidecar.since = Instant.now().plusSeconds(3600);
        assertFalse(leader.runIfLeading(REPORT, _ -> fail()));

        var called = new CountDownLatch(1);
        leader.whileLeading(REPORT, _ -> called.countDown());
        called.await();
    }

    @Test
    void aJobThatReturnsReportsProgressAndClosingEndsTheMonitoring() {
        leader.runIfLeading(MONITORED, _ -> {});
        assertTrue(sidecar.requests.getLast().matches("for=0s&work=report&stallsAfter=60000ms&progress=\\d+ms"));

        leader.close();
        leader.close();
        assertEquals("done work=report", sidecar.requests.getLast());
        assertEquals(1, sidecar.matching("done work=.*").size());
    }

    @Test
    void closingKeepsThePromiseButDropsFinish() throws InterruptedException {
        leader.runIfLeading(REPORT, _ -> {
            Thread.ofPlatform().start(leader::close);
            Waits.until(() -> sidecar.matching("for=4000ms.*&finish=false").size() >= 2);
        });
    }

    @Test
    void renewalsGoOnAfterFailuresAndAFullHeap() throws InterruptedException {
        assertTrue(leader.runIfLeading(REPORT, term -> {
            sidecar.failures.set(2);
            Waits.until(() -> sidecar.failures.get() < 0);
            assertFalse(term.isStopping());
        }));
    }

    @Test
    void aSilentSidecarLeadsToAnInterrupt() {
        assertThrows(InterruptedException.class, () -> leader.runIfLeading(REPORT, _ -> {
            sidecar.failures.set(Integer.MAX_VALUE);
            Thread.sleep(Duration.ofSeconds(30));
        }));
    }

    @Test
    void aLoopPromisesNothingWhileAHandoverIsPlannedAndAllShareOneStream() throws InterruptedException {
        sidecar.isPlanned = true;

        leader.whileLeading(REPORT, _ -> fail());
        leader.whileLeading(Task.named("export"), _ -> fail());

        Waits.until(() -> sidecar.matching("for=0s").size() >= 4 && sidecar.streams.get() > 0);
        assertEquals(List.of(), sidecar.matching(".*promise.*"));
        assertEquals(1, sidecar.streams.get());

        leader.close();
        Waits.until(() -> sidecar.streams.get() == 0);
    }

    private static final class Recorder implements Sidecar {
        final List<String> requests = new CopyOnWriteArrayList<>();
        /// The number of requests that are still to fail.
        final AtomicInteger failures = new AtomicInteger();
        final AtomicInteger streams = new AtomicInteger();
        volatile boolean isPlanned;
        volatile long validityMs = 4000;
        volatile Instant since = Instant.EPOCH;

        List<String> matching(String pattern) {
            return requests.stream().filter(request -> request.matches(pattern)).toList();
        }

        @Override
        public Answer ask(String query) throws IOException {
            requests.add(query);
            int left = failures.getAndDecrement();
            if (left == 1) {
                throw new OutOfMemoryError("imitated");
            }
            if (left > 1) {
                throw new IOException("imitated");
            }
            return new Answer(7, Clock.now() + validityMs, since, isPlanned, null);
        }

        @Override
        public void reportDone(String query) {
            requests.add("done " + query);
        }

        @Override
        public void follow(Runnable onEvent) throws InterruptedException {
            streams.incrementAndGet();
            try {
                new CountDownLatch(1).await();
            } finally {
                streams.decrementAndGet();
            }
        }
    }
}
