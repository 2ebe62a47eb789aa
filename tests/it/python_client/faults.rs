//! Seeded random faults while all four functions of the client work, and the mutants that the same checker detects.

pub mod app;
mod checker;
mod forwarder;
mod inject;
pub mod world;

use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::thread::{Builder, scope};
use std::time::Duration;

use test_support::{Rng, binary, figure, let_time_pass, mutant_binary, scale};

use app::Program;
use inject::Fault;
use world::{Leadership, World};

const FAST: &str = "leader_token while_leading:fast start_while_leading:fast async_while_leading:fast";
const MIXED: &str = "leader_token while_leading start_while_leading:fast async_while_leading:fast";
const ORDINARY: &str = "leader_token while_leading start_while_leading async_while_leading";

/// The jobs of each world in turn. Most hand over fast, because one ordinary promise hides an early withdrawal.
const JOBS: [&str; 4] = [FAST, FAST, MIXED, ORDINARY];

/// The longest time between two faults.
const MAX_CALM: Duration = Duration::from_secs(3);

/// A mutant shows only if the fault arrives while the work runs, which a busy host can prevent.
const MUTANT_TRIES: usize = 3;

#[test]
#[ignore = "needs python-libraries"]
fn replicas_never_work_at_once_under_random_faults() {
    let mut rng = Rng::seeded("python_client::faults");
    let schedules = deal_faults(&mut rng, scale().pick(4, 8), scale().pick(1, 24));

    let outcomes = scope(|scope| {
        let threads = Vec::from_iter(schedules.iter().enumerate().map(|(number, schedule)| {
            let thread = Builder::new().name(format!("python_client::faults, world {number}"));
            thread.spawn_scoped(scope, || schedule.play()).unwrap()
        }));
        Vec::from_iter(threads.into_iter().map(|thread| thread.join().unwrap_or_else(|panic| resume_unwind(panic))))
    });

    let mut counts: BTreeMap<Fault, usize> = BTreeMap::new();
    for fault in schedules.iter().flat_map(|schedule| &schedule.faults) {
        *counts.entry(*fault).or_default() += 1;
    }
    let faults: usize = counts.values().sum();
    let executions: usize = outcomes.iter().map(|outcome| outcome.executions).sum();
    let frozen: usize = outcomes.iter().map(|outcome| outcome.frozen_overlaps).sum();
    figure(
        "the Python client under random faults",
        &format!("{faults} faults {counts:?}; of {executions} executions, only {frozen} of frozen apps overlap"),
    );
}

#[test]
#[ignore = "needs mutants, python-libraries"]
fn a_withdrawable_promise_that_hides_a_check_makes_replicas_overlap() {
    let app = Program::worker("leader_token start_while_leading:fast", "--stop-time=0");
    assert_detected("WithdrawableHidesPromise", &app, |world, leader| {
        world.wait_for_start(leader, "leader_token");
        world.hand_over(leader)
    });
}

#[test]
#[ignore = "needs mutants, python-libraries"]
fn a_withdrawal_for_an_earlier_token_makes_replicas_overlap() {
    // This stop leaves a busy host time for the replay, and still ends within the promise.
    let app = Program::worker("start_while_leading:fast", "--stop-time=2");
    assert_detected("WithdrawAnyToken", &app, |world, leader| {
        Fault::RepeatWithdrawal.inject(world, leader, &mut Rng::new(0))
    });
}

/// Asserts that a scenario makes the replicas of a mutant overlap, and not those of the product.
fn assert_detected(mutant: &str, app: &Program, scenario: impl Fn(&mut World, Leadership) -> Leadership) {
    let mut mutated = World::of(mutant_binary(mutant), app.clone()).unchecked();
    let mut control = World::of(binary(), app.clone());

    let leader = control.wait_for_work();
    scenario(&mut control, leader);
    drop(control);

    let mut leader = mutated.wait_for_work();
    let overlap = (0..MUTANT_TRIES).find_map(|_| {
        leader = scenario(&mut mutated, leader);
        mutated.overlaps().pop()
    });
    let overlap = overlap.unwrap_or_else(|| panic!("{mutant}: no overlap in {MUTANT_TRIES} tries"));
    figure(&format!("the mutant {mutant}"), &format!("two replicas worked for at least {:.2?}", overlap.length));
}

/// The faults of one world.
struct Schedule {
    jobs: &'static str,
    seed: u64,
    faults: Vec<Fault>,
}

struct Outcome {
    executions: usize,
    frozen_overlaps: usize,
}

/// Deals so many faults of each kind in a random order, and evenly among the worlds that can have them.
fn deal_faults(rng: &mut Rng, worlds: usize, of_each_kind: usize) -> Vec<Schedule> {
    let empty = |jobs: &&'static str| Schedule { jobs, seed: rng.next_u64(), faults: Vec::new() };
    let mut schedules = Vec::from_iter(JOBS.iter().cycle().take(worlds).map(empty));

    let mut remaining = Fault::ALL.repeat(of_each_kind);
    while !remaining.is_empty() {
        let fault = remaining.swap_remove(rng.index(remaining.len()));
        let suitable = schedules.iter_mut().filter(|schedule| schedule.jobs != ORDINARY || !fault.needs_withdrawals());
        suitable.min_by_key(|schedule| schedule.faults.len()).unwrap().faults.push(fault);
    }
    schedules
}

impl Schedule {
    fn play(&self) -> Outcome {
        let mut rng = Rng::new(self.seed);
        let flags = format!("--seed={} --stalls-after=60", self.seed);
        let mut world = World::of(binary(), Program::worker(self.jobs, &flags));

        let mut leader = world.wait_for_work();
        for fault in &self.faults {
            let_time_pass("the fault comes at any phase of the work", rng.duration(Duration::ZERO, MAX_CALM));
            println!("{}: {fault:?} in {leader:?}", std::thread::current().name().unwrap());
            leader = fault.inject(&mut world, leader, &mut rng);
            checker::assert_none(&world.overlaps());
        }

        let executions = world.executions();
        Outcome { executions: executions.len(), frozen_overlaps: checker::overlaps(&executions, &[]).len() }
    }
}
