//! Two connection pools that take turns as the leader under read-modify-write load.
//!
//! Connection N of both pools works on account N, so only a change of leader can cause a conflict.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::mpsc::{Receiver, Sender, channel};

use super::database::{Database, Session, is_rejected, is_retryable};
use test_support::{LONG, assert_safe, figure, scale};

const POOL: usize = 8;

/// State that the connections share with the test.
#[derive(Default)]
struct Shared {
    lock: String,
    /// True if shared locks from a read before the call deadlock, which reorders the lock queue.
    has_locking_reads: bool,
    /// The largest token that was handed out.
    latest: AtomicU64,
    /// The largest token that was seen waiting in the fence.
    waiting: AtomicU64,
    commits: AtomicU64,
    retries: AtomicU64,
}

#[derive(Debug, PartialEq)]
enum Event {
    /// A connection has committed its first transaction with this token.
    Started,
    Rejected,
}

/// Every fourth leader reads before it calls the fence, as ORMs do.
fn reads_first(token: u64) -> bool {
    token.is_multiple_of(4)
}

fn transaction(session: &mut Session, shared: &Shared, account: usize, token: u64) -> Result<(), String> {
    let waiting = shared.waiting.load(SeqCst);
    let begin = if reads_first(token) { "BEGIN; SELECT count(*) FROM other" } else { "BEGIN" };
    session.run(&format!("{begin}; {}", session.call(&shared.lock, token)))?;
    let may_overtake = shared.has_locking_reads && reads_first(waiting);
    assert_safe!(waiting <= token || may_overtake, "{}: leader {token} overtook leader {waiting}", shared.lock);
    let job = shared.latest.load(SeqCst);
    let row = session.run(&format!(
        "SELECT concat(balance, ' ', token, ' ', (SELECT count(*) FROM jobs_{account} WHERE job = {job})) \
         FROM account_{account}"
    ))?;
    let row: Vec<u64> = row.split(' ').map(|number| number.parse().unwrap()).collect();
    assert_safe!(row[1] <= token, "{}: leader {token} ran after leader {} wrote", shared.lock, row[1]);
    if row[2] == 0 {
        session.run(&format!("INSERT INTO jobs_{account} VALUES ({job})"))?;
    }
    session.run(&format!("UPDATE account_{account} SET balance = {}, token = {token}", row[0] + 1))?;
    session.run("COMMIT")?;
    shared.commits.fetch_add(1, SeqCst);
    Ok(())
}

/// Runs transactions with each token until the fence rejects it.
fn work(mut session: Session, shared: &Shared, account: usize, tokens: &Receiver<u64>, events: &Sender<Event>) {
    for token in tokens {
        let mut started = Some(Event::Started);
        loop {
            match transaction(&mut session, shared, account, token) {
                Ok(()) => started.take().into_iter().for_each(|event| events.send(event).unwrap()),
                Err(error) if is_retryable(&error) => drop(shared.retries.fetch_add(1, SeqCst)),
                Err(error) if is_rejected(&error) => break,
                Err(error) => panic!("{error}"),
            }
        }
        events.send(Event::Rejected).unwrap();
    }
}

struct Pool {
    ids: Vec<String>,
    workers: Vec<(Sender<u64>, Receiver<Event>)>,
}

impl Pool {
    fn open(database: &Database, level: &str, shared: &Arc<Shared>) -> Self {
        let connect = |account| {
            let (session, shared) = (database.connect_at(level), Arc::clone(shared));
            let (id, tokens, events) = (session.id.clone(), channel(), channel());
            std::thread::spawn(move || work(session, &shared, account, &tokens.1, &events.0));
            (id, (tokens.0, events.1))
        };
        let (ids, workers) = (0..POOL).map(connect).unzip();
        Self { ids, workers }
    }

    fn lead(&self, token: u64) {
        self.workers.iter().for_each(|(tokens, _)| tokens.send(token).unwrap());
    }

    /// Waits until every connection has reported `event`.
    #[track_caller]
    fn wait_for(&self, event: &Event) {
        for (_, events) in &self.workers {
            assert_eq!(events.recv_timeout(LONG).as_ref(), Ok(event));
        }
    }
}

fn change_leaders(database: &Database, level: &str) {
    let changes: u64 = scale().pick(40, 200);
    let (mut observer, mut slow) = (database.connect(None), database.connect_at("READ COMMITTED"));
    for account in 0..POOL {
        observer.ok(&format!(
            "DROP TABLE IF EXISTS account_{account}, jobs_{account}; CREATE TABLE jobs_{account} (job bigint);
             CREATE TABLE account_{account} (balance bigint, token bigint); INSERT INTO account_{account} VALUES (0, 0)"
        ));
    }
    let has_locking_reads = database.pick(false, level == "SERIALIZABLE");
    let shared = Arc::new(Shared { lock: level.to_owned(), has_locking_reads, ..Shared::default() });
    let [mut old, mut new] = [(); 2].map(|()| Pool::open(database, level, &shared));
    old.lead(1);
    old.wait_for(&Event::Started);
    for token in 2..=changes + 1 {
        // One more transaction of the old leader stays open until the server reports that the new leader is waiting.
        slow.begin(level, token - 1).unwrap();
        shared.latest.store(token, SeqCst);
        new.lead(token);
        observer.wait_until_blocked(&new.ids);
        shared.waiting.store(token, SeqCst);
        slow.ok("COMMIT");
        new.wait_for(&Event::Started);
        old.wait_for(&Event::Rejected);
        std::mem::swap(&mut old, &mut new);
    }
    slow.pass(level, changes + 2).unwrap();
    old.wait_for(&Event::Rejected);

    let mut sum = |query: &str| -> u64 {
        (0..POOL).map(|account| observer.ok(&format!("{query}_{account}")).parse::<u64>().unwrap()).sum()
    };
    let (commits, retries) = (shared.commits.load(SeqCst), shared.retries.load(SeqCst));
    let balance = sum("SELECT balance FROM account");
    let duplicates = sum("SELECT count(*) - count(DISTINCT job) FROM jobs");
    assert_safe!(balance == commits, "{level}: lost updates: {commits} commits left a balance of {balance}");
    assert_safe!(duplicates == 0, "{level}: {duplicates} jobs were inserted twice");
    figure(
        &format!("the fence under load, {}, {level}", database.name()),
        &format!("{changes} changes of leader, {commits} commits, {retries} retries; no lost update or duplicate"),
    );
}

fn loses_no_update(database: &Database) {
    database.install(None);
    database.connect(None).ok("CREATE TABLE other (token bigint)");
    database.levels().iter().for_each(|level| change_leaders(database, level));
}

#[test]
#[ignore = "needs postgresql"]
fn postgresql_loses_no_update_while_the_leader_changes() {
    loses_no_update(&Database::postgresql());
}

#[test]
#[ignore = "needs mariadb"]
fn mariadb_loses_no_update_while_the_leader_changes() {
    loses_no_update(&Database::mariadb());
}
