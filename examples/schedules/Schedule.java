// Runs each slot of a schedule once, and catches up on those that were due while nobody led. See README.md.

import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import redleader.Leader;
import redleader.Task;
import redleader.Term;

static final String PERIOD = System.getenv().getOrDefault("PERIOD", "24 hours");
static final String FIRST_SLOT = """
        INSERT INTO schedules VALUES ('report', date_bin(?::interval, now(), '2000-01-01 03:00Z'))
        ON CONFLICT DO NOTHING""";
static final String NEXT_SLOT = """
        UPDATE schedules SET finished = finished + ?::interval
        WHERE name = 'report' AND finished + ?::interval <= now() RETURNING finished""";

/// Replace this with your work. Only writes through `db` are fenced.
void work(Connection db, OffsetDateTime slot) throws SQLException {
    execute(db, "INSERT INTO reports VALUES (?)", slot);
}

/// Commits the next slot's work together with its record. Closing the connection rolls back after a failure.
void runNextSlot(Term term) throws SQLException {
    try (var db = DriverManager.getConnection(System.getenv("DATABASE_URL"))) {
        db.setAutoCommit(false);
        execute(db, "SET LOCAL idle_in_transaction_session_timeout = '5s'");
        execute(db, "SELECT redleader_fence('my-job', ?)", term.token());

        execute(db, FIRST_SLOT, PERIOD);
        var due = execute(db, NEXT_SLOT, PERIOD, PERIOD);
        if (due.next()) {
            work(db, due.getObject(1, OffsetDateTime.class));
        }
        db.commit();
    }
}

/// Returns the statement's rows, if it has any. They are closed with the connection.
ResultSet execute(Connection db, String sql, Object... parameters) throws SQLException {
    var statement = db.prepareStatement(sql);
    for (int index = 0; index < parameters.length; index++) {
        statement.setObject(index + 1, parameters[index]);
    }
    statement.execute();
    return statement.getResultSet();
}

void main() {
    var leader = new Leader();
    Runtime.getRuntime().addShutdownHook(new Thread(leader::close));
    // At most one call begins each second.
    leader.whileLeading(Task.named("report").stallsAfter(Duration.ofMinutes(10)), this::runNextSlot);
}
