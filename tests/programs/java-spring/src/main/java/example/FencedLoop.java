package example;

import org.springframework.boot.context.event.ApplicationReadyEvent;
import org.springframework.context.event.EventListener;
import org.springframework.jdbc.UncategorizedSQLException;
import org.springframework.transaction.IllegalTransactionStateException;
import redleader.Leader;
import redleader.Task;

/// Charges once, prints the outcome of two mistakes, and closes the leader.
record FencedLoop(Leader leader, Fence fence, Accounts accounts) {
    @EventListener(ApplicationReadyEvent.class)
    void start() {
        leader.whileLeading(Task.named("fees"), term -> {
            accounts.chargeFee(term.token());
            try {
                accounts.chargeFee(term.token() - 1);
            } catch (UncategorizedSQLException error) {
                IO.println("a former leader: " + error.getSQLException().getSQLState());
            }
            try {
                fence.check(term.token());
            } catch (IllegalTransactionStateException _) {
                IO.println("without a transaction: rejected");
            }
            leader.close();
        });
    }
}
