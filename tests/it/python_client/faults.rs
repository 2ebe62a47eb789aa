//! Seeded random faults while all kinds of tasks of a client work, and the mutants that the same checker detects.

pub mod app;
mod checker;
mod forwarder;
mod inject;
pub mod world;

use std::panic::resume_unwind;
use std::thread::{Builder, scope};
use std::time::Duration;

use test_support::job_clients::{java_app, node_app};
use test_support::python_client::{files_in, installed};
use test_support::{Rng, TempDir, binary, figure, let_time_pass, mutant_binary, scale};

use app::{Program, names_of};
use inject::Fault;
use world::{Leadership, World};

const FAST: &str = "leader_token while_leading:fast start_while_leading:fast async_while_leading:fast";
const MIXED: &str = "leader_token while_leading start_while_leading:fast async_while_leading:fast";
const ORDINARY: &str = "leader_token while_leading start_while_leading async_while_leading";

/// The finish timeout, which only some of the jobs in `worker.py` outlast.
const WAIT: &str = "6s";
/// Without a wait, the step-down begins while the tasks still run, as after a failure.
const NO_WAIT: &str = "0s";

/// The jobs and the finish timeout of each world in turn. Most hand over fast, because one ordinary promise hides an
/// early withdrawal.
const WORLDS: [(&str, &str); 5] = [(FAST, WAIT), (FAST, NO_WAIT), (MIXED, WAIT), (ORDINARY, WAIT), (FAST, WAIT)];

/// The longest time between two faults.
const MAX_CALM: Duration = Duration::from_secs(3);

/// A mutant shows only if the fault arrives while the work runs, which a busy host can prevent.
const MUTANT_TRIES: usize = 3;

#[test]
#[ignore = "needs python-libraries"]
fn replicas_never_work_at_once_under_random_faults() {
    play_random_faults("Python", |jobs, seed| Program::worker(jobs, &format!("--seed={seed} --stalls-after=60")));
}

#[test]
#[ignore = "needs go"]
fn go_replicas_never_work_at_once_under_the_same_faults() {
    play_random_faults("Go", |jobs, seed| {
        Program::go(&format!("worker --seed={seed} --stalls-after=60 {jobs}"), names_of(jobs))
    });
}

#[test]
#[ignore = "needs java"]
fn java_replicas_never_work_at_once_under_the_same_faults() {
    play_random_faults("Java", |jobs, seed| {
        Program::new(names_of(jobs), move || java_app(&format!("worker {seed} {jobs}")))
    });
}

#[test]
#[ignore = "needs node-client"]
fn node_js_replicas_never_work_at_once_under_the_same_faults() {
    play_random_faults("Node.js", |jobs, seed| {
        Program::new(names_of(jobs), move || node_app(&format!("worker {seed} {jobs}")))
    });
}

/// Returns the app that has these jobs and this seed.
type Worker = fn(&'static str, u64) -> Program;

fn play_random_faults(language: &str, worker: Worker) {
    let mut rng = Rng::seeded("python_client::faults");
    let schedules = deal_faults(&mut rng, scale().pick(5, 10), scale().pick([1, 1], [16, 12]));

    let outcomes = scope(|scope| {
        let threads = Vec::from_iter(schedules.iter().enumerate().map(|(number, schedule)| {
            let thread = Builder::new().name(format!("faults of the {language} client, world {number}"));
            thread.spawn_scoped(scope, move || schedule.play(worker)).unwrap()
        }));
        Vec::from_iter(threads.into_iter().map(|thread| thread.join().unwrap_or_else(|panic| resume_unwind(panic))))
    });

    let faults = Vec::from_iter(schedules.iter().flat_map(|schedule| &schedule.faults));
    let during_waits = faults.iter().filter(|(_, moment)| *moment == Moment::DuringWait).count();
    let faults = format!("{} faults, {during_waits} of them during a wait", faults.len());
    let executions: usize = outcomes.iter().map(|outcome| outcome.executions).sum();
    let frozen: usize = outcomes.iter().map(|outcome| outcome.frozen_overlaps).sum();
    figure(
        &format!("the {language} client under random faults"),
        &format!("{faults}; of {executions} executions, only {frozen} of frozen apps overlap"),
    );
}

#[test]
#[ignore = "needs mutants, python-libraries"]
fn a_withdrawable_promise_that_hides_a_check_makes_replicas_overlap() {
    let app = Program::worker("leader_token start_while_leading:fast", "--stop-time=0");
    assert_sidecar_detected("WithdrawableHidesPromise", &app, |world, leader| {
        world.wait_for_start(leader, "leader_token");
        world.hand_over(leader)
    });
}

#[test]
#[ignore = "needs mutants, python-libraries"]
fn a_withdrawal_for_an_earlier_token_makes_replicas_overlap() {
    // This stop leaves a busy host time for the replay, and still ends within the promise.
    let app = Program::worker("start_while_leading:fast", "--stop-time=2");
    assert_sidecar_detected("WithdrawAnyToken", &app, |world, leader| {
        Fault::RepeatWithdrawal.inject(world, leader, &mut Rng::new(0))
    });
}

#[test]
#[ignore = "needs python-libraries"]
fn a_client_that_withdraws_before_the_end_of_its_task_makes_replicas_overlap() {
    let directory = TempDir::new();
    let package = directory.join("redleader_client");
    std::fs::create_dir(&package).unwrap();
    let guard = "            if self.is_calling():\n                return None\n";
    let mut mutations = 0;
    for file in files_in(&installed().join("redleader_client")) {
        let source = std::fs::read_to_string(&file).unwrap();
        mutations += source.matches(guard).count();
        std::fs::write(package.join(file.file_name().unwrap()), source.replace(guard, "")).unwrap();
    }
    assert_eq!(mutations, 1);

    let app = Program::worker("start_while_leading:fast", "--stop-time=2");
    let mutated = World::of(binary(), WAIT, app.clone().with_client(directory.path().to_owned()));
    assert_detected("WithdrawBeforeEnd", mutated, World::of(binary(), WAIT, app), |world, leader| {
        world.hand_over(leader)
    });
}

fn assert_sidecar_detected(mutant: &str, app: &Program, scenario: impl Fn(&mut World, Leadership) -> Leadership) {
    let [mutated, control] = [mutant_binary(mutant), binary()].map(|sidecar| World::of(sidecar, NO_WAIT, app.clone()));
    assert_detected(mutant, mutated, control, scenario);
}

/// Asserts that a scenario makes the replicas of a mutant overlap, and not those of the product.
fn assert_detected(
    mutant: &str,
    mutated: World,
    mut control: World,
    scenario: impl Fn(&mut World, Leadership) -> Leadership,
) {
    let mut mutated = mutated.unchecked();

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
    finish_timeout: &'static str,
    seed: u64,
    faults: Vec<(Fault, Moment)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Moment {
    AtRest,
    /// A planned handover waits for a job.
    DuringWait,
}

struct Outcome {
    executions: usize,
    frozen_overlaps: usize,
}

/// Deals so many faults of each kind in a random order, and evenly among the worlds that can have them.
fn deal_faults(rng: &mut Rng, worlds: usize, [at_rest, during_waits]: [usize; 2]) -> Vec<Schedule> {
    let empty = |&(jobs, finish_timeout)| Schedule { jobs, finish_timeout, seed: rng.next_u64(), faults: Vec::new() };
    let mut schedules = Vec::from_iter(WORLDS.iter().cycle().take(worlds).map(empty));

    let mut remaining = Fault::ALL.map(|fault| (fault, Moment::AtRest)).repeat(at_rest);
    remaining.extend(Fault::DURING_A_WAIT.map(|fault| (fault, Moment::DuringWait)).repeat(during_waits));
    while !remaining.is_empty() {
        let (fault, moment) = remaining.swap_remove(rng.index(remaining.len()));
        let suitable = schedules.iter_mut().filter(|schedule| schedule.can_have(fault, moment));
        suitable.min_by_key(|schedule| schedule.faults.len()).unwrap().faults.push((fault, moment));
    }
    schedules
}

impl Schedule {
    fn can_have(&self, fault: Fault, moment: Moment) -> bool {
        match moment {
            Moment::AtRest => self.jobs != ORDINARY || !fault.needs_withdrawals(),
            Moment::DuringWait => self.jobs != ORDINARY && self.finish_timeout == WAIT,
        }
    }

    fn play(&self, worker: Worker) -> Outcome {
        let mut rng = Rng::new(self.seed);
        let mut world = World::of(binary(), self.finish_timeout, worker(self.jobs, self.seed));

        let mut leader = world.wait_for_work();
        for (fault, moment) in &self.faults {
            let_time_pass("the fault comes at any phase of the work", rng.duration(Duration::ZERO, MAX_CALM));
            println!("{}: {fault:?} {moment:?} in {leader:?}", std::thread::current().name().unwrap());
            leader = match moment {
                Moment::AtRest => fault.inject(&mut world, leader, &mut rng),
                Moment::DuringWait => fault.inject_during_wait(&mut world, leader, &mut rng),
            };
            checker::assert_none(&world.overlaps());
        }

        let executions = world.executions();
        Outcome { executions: executions.len(), frozen_overlaps: checker::overlaps(&executions, &[]).len() }
    }
}
