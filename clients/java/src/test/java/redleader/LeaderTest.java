package redleader;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;

import java.io.IOException;
import java.net.URI;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

/// The rules that a job can observe, through the public API.
class LeaderTest {
    private static final Task REPORT = Task.named("report");
    private static final Task TICK = Task.named("tick").asShort();

    private final FakeElection election = new FakeElection();

    @AutoClose
    private final Leader leader = election.leader();

    @Test
    void onlyTheLeaderRunsAJobAndDoesSoOnTheCallersThread() {
        assertFalse(leader.runIfLeading(REPORT, _ -> fail()));

        long token = election.elect();
        var caller = Thread.currentThread();
        assertTrue(leader.runIfLeading(REPORT, term -> {
            assertEquals(token, term.token());
            assertEquals(caller, Thread.currentThread());
            assertFalse(term.isStopping());
        }));

        election.depose();
        assertFalse(leader.runIfLeading(REPORT, _ -> fail()));
    }

    @Test
    void aNameHasOneCallAtATime() {
        election.elect();

        assertTrue(leader.runIfLeading(REPORT, _ -> {
            // A skipped call must not free the name either.
            assertFalse(leader.runIfLeading(REPORT, _ -> fail()));
            assertFalse(leader.runIfLeading(REPORT.asShort(), _ -> fail()));
            assertTrue(leader.runIfLeading(TICK, _ -> {}));
        }));
        assertTrue(leader.runIfLeading(REPORT, _ -> {}));
    }

    @Test
    void aJobsExceptionReachesTheCallerAndStopsWhatItHasLeft() {
        election.elect();
        var left = new CompletableFuture<Term>();

        assertThrows(IOException.class, () -> leader.runIfLeading(REPORT, term -> {
            left.complete(term);
            throw new IOException("deliberate");
        }));

        assertTrue(left.join().isStopping());
        assertTrue(leader.runIfLeading(REPORT, _ -> {}));
    }

    @Test
    void aPlannedHandoverStopsAJobWithoutAnInterruptWhileShortTasksGoOn() throws InterruptedException {
        election.elect();

        assertTrue(leader.runIfLeading(REPORT, report -> assertTrue(leader.runIfLeading(TICK, tick -> {
            election.planHandover();
            Waits.until(report::isStopping);

            // This outlasts any promise from before the plan.
            Thread.sleep(Requests.VALIDITY_MS);
            assertFalse(tick.isStopping());
        }))));

        assertFalse(leader.runIfLeading(REPORT, _ -> fail()));
        assertTrue(leader.runIfLeading(TICK, _ -> {}));
    }

    @Test
    void aLossStopsAJobAtOnceAndInterruptsItLater() throws InterruptedException {
        election.elect();

        assertTrue(leader.runIfLeading(TICK, term -> {
            election.depose();
            Waits.until(term::isStopping);
            assertThrows(InterruptedException.class, () -> Thread.sleep(Duration.ofSeconds(30)));
        }));
        assertFalse(election.hasAborted());
    }

    @Test
    void aNewLeadershipOfTheSameReplicaStopsAJobWithTheOldToken() throws InterruptedException {
        election.elect();

        assertTrue(leader.runIfLeading(REPORT, term -> {
            election.elect();
            Waits.until(term::isStopping);
        }));
    }

    @Test
    void aJobThatIgnoresItsInterruptAbortsAndLeavesTheThreadClean() throws InterruptedException {
        election.elect();

        leader.runIfLeading(REPORT, _ -> {
            election.depose();
            assertThrows(InterruptedException.class, () -> Thread.sleep(Duration.ofSeconds(30)));
            Waits.until(election::hasAborted);
            Thread.currentThread().interrupt();
        });

        assertFalse(Thread.interrupted());
    }

    @Test
    void anInterruptOfTheAppStaysSet() {
        election.elect();
        Thread.currentThread().interrupt();

        assertTrue(leader.runIfLeading(REPORT, _ -> {}));
        leader.close();

        assertTrue(Thread.interrupted());
    }

    @Test
    void aLoopFollowsTheLeadership() throws InterruptedException {
        var events = new LinkedBlockingQueue<String>();
        leader.whileLeading(TICK, term -> {
            events.add("start " + term.token());
            Waits.until(term::isStopping);
            events.add("end " + term.token());
        });

        for (int round = 0; round < 2; round++) {
            long token = election.elect();
            assertEquals("start " + token, events.take());
            election.depose();
            assertEquals("end " + token, events.take());
        }
    }

    @Test
    void aLoopWaitsASecondAfterAnyErrorAndBetweenTheStartsOfItsCalls() throws InterruptedException {
        election.elect();
        long began = Clock.now();
        var calls = new CountDownLatch(4);

        leader.whileLeading(REPORT, _ -> {
            calls.countDown();
            switch ((int) calls.getCount()) {
                case 3 -> throw new IOException("deliberate");
                case 2 -> throw new StackOverflowError("deliberate");
                default -> {}
            }
        });

        calls.await();
        assertTrue(Clock.now() - began >= 3000);
    }

    @Test
    void closingFinishesTheJobsWhileShortTasksGoOnAndThenThose() throws InterruptedException {
        election.elect();
        var events = new CopyOnWriteArrayList<String>();
        var started = new CountDownLatch(2);

        leader.whileLeading(Task.named("consumer").asShort(), term -> {
            started.countDown();
            Waits.until(term::isStopping);
            events.add("the consumer ends");
        });
        leader.whileLeading(REPORT, term -> {
            started.countDown();
            Waits.until(term::isStopping);
            leader.runIfLeading(Task.named("export"), _ -> events.add("another job runs"));
            leader.runIfLeading(TICK, _ -> events.add("a tick runs"));
            events.add("the job ends");
        });
        started.await();
        leader.close();

        assertEquals(List.of("a tick runs", "the job ends", "the consumer ends"), events);
        assertFalse(leader.runIfLeading(TICK, _ -> fail()));
    }

    @Test
    void aJobCanCloseItsOwnLeader() {
        election.elect();

        assertTrue(leader.runIfLeading(REPORT, term -> {
            leader.close();
            assertTrue(term.isStopping());
        }));
    }

    @Test
    void aBadTaskIsRejected() {
        for (var name : List.of("", "a&for=1h", "é", "a\n", "x".repeat(65))) {
            assertThrows(IllegalArgumentException.class, () -> Task.named(name), name);
        }
        for (var limit : List.of(Duration.ofSeconds(-1), Duration.ofDays(366))) {
            assertThrows(IllegalArgumentException.class, () -> REPORT.stallsAfter(limit));
        }
    }

    @Test
    void aBadAddressIsRejectedWithoutQuotingIt() {
        var addresses = List.of("secret:9797", "redis://:secret@host", "http://secret@host", "http://host/secret",
                "http://host?secret", "https://secret", "http://secret:70000", "http://se cret");
        for (var address : addresses) {
            var error = assertThrows(IllegalArgumentException.class, () -> HttpSidecar.at(address), address);
            assertFalse(error.getMessage().contains("cret"), address);
        }
    }

    @Test
    void blanksAndSlashesAroundAnAddressAreIgnored() {
        assertEquals(URI.create("http://[::1]:7000"), HttpSidecar.at(" http://[::1]:7000/\r\n").address());
        assertEquals(URI.create("http://127.0.0.1:9797"), HttpSidecar.at(" ").address());
    }
}
