//! An old leader that pauses at each statement of its transaction while a new leader writes.

use std::time::Duration;

use super::database::{Database, Session, is_rejected, is_retryable};
use test_support::{LONG, assert_safe, boot_micros, figure, percentile};

/// Enough for each combination of pause, age of the lock and isolation level.
const TRIES: u64 = 8 * 7 * 5;

/// Lists the statements of one write. The read takes a snapshot.
fn write(session: &Session, lock: &str, token: u64, is_fenced: bool) -> Vec<String> {
    let fence = if is_fenced { session.call(lock, token) } else { "SELECT 1".to_owned() };
    let insert = format!("INSERT INTO journal VALUES ({token})");
    vec!["BEGIN".into(), "SELECT count(*) FROM other".into(), fence, insert, "COMMIT".into()]
}

fn run_all(session: &mut Session, statements: &[String]) -> Result<(), String> {
    statements.iter().try_for_each(|sql| session.run(sql).map(drop))
}

/// Counts the tries in which the old leader committed a write after the new leader's first one.
fn late_writes(database: &Database, tries: u64, is_fenced: bool) -> u64 {
    let connect = |level: &&str| [(); 2].map(|()| database.connect_at(level));
    let mut pairs: Vec<[Session; 2]> = database.levels().iter().map(connect).collect();
    let mut late = 0;
    for (round, token) in (1..2 * tries).step_by(2).enumerate() {
        let [old, new] = &mut pairs[round % database.levels().len()];
        // Every seventh round uses a lock that the database does not know.
        let lock = format!("job-{}", token / 14);
        // The pause comes before, in or after the first of two transactions.
        let statements = [(); 2].map(|()| write(old, &lock, token, is_fenced)).concat();
        let paused_at = round % 8;
        let (before, after) = statements.split_at(paused_at);
        run_all(old, before).unwrap();
        let successor = write(new, &lock, token + 1, is_fenced);
        new.send(&successor.join(";\n"));
        let holds_fence = is_fenced && paused_at % 5 >= 3;
        let first = new.poll(if holds_fence { Duration::from_millis(3) } else { LONG });
        let written = run_all(old, &after[..5 - paused_at % 5]);
        let is_late = matches!(first, Some(Ok(_))) && written.is_ok();
        if let Err(error) = first.unwrap_or_else(|| new.finish()) {
            assert!(is_retryable(&error), "{error}");
            run_all(new, &successor).unwrap();
        }
        let again = run_all(old, &statements[..5]).inspect_err(|error| assert!(is_rejected(error), "{error}"));
        late += u64::from(is_late || again.is_ok());
    }
    late
}

/// Measures the median time of a call beyond that of an empty statement, in microseconds.
fn cost(session: &mut Session) -> f64 {
    let mut took = [Vec::new(), Vec::new()];
    for _ in 0..300 {
        for (sql, took) in [session.call("cost", 1), "SELECT 1".to_owned()].iter().zip(&mut took) {
            session.ok("BEGIN");
            let began = boot_micros();
            session.ok(sql);
            took.push((boot_micros() - began) as f64);
            session.ok("COMMIT");
        }
    }
    percentile(&took[0], 50).unwrap() - percentile(&took[1], 50).unwrap()
}

fn rejects_late_writes(database: &Database) {
    database.install(None);
    let mut session = database.connect(None);
    session.ok("CREATE TABLE journal (token bigint); CREATE TABLE other (token bigint)");
    let late = late_writes(database, TRIES, true);
    assert_safe!(late == 0, "two leaders: the old one wrote after the new one in {late} tries");
    let unfenced = late_writes(database, 24, false);
    assert!(unfenced > 0, "the test cannot detect a late write");
    let cost = cost(&mut session);
    let text = format!("no late write in {TRIES} tries, {unfenced} in 24 without it; a call costs {cost} us");
    figure(&format!("the fence, {}", database.name()), &text);
}

#[test]
#[ignore = "needs postgresql"]
fn postgresql_rejects_late_writes_at_every_isolation_level() {
    rejects_late_writes(&Database::postgresql());
}

#[test]
#[ignore = "needs mariadb"]
fn mariadb_rejects_late_writes_at_every_isolation_level() {
    rejects_late_writes(&Database::mariadb());
}
