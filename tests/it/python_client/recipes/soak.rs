//! The recipes and faults that CI leaves out, and controls that disable one line of a recipe.

use test_support::figure;

use super::shared_store::outlast_read_only_database;
use super::trial::{Recipe, Trial, Variant};
use super::{
    Fault, finishes_its_job_at_sigterm, hand_over_with_clock_skew, interrupt_long_job, never_overlaps,
    repeats_no_tick_with_clock_skew, runs_each_tick_once,
};

#[test]
#[ignore = "needs python-libraries"]
fn a_store_in_memory_runs_each_tick_once_with_preload() {
    runs_each_tick_once(Recipe::MemoryStore, &["--preload"]);
}

#[test]
#[ignore = "needs postgresql, python-libraries"]
fn a_shared_store_runs_each_tick_once_with_preload() {
    runs_each_tick_once(Recipe::SharedStore, &["--preload"]);
}

#[test]
#[ignore = "needs python-libraries"]
fn a_store_in_memory_finishes_its_job_at_sigterm() {
    finishes_its_job_at_sigterm(Recipe::MemoryStore);
}

#[test]
#[ignore = "needs postgresql, python-libraries"]
fn a_shared_store_finishes_its_job_at_sigterm() {
    finishes_its_job_at_sigterm(Recipe::SharedStore);
}

#[test]
#[ignore = "needs python-libraries"]
fn an_async_scheduler_finishes_its_job_at_sigterm() {
    finishes_its_job_at_sigterm(Recipe::AsyncScheduler);
}

#[test]
#[ignore = "needs python-libraries"]
fn a_store_in_memory_never_overlaps() {
    never_overlaps(Recipe::MemoryStore, &Fault::ALL);
}

#[test]
#[ignore = "needs postgresql, python-libraries"]
fn a_shared_store_never_overlaps() {
    never_overlaps(Recipe::SharedStore, &Fault::ALL);
}

#[test]
#[ignore = "needs python-libraries"]
fn a_coroutine_never_overlaps() {
    never_overlaps(Recipe::Coroutine, &Fault::ALL);
}

#[test]
#[ignore = "needs python-libraries"]
fn an_async_scheduler_never_overlaps() {
    never_overlaps(Recipe::AsyncScheduler, &Fault::ALL);
}

#[test]
#[ignore = "needs postgresql, python-libraries"]
fn the_other_recipes_repeat_no_tick_with_clock_skew() {
    for recipe in [Recipe::SharedStore, Recipe::Check, Recipe::Coroutine, Recipe::AsyncScheduler] {
        repeats_no_tick_with_clock_skew(recipe);
    }
}

#[test]
#[ignore = "needs python-libraries"]
fn a_timeout_ends_a_coroutine_that_hangs() {
    for recipe in [Recipe::Coroutine, Recipe::AsyncScheduler] {
        let trial = Trial::start(recipe, Variant::default());
        let hanging = trial.begin_job("hanging-job");
        assert_eq!(trial.next_tick().pid, hanging.pid);
    }
}

fn mutated(text: &'static str, replacement: &'static str) -> Variant {
    Variant { mutation: Some((text, replacement)), ..Variant::default() }
}

#[test]
#[ignore = "needs python-libraries"]
fn a_task_that_does_not_wait_for_its_jobs_overlaps() {
    for (recipe, wait) in [
        (Recipe::MemoryStore, "pool.shutdown()"),
        (Recipe::AsyncScheduler, "await asyncio.gather(*running, return_exceptions=True)"),
    ] {
        let trial = interrupt_long_job(recipe, mutated(wait, "pass"), Fault::Resign);
        assert!(trial.runs().overlap().is_some(), "{recipe:?}: {:?}", trial.runs());
    }
}

#[test]
#[ignore = "needs python-libraries"]
fn a_scheduler_that_starts_at_once_repeats_a_tick_with_clock_skew() {
    // This shortens the wait of a second at the task's start.
    let variant = mutated("(1)", "(0)");
    for recipe in [Recipe::MemoryStore, Recipe::AsyncScheduler] {
        // On a busy host, a handover can take longer than the skew.
        let attempt = (1..=4).find(|_| hand_over_with_clock_skew(recipe, variant).ticks().doubled() > 0);
        let attempt = attempt.unwrap_or_else(|| panic!("{recipe:?} has repeated no tick"));
        figure(&format!("{recipe:?} without its wait"), &format!("a doubled tick in handover {attempt}"));
    }
}

#[test]
#[ignore = "needs postgresql, python-libraries"]
fn a_shared_store_that_does_not_write_first_repeats_a_tick() {
    let ticks = outlast_read_only_database(mutated("self.update_job(job)", "pass")).ticks();
    figure("a read-only store without the early write", &ticks.to_string());
    assert!(ticks.doubled() > 0, "{ticks}");
}
