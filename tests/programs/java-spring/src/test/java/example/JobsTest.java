package example;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;
import redleader.FakeElection;

class JobsTest {
    @Test
    void onlyTheLeaderWritesTheReport() throws InterruptedException {
        var tokens = new ArrayList<Long>();
        var reports = new Reports() {
            @Override
            void write(long token) {
                tokens.add(token);
            }
        };

        var election = new FakeElection();
        try (var leader = election.leader()) {
            var jobs = new Jobs(leader, reports, new Sessions());
            jobs.report();
            long token = election.elect();
            jobs.report();

            assertEquals(List.of(token), tokens);
        }
    }
}
