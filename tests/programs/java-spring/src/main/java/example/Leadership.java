package example;

import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.context.event.EventListener;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.Order;
import redleader.Leader;

@Configuration
class Leadership {
    private final Leader leader = new Leader();
    private final ApplicationContext context;

    Leadership(ApplicationContext context) {
        this.context = context;
    }

    @Bean
    Leader leader() {
        return leader;
    }

    // The jobs must end before Spring stops its scheduler and closes the connection pool.
    @EventListener
    @Order(Ordered.HIGHEST_PRECEDENCE)
    void finishJobs(ContextClosedEvent event) {
        // The event of a child context arrives here too.
        if (event.getApplicationContext() == context) {
            leader.close();
        }
    }
}
