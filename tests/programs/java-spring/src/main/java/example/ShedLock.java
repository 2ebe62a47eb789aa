package example;

import javax.sql.DataSource;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.provider.jdbctemplate.JdbcTemplateLockProvider;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.springframework.context.annotation.Bean;
import org.springframework.scheduling.annotation.Scheduled;

/// The configuration of ShedLock.
@EnableSchedulerLock(defaultLockAtMostFor = "1m")
class ShedLock {
    @Bean
    LockProvider lockProvider(DataSource database) {
        return new JdbcTemplateLockProvider(database);
    }

    /// The job before the migration.
    static class OldSchedule {
        private final Mail mail;

        OldSchedule(Mail mail) {
            this.mail = mail;
        }

        @Scheduled(cron = "*/2 * * * * *")
        @SchedulerLock(name = "invoices", lockAtMostFor = "1m")
        public void send() {
            mail.sendInvoices();
        }
    }
}
