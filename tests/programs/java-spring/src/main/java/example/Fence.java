package example;

import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.stereotype.Component;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;

@Component
class Fence {
    private final JdbcClient db;

    Fence(JdbcClient db) {
        this.db = db;
    }

    // A transaction of its own would protect nothing, so this fails without the caller's.
    @Transactional(propagation = Propagation.MANDATORY)
    void check(long token) {
        db.sql("SET LOCAL idle_in_transaction_session_timeout = '5s'").update();
        db.sql("SELECT redleader_fence('my-job', ?)").param(token).query().singleRow();
    }
}

@Component
class Accounts {
    private final Fence fence;
    private final JdbcClient db;

    Accounts(Fence fence, JdbcClient db) {
        this.fence = fence;
        this.db = db;
    }

    @Transactional
    void chargeFee(long token) {
        fence.check(token);
        db.sql("UPDATE accounts SET balance = balance - 10 WHERE id = 1").update();
    }
}
