package example;

import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;
import redleader.Leader;
import redleader.Task;

@Component
record Schedule(Leader leader, Invoices invoices) {
    @Scheduled(cron = "*/2 * * * * *")
    void tick() {
        leader.runIfLeading(Task.named("invoices"), _ -> invoices.send());
    }
}

@Component
class Invoices {
    private final Mail mail;

    Invoices(Mail mail) {
        this.mail = mail;
    }

    @SchedulerLock(name = "invoices", lockAtMostFor = "1m")
    public void send() {
        mail.sendInvoices();
    }
}
