package example;

import java.util.ArrayList;
import java.util.List;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/// A web service with the recipes of the manual. The first argument selects them.
///
/// ```
/// jobs             a job of 20 s, a tick every 2 s, and a consumer
/// fence            a loop that writes behind the fence, and tries its mistakes first
/// shedlock-1|2|3   a release in the migration from ShedLock
/// ```
@EnableAutoConfiguration
@EnableScheduling
@RestController
class App {
    static void main(String[] arguments) {
        var beans = new ArrayList<Class<?>>(List.of(App.class));
        beans.addAll(switch (arguments[0]) {
            case "jobs" ->
                List.of(Leadership.class, Jobs.class, Relay.class, Reports.class, Sessions.class, Outbox.class);
            case "fence" -> List.of(Leadership.class, Fence.class, Accounts.class, FencedLoop.class);
            case "shedlock-1" -> List.of(ShedLock.class, ShedLock.OldSchedule.class, Mail.class);
            case "shedlock-2" -> List.of(ShedLock.class, Leadership.class, Schedule.class, Invoices.class, Mail.class);
            // Without ShedLock's configuration, its annotation has no effect, as if it were deleted.
            case "shedlock-3" -> List.of(Leadership.class, Schedule.class, Invoices.class, Mail.class);
            default -> throw new IllegalArgumentException("unknown mode " + arguments[0]);
        });
        SpringApplication.run(beans.toArray(Class<?>[]::new), arguments);
    }

    @GetMapping({"/", "/ready"})
    String name() {
        return System.getenv().getOrDefault("HOSTNAME", "app");
    }
}
