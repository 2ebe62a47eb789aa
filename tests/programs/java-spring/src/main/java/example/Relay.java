package example;

import java.time.Duration;
import org.springframework.boot.context.event.ApplicationReadyEvent;
import org.springframework.context.event.EventListener;
import org.springframework.stereotype.Component;
import redleader.Leader;
import redleader.Task;

@Component
record Relay(Leader leader, Outbox outbox) {
    static final Task RELAY = Task.named("relay").asShort().stallsAfter(Duration.ofMinutes(1));

    @EventListener(ApplicationReadyEvent.class)
    void start() {
        leader.whileLeading(RELAY, term -> {
            while (!term.isStopping()) {
                if (!outbox.sendBatch(term.token())) {
                    Thread.sleep(100);
                }
                term.progress();
            }
        });
    }
}
