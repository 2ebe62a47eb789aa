package example;

import java.time.Instant;

/// The job of the migration from ShedLock, which knows no token.
class Mail {
    void sendInvoices() {
        Execution.begin("invoices", 0).workStubbornly(Instant.now().plusMillis(1200));
    }
}
