//! The recipe with a shared store, when its database fails or its server stops.

use rustix::process::Signal;

use test_support::python_client::PERIOD;
use test_support::{Postgres, figure, let_time_pass};

use super::assert_exclusive;
use super::trial::{Recipe, Trial, Variant, run_with_django};

/// Rejects one write of the next tick, which comes after the job's start and makes the scheduler raise.
const FAIL_ONCE: &str = "
    CREATE SEQUENCE writes;
    CREATE FUNCTION fail_once() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        IF nextval('writes') = 1 THEN RAISE 'an injected failure'; END IF;
        RETURN new;
    END $$;
    CREATE TRIGGER fail_once BEFORE UPDATE ON django_apscheduler_djangojob
        FOR EACH ROW WHEN (old.next_run_time <> new.next_run_time) EXECUTE FUNCTION fail_once()";

fn set_read_only(database: &Postgres, is_read_only: bool) {
    database.query(&format!("ALTER SYSTEM SET default_transaction_read_only = {is_read_only}"));
    database.query("SELECT pg_reload_conf()");
}

/// Makes the database read-only around one tick, and waits until ticks run again.
///
/// A failed task starts again once a second. It can repeat that tick only if the next one is further away than that.
pub fn outlast_read_only_database(variant: Variant) -> Trial {
    let trial = Trial::start(Recipe::SharedStore, variant);
    trial.next_tick();

    let_time_pass("the next tick is as far away as the last", PERIOD / 2);
    set_read_only(trial.database(), true);
    let_time_pass("a tick falls due", PERIOD);
    set_read_only(trial.database(), false);

    trial.next_tick();
    trial.next_tick();
    trial
}

#[test]
#[ignore = "needs postgresql, python-libraries"]
fn ticks_resume_after_a_read_only_database() {
    let trial = outlast_read_only_database(Variant::default());
    assert_exclusive(&trial);
    figure("a shared store that is read-only for one period", &trial.ticks().to_string());
}

#[test]
#[ignore = "needs postgresql, python-libraries"]
fn a_scheduler_that_fails_starts_again() {
    let trial = Trial::start(Recipe::SharedStore, Variant::default());
    let before = trial.next_tick();

    trial.database().query(FAIL_ONCE);
    let [.., after] = [(); 3].map(|()| trial.next_tick());

    let log = trial.pod(&before).server.stderr();
    assert!(log.iter().any(|line| line.text.contains("an injected failure")), "{log:?}");
    assert_eq!(after.pid, before.pid, "the failure has ended the worker");
}

#[test]
#[ignore = "needs postgresql, python-libraries"]
fn a_job_that_falls_due_during_a_stop_runs_late() {
    let trial = Trial::start(Recipe::SharedStore, Variant::default());
    let last = trial.begin_job("long-job");
    let leader = trial.pod(&last);

    // The long job keeps the worker alive, and its pod still leads.
    leader.server.signal(Signal::TERM);
    let_time_pass("the worker begins to exit", PERIOD / 2);
    run_with_django(trial.database(), &["store_report.py"]);
    let_time_pass("a scheduler that still ran would wake up, and drop the report", PERIOD);

    leader.sidecar.term();
    trial.wait_for_successor(&last);

    let reports = Vec::from_iter(trial.lines().into_iter().filter(|(_, line)| line == "report"));
    assert_eq!(reports.len(), 1, "{reports:?}");
    assert_exclusive(&trial);
}
