package example;

import java.time.Duration;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;
import redleader.Leader;
import redleader.Task;

@Component
record Jobs(Leader leader, Reports reports, Sessions sessions) {
    static final Task REPORT = Task.named("report").stallsAfter(Duration.ofMinutes(5));
    static final Task CLEAN_UP = Task.named("clean-up").asShort();

    @Scheduled(cron = "*/5 * * * * *")
    void report() throws InterruptedException {
        leader.runIfLeading(REPORT, term -> reports.write(term.token()));
    }

    @Scheduled(cron = "*/2 * * * * *")
    void cleanUp() throws InterruptedException {
        leader.runIfLeading(CLEAN_UP, term -> sessions.cleanUp(term.token()));
    }
}
