//! The programs of examples/singleton, and their obvious but wrong versions.

mod adapted;

use std::time::Duration;

use test_support::singleton::{Fault, Queue, Trial, assert_each_slot_once, database};
use test_support::wait::wall_micros;
use test_support::{LONG, PgBouncer, Postgres, ReplicaOptions, Servers, figure, scale, wait_until};

/// Returns the default TTL in the soak. CI uses half of it, which still lets a task begin, to shorten the failovers.
fn ttl() -> Duration {
    Duration::from_secs(scale().pick(4, 8))
}

fn start(words: &'static str, env: (&'static str, String), nodes: &Servers, ttl: Duration) -> Trial {
    // The instance lock is shared by all tests on this host, so the lock's name has to be unique.
    let lock = format!("singleton-{}", nodes[0].port());
    let ttl = format!("--ttl={}s", ttl.as_secs());
    Trial::start(words, env, |name| {
        ReplicaOptions::new(&lock, name, &nodes.urls()).args([&*ttl, "--node-timeout=400ms"])
    })
}

fn stall_majority(trial: &mut Trial, nodes: &Servers, ttl: Duration) {
    trial.stall_backend(ttl, |is_stalled| {
        for node in [&nodes[0], &nodes[1]] {
            if is_stalled { node.stop() } else { node.cont() }
        }
    });
}

fn through_every_fault(words: &'static str, env: (&'static str, String), ttl: Duration, check: impl FnOnce(&Trial)) {
    let nodes = Servers::start(3);
    let mut trial = start(words, env, &nodes, ttl);
    for _ in 0..scale().pick(1, 3) {
        for fault in Fault::ALL {
            trial.inject(fault);
        }
        stall_majority(&mut trial, &nodes, ttl);
    }

    trial.assert_correct(&format!("{words} with a TTL of {ttl:?}"));
    check(&trial);
}

#[test]
#[ignore = "needs postgresql, python-libraries"]
fn the_schedule_commits_each_slot_once_and_catches_up() {
    let postgres = database();
    run_schedule(&postgres, postgres.connection());
}

fn run_schedule(postgres: &Postgres, connection: String) {
    through_every_fault("examples/singleton/schedule.py", ("DATABASE_URL", connection), ttl(), |trial| {
        wait_until("it has caught up", 2 * LONG, || trial.finished().contains(&(wall_micros() / 1_000_000 - 1)));
        assert_each_slot_once(postgres, 1);
    });
}

#[test]
#[ignore = "needs postgresql, python-libraries"]
fn the_long_job_commits_each_step_once() {
    let postgres = database();
    run_long_job(&postgres, postgres.connection());
}

fn run_long_job(postgres: &Postgres, connection: String) {
    postgres.query("INSERT INTO jobs (steps) VALUES (100000)");
    through_every_fault("examples/singleton/long_job.py", ("DATABASE_URL", connection), ttl(), |_| {
        postgres.query("UPDATE jobs SET steps = finished + 2");
        wait_until("the job ends", LONG, || postgres.query("SELECT finished = steps FROM jobs") == "t");
        let query = "SELECT count(*) = count(DISTINCT step), count(*) = (SELECT steps FROM jobs) FROM batches";
        assert_eq!(postgres.query(query), "t|t");
    });
}

fn behind_pgbouncer(run_example: fn(&Postgres, String)) {
    let postgres = database();
    let pooler = PgBouncer::before(&postgres);
    run_example(&postgres, pooler.connection());

    let left = "SELECT current_setting('idle_in_transaction_session_timeout'), count(*) FROM pg_prepared_statements";
    for _ in 0..PgBouncer::POOL_SIZE {
        assert_eq!(pooler.query(left), "0|0");
    }
}

#[test]
#[ignore = "needs pgbouncer, postgresql, python-libraries"]
fn the_schedule_works_behind_pgbouncer() {
    behind_pgbouncer(run_schedule);
}

#[test]
#[ignore = "needs pgbouncer, postgresql, python-libraries"]
fn the_long_job_works_behind_pgbouncer() {
    behind_pgbouncer(run_long_job);
}

fn consume(ttl: Duration) {
    let queue = Queue::start();
    through_every_fault("examples/singleton/consumer.py", queue.env(), ttl, |trial| queue.drain(trial));
}

#[test]
#[ignore = "needs python-libraries"]
fn the_consumer_handles_each_message() {
    consume(ttl());
}

#[test]
#[ignore = "needs python-libraries"]
fn the_consumer_works_with_twice_the_ttl() {
    consume(2 * ttl());
}

/// Asserts that a wrong program has flaws after a handover and a hung sidecar.
fn assert_flawed(words: &'static str, kind: &str, flaws: fn(&Trial) -> usize) {
    let nodes = Servers::start(1);
    let queue = Queue::start();
    let mut trial = start(words, queue.env(), &nodes, ttl());
    trial.inject(Fault::Resign);
    trial.inject(Fault::StopSidecar);
    figure(words, &format!("{} {kind} units in two faults", flaws(&trial)));
    assert!(flaws(&trial) > 0);
}

#[test]
#[ignore = "needs python-libraries"]
fn a_scheduler_that_checks_at_each_tick_loses_slots() {
    assert_flawed("tests/programs/singleton/obvious.py schedule", "lost", |trial| trial.lost().len());
}

#[test]
#[ignore = "needs python-libraries"]
fn a_long_job_that_checks_once_overlaps() {
    assert_flawed("tests/programs/singleton/obvious.py long_job", "overlapping", |trial| trial.overlapping().len());
}

#[test]
#[ignore = "needs python-libraries"]
fn a_slow_consumer_that_checks_before_each_message_overlaps() {
    let nodes = Servers::start(1);
    let queue = Queue::start();
    let trial = start("tests/programs/singleton/obvious.py consumer", queue.env(), &nodes, ttl());
    let mut trial = trial.with_long_units(adapted::SLOW_MESSAGE);

    trial.inject(Fault::Resign);
    assert!(!trial.overlapping().is_empty());
}
