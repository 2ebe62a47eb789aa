//! Fixed interleavings of an old and a new leader, at every isolation level.

use std::slice;
use std::time::Duration;

use super::database::{Database, Session, is_rejected, is_retryable};
use test_support::{LONG, assert_safe, violation, wait_until};

/// A new lock and an empty journal.
struct Case<'a> {
    database: &'a Database,
    level: &'a str,
    lock: String,
    observer: Session,
}

impl Case<'_> {
    fn connect<const N: usize>(&self) -> [Session; N] {
        [(); N].map(|()| self.database.connect_at(self.level))
    }

    /// Sends the call in an open transaction, and returns when it is waiting for a lock.
    fn block(&mut self, session: &mut Session, token: u64) {
        session.send(&session.call(&self.lock, token));
        self.observer.wait_until_blocked(slice::from_ref(&session.id));
    }

    /// Starts a fenced transaction that adds a row to the journal, and leaves it open.
    fn write(&self, session: &mut Session, token: u64) {
        session.begin(&self.lock, token).unwrap();
        session.ok(&format!("INSERT INTO journal VALUES ({token})"));
    }

    /// Waits for a call that was sent, retries it once if necessary, and checks what the transaction sees.
    #[track_caller]
    fn assert_sees(&self, session: &mut Session, token: u64, rows: u64) {
        if let Err(error) = session.finish() {
            assert!(is_retryable(&error), "{}: {error}", self.lock);
            session.begin(&self.lock, token).unwrap();
        }
        let seen = session.ok("SELECT count(*) FROM journal");
        assert_safe!(seen == rows.to_string(), "{}: leader {token} sees {seen} of {rows} earlier writes", self.lock);
    }

    /// Waits for a call that was sent, retries it once if necessary, and checks that the fence rejects it.
    #[track_caller]
    fn assert_rejected(&self, session: &mut Session, token: u64) {
        let result = match session.finish() {
            Err(error) if is_retryable(&error) => session.begin(&self.lock, token),
            result => result,
        };
        let Err(error) = result else { violation(&format!("{}: the old token {token} passed the fence", self.lock)) };
        assert!(is_rejected(&error), "{}: {error}", self.lock);
    }
}

/// Runs each scenario at each isolation level.
fn run(database: &Database, scenarios: &[fn(&mut Case)]) {
    database.install(None);
    database.connect(None).ok("CREATE TABLE journal (token bigint); CREATE TABLE other (token bigint)");
    for level in database.levels() {
        for (index, scenario) in scenarios.iter().enumerate() {
            let mut observer = database.connect(None);
            observer.ok("DELETE FROM journal");
            scenario(&mut Case { database, level, lock: format!("scenario {index}, {level}"), observer });
        }
    }
}

const READ_FIRST: &str = "BEGIN; SELECT count(*) FROM other";

fn old_transaction_is_open(case: &mut Case) {
    let [mut old, mut new] = case.connect();
    old.pass(&case.lock, 1).unwrap();
    case.write(&mut old, 1);
    new.ok("BEGIN");
    case.block(&mut new, 2);
    // A second call in the open transaction must not queue behind the new leader.
    old.ok(&old.call(&case.lock, 1));
    old.ok("COMMIT");
    case.assert_sees(&mut new, 2, 1);
}

fn old_transaction_is_the_first_of_its_lock(case: &mut Case) {
    let [mut old, mut new] = case.connect();
    case.write(&mut old, 1);
    new.ok("BEGIN");
    case.block(&mut new, 2);
    old.ok("COMMIT");
    case.assert_sees(&mut new, 2, 1);
}

fn snapshots_predate_the_old_commit(case: &mut Case) {
    let [mut old, mut first, mut second] = case.connect();
    old.pass(&case.lock, 1).unwrap();
    first.ok(READ_FIRST);
    second.ok(READ_FIRST);
    case.write(&mut old, 1);
    old.ok("COMMIT");
    for new in [&mut first, &mut second] {
        new.send(&new.call(&case.lock, 2));
        case.assert_sees(new, 2, 1);
        new.ok("COMMIT");
    }
}

/// Drivers such as PyMySQL turn autocommit off and send no `BEGIN`.
fn new_leader_writes_before_the_call(case: &mut Case) {
    let [mut old, mut new] = case.connect();
    old.pass(&case.lock, 1).unwrap();
    case.write(&mut old, 1);
    new.ok(case.database.pick("BEGIN", "SET autocommit = 0"));
    new.ok("INSERT INTO other VALUES (2)");
    case.block(&mut new, 2);
    old.ok("COMMIT");
    case.assert_sees(&mut new, 2, 1);
    new.ok("ROLLBACK");
    assert_eq!(new.ok("SELECT count(*) FROM other"), "0", "{}: the fence committed the caller's write", case.lock);
}

fn first_new_transaction_rolls_back(case: &mut Case) {
    let [mut old, mut new] = case.connect();
    old.pass(&case.lock, 1).unwrap();
    case.write(&mut new, 2);
    new.ok("ROLLBACK");
    case.write(&mut old, 1);
    new.ok("BEGIN");
    case.block(&mut new, 2);
    old.ok("COMMIT");
    case.assert_sees(&mut new, 2, 1);
}

fn three_leaders(case: &mut Case) {
    let [mut first, mut second, mut third] = case.connect();
    first.pass(&case.lock, 1).unwrap();
    case.write(&mut first, 1);
    for (session, token) in [(&mut third, 3), (&mut second, 2)] {
        session.ok("BEGIN");
        case.block(session, token);
    }
    first.ok("COMMIT");
    // A retry of the third leader would wait for a transaction of the second, so neither stays open.
    if let Err(error) = third.finish() {
        assert!(is_retryable(&error), "{error}");
        drop(second.finish());
        second.ok("ROLLBACK");
        third.send_begin(&case.lock, 3);
        case.assert_sees(&mut third, 3, 1);
        third.ok("COMMIT");
        second.send_begin(&case.lock, 2);
    } else {
        third.send("SELECT 1");
        case.assert_sees(&mut third, 3, 1);
        third.ok("COMMIT");
    }
    case.assert_rejected(&mut second, 2);
}

const VISIBILITY: &[fn(&mut Case)] = &[
    old_transaction_is_open,
    old_transaction_is_the_first_of_its_lock,
    snapshots_predate_the_old_commit,
    new_leader_writes_before_the_call,
    first_new_transaction_rolls_back,
    three_leaders,
];

#[test]
#[ignore = "needs postgresql"]
fn postgresql_shows_a_new_leader_every_earlier_write() {
    run(&Database::postgresql(), VISIBILITY);
}

#[test]
#[ignore = "needs mariadb"]
fn mariadb_shows_a_new_leader_every_earlier_write() {
    run(&Database::mariadb(), VISIBILITY);
}

/// The old leader stays out even if the new leader's first transaction fails and its connection closes.
fn old_leader_starts_another_transaction(case: &mut Case) {
    let [mut open, mut late, mut new] = case.connect();
    open.pass(&case.lock, 1).unwrap();
    case.write(&mut open, 1);
    new.ok(if case.level == "SERIALIZABLE" { "BEGIN" } else { READ_FIRST });
    case.block(&mut new, 2);
    late.send_begin(&case.lock, 1);
    let lock = &case.lock;
    wait_until("the old leader queues", LONG, || {
        assert_safe!(late.poll(Duration::ZERO).is_none(), "{lock}: the old leader overtook the new one");
        case.observer.blocked().contains(&late.id)
    });
    open.ok("COMMIT");
    new.send("COMMIT");
    case.assert_rejected(&mut late, 1);
    drop(new);
    late.send_begin(&case.lock, 1);
    case.assert_rejected(&mut late, 1);
}

/// All connections of the new leader hold the fence at the same time, and none of them is a deadlock victim.
fn pool_starts_at_once(case: &mut Case) {
    let ([mut old, mut first], mut others) = (case.connect(), case.connect::<7>());
    old.pass(&case.lock, 1).unwrap();
    old.begin(&case.lock, 1).unwrap();
    for session in std::iter::once(&mut first).chain(&mut others) {
        session.ok("BEGIN");
        case.block(session, 2);
    }
    old.ok("ROLLBACK");
    first.finish().unwrap();
    first.ok("COMMIT");
    let has_snapshot = case.database.pick(case.level != "READ COMMITTED", false);
    for session in &mut others {
        if let Err(error) = session.finish() {
            assert!(has_snapshot && error.contains("could not serialize"), "{}: {error}", case.lock);
            session.begin(&case.lock, 2).unwrap();
        }
    }
}

fn other_locks_do_not_wait(case: &mut Case) {
    let [mut new, mut neighbour] = case.connect();
    new.pass(&case.lock, 1).unwrap();
    new.begin(&case.lock, 2).unwrap();
    // These names sort directly before and after the lock's.
    for lock in [&case.lock[..case.lock.len() - 1], &format!("{}!", case.lock)] {
        neighbour.pass(lock, 1).unwrap();
        neighbour.pass(lock, 2).unwrap();
    }
}

const QUEUEING: &[fn(&mut Case)] =
    &[old_leader_starts_another_transaction, pool_starts_at_once, other_locks_do_not_wait];

#[test]
#[ignore = "needs postgresql"]
fn postgresql_makes_a_new_leader_wait_only_for_open_transactions() {
    run(&Database::postgresql(), QUEUEING);
}

#[test]
#[ignore = "needs mariadb"]
fn mariadb_makes_a_new_leader_wait_only_for_open_transactions() {
    run(&Database::mariadb(), QUEUEING);
}
