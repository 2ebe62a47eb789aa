//! The simulator's tests, which run many histories or replay one.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, mpsc};
use std::time::Duration;

use crate::contention::find_slow_election;
use crate::fault::{KINDS, names};
use crate::trace::Trace;
use crate::world::World;
use crate::{app, failure_modes, lease, moving_address, replication};
use test_model::figures::{figure, numeric_setting, setting};
use test_model::mutant::{Component, Mutant, activate_in_core};

/// Returns the start time of a run, for the printed figures and `SECONDS`. No history depends on it.
#[expect(clippy::disallowed_methods, reason = "measures real run time, outside the simulation")]
fn started() -> std::time::Instant {
    std::time::Instant::now()
}

/// The number of steps in one history. A step is one input to a core or one operation on a node.
const STEPS: u64 = 10_000;
/// The number of timeline lines that a failure prints.
const LINES: usize = 120;
/// The number of failures after which a run stops. That is enough to show a pattern.
const MAX_FAILURES: usize = 20;

/// The totals of many histories.
#[derive(Default)]
pub struct Totals {
    pub seeds: u64,
    pub steps: u64,
    virtual_s: u64,
    counts: BTreeMap<(&'static str, &'static str), u64>,
    maxima: BTreeMap<&'static str, (u64, u64)>,
    pub failures: Vec<Failure>,
}

/// A history that violated an invariant.
#[derive(Clone, Debug)]
pub struct Failure {
    pub seed: u64,
    pub step: u64,
    pub text: String,
}

/// A selection of histories.
#[derive(Clone, Copy, Debug)]
pub struct Range {
    pub first: u64,
    pub seeds: u64,
    /// A time limit that replaces the number of seeds.
    pub seconds: Option<u64>,
    /// The number of failures after which the run stops.
    pub failures: usize,
}

/// Returns the number of seeds for a plain `cargo test`, `SCALE=ci` or `SCALE=soak`.
pub fn seeds() -> u64 {
    match setting("SCALE").as_deref() {
        None => 20,
        Some("ci") => 4_000,
        Some("soak") if setting("SOAK").as_deref() == Some("short") => 4_000,
        Some("soak") => 200_000,
        Some(other) => panic!("SCALE must be ci or soak, not {other}"),
    }
}

/// Returns the seeds that `SEED`, or `FIRST` with `SECONDS` or `SEEDS`, select. `count` is the default of `SEEDS`.
///
/// With `SECONDS`, the iterator reads the clock, so the caller must run each seed before it takes the next.
pub fn selected_seeds(count: u64) -> impl Iterator<Item = u64> {
    let (only, began) = (numeric_setting("SEED"), started());
    let (seconds, count) = (numeric_setting("SECONDS"), numeric_setting("SEEDS").unwrap_or(count));
    let first = only.or_else(|| numeric_setting("FIRST")).unwrap_or(1);
    (first..).take_while(move |seed| match (only, seconds) {
        (Some(_), _) => *seed == first,
        (None, Some(seconds)) => *seed == first || began.elapsed().as_secs() < seconds,
        (None, None) => *seed < first + count,
    })
}

fn steps() -> u64 {
    numeric_setting("STEPS").unwrap_or(STEPS)
}

/// Runs one history of at most `steps` steps, with only the faults in the bit mask `faults`.
fn history(seed: u64, mutant: Option<Mutant>, trace: Trace, faults: u64, steps: u64) -> (World, Option<Failure>) {
    let mut world = World::new(seed, trace);
    world.profile.faults &= faults;
    if let Some(mutant) = mutant {
        world.activate(mutant);
    }
    let result = catch_unwind(AssertUnwindSafe(|| world.run(steps)));
    let text = match result {
        Ok(()) => world.failure.clone(),
        Err(panic) => {
            let text = panic.downcast_ref::<String>().cloned();
            let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
            Some(format!("panic: {}", text.unwrap_or_default()))
        }
    };
    let step = world.steps;
    let failure = text.map(|text| Failure { seed, step, text });
    (world, failure)
}

/// Runs all histories of a range, on all CPUs.
pub fn histories(range: Range, mutant: Option<Mutant>) -> Totals {
    let began = started();
    let next = AtomicU64::new(range.first);
    let totals = Mutex::new(Totals::default());
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    let spent = began.elapsed().as_secs();
                    let is_over = range.seconds.map_or(seed >= range.first + range.seeds, |seconds| spent >= seconds);
                    if is_over || totals.lock().unwrap().failures.len() >= range.failures {
                        return;
                    }
                    let (world, failure) = history(seed, mutant, Trace::default(), u64::MAX, steps());
                    totals.lock().unwrap().add(seed, &world, failure);
                }
            });
        }
    });
    totals.into_inner().unwrap()
}

impl Totals {
    fn add(&mut self, seed: u64, world: &World, failure: Option<Failure>) {
        self.seeds += 1;
        self.steps += world.steps;
        self.virtual_s += world.now / 1_000_000;
        for (what, count) in &world.counts {
            *self.counts.entry(*what).or_default() += count;
        }
        for (what, most) in &world.maxima {
            let found = self.maxima.entry(what).or_default();
            *found = (*found).max((*most, seed));
        }
        self.failures.extend(failure);
    }

    fn count(&self, what: &str) -> u64 {
        self.counts.iter().filter(|((name, _), _)| *name == what).map(|(_, count)| count).sum()
    }

    fn print(&self, spent: f64) {
        for ((what, which), count) in &self.counts {
            println!("{count:>10}  {what} {which}");
        }
        for (what, (most, seed)) in &self.maxima {
            println!("{most:>10}  at most: {what} (seed {seed})");
        }
        #[expect(clippy::cast_precision_loss, reason = "the rate is only printed")]
        let rate = self.steps as f64 / spent.max(0.001);
        figure(
            "simulation",
            &format!(
                "{} steps over {} seeds ({} s of virtual time) in {spent:.0} s, {rate:.0} steps/s: {} elections, {} \
             handovers, {} faults, {} late effects, {} violations",
                self.steps,
                self.seeds,
                self.virtual_s,
                self.count("elections"),
                self.count("handovers"),
                self.count("faults"),
                self.count("late effects"),
                self.failures.len()
            ),
        );
    }

    /// Asserts that the histories covered enough events, since an idle world proves nothing.
    fn assert_coverage(&self) {
        for (what, min_per_seed) in [
            ("elections", 10),
            ("handovers", 5),
            ("faults", 50),
            ("late effects", 50),
            ("calm periods checked", 1),
            ("pauses", 1),
            ("locks of dead processes", 1),
            ("keys refilled", 1),
            ("nodes lost", 1),
            ("quarantines seen", 5),
            ("asked the rest again", 1),
            ("replaced under a request", 5),
            ("held up by others", 5),
        ] {
            let count = self.count(what);
            assert!(count >= min_per_seed * self.seeds, "only {count} {what} in {} seeds", self.seeds);
        }
        assert!(self.count("raised the token") > 0, "no token was raised");
    }
}

/// Prints the timeline of one history. `LINES` limits its length.
fn replay(seed: u64, mutant: Option<Mutant>, faults: u64) -> Option<Failure> {
    let (world, failure) = history(seed, mutant, Trace::on(), faults, steps());
    let lines = numeric_setting("LINES").unwrap_or(LINES);
    println!("seed {seed}, profile: {:?}", world.profile);
    println!("enabled faults: {}", names(world.profile.faults).join(", "));
    for line in world.trace.last(lines) {
        println!("{line}");
    }
    println!("seed {seed}: digest {:016x} after {} steps", world.digest, world.steps);
    failure
}

/// The search for a mutant tries at most `MUTANT_SEEDS` seeds, and stops after `MUTANT_FAILURES` failures.
const MUTANT_SEEDS: u64 = 12_000;
const MUTANT_FAILURES: usize = 1;

#[test]
#[cfg_attr(not(redleader_mutants), ignore = "needs mutants")]
fn mutants_are_found() {
    let bugs: Vec<Mutant> = Mutant::ALL.iter().copied().filter(|mutant| !Mutant::LIMITS.contains(mutant)).collect();
    report_mutants("mutant", &bugs);
}

#[test]
fn histories_on_a_lease_satisfy_all_invariants() {
    let (mut steps, mut leaderships, mut failures) = (0, 0, Vec::new());
    let mut count = 0;
    for (world, failure) in selected_seeds(seeds()).inspect(|_| count += 1).map(|seed| lease::history(seed, None)) {
        (steps, leaderships) = (steps + world.steps, leaderships + world.leaderships);
        failures.extend(failure);
    }
    let text = format!("{steps} steps over {count} seeds: {leaderships} elections");
    figure("simulation of a Lease", &format!("{text}, {} violations", failures.len()));
    assert!(failures.is_empty(), "{:#?}", &failures[..failures.len().min(MAX_FAILURES)]);
}

#[test]
fn histories_with_failing_apps_elect_a_working_replica_and_honour_each_validity() {
    let results: Vec<_> = selected_seeds(seeds() / 4).map(app::history).collect();
    let failures: Vec<_> = results.iter().filter_map(|result| result.as_ref().err()).take(MAX_FAILURES).collect();
    assert!(failures.is_empty(), "{failures:#?}");
    let longest = results.iter().flatten().max().unwrap();
    let text = format!("{} seeds, 0 violations; the longest wait was {longest} % of its bound", results.len());
    figure("simulation of failing apps", &text);
}

/// Each documented assumption is necessary: violating it produces two leaders.
#[test]
fn each_violated_assumption_produces_two_leaders() {
    if setting("SEED").is_none() {
        report_mutants("violated assumption", &Mutant::LIMITS);
    }
}

/// Activates each mutant in turn and prints a table of the violations. Panics if a mutant survives.
fn report_mutants(what: &str, mutants: &[Mutant]) {
    // Mutants are expected to panic, and those messages would break up the table.
    std::panic::set_hook(Box::new(|_| {}));
    let only = setting("PLANT");
    let mut missed = Vec::new();
    println!("| {what} | component | invariant | found after steps | shortest failing history, seed | failure |");
    println!("|---|---|---|---|---|---|");

    for mutant in
        mutants.iter().copied().filter(|mutant| only.as_ref().is_none_or(|only| *only == format!("{mutant:?}")))
    {
        let is_core = activate_in_core(mutant);
        assert!(
            is_core
                || matches!(mutant.component(), Component::Script | Component::World)
                || mutant == Mutant::RecordWithoutUid,
            "this core has no mutants: make mutants"
        );
        let (text, component) = (mutant.text(), format!("{:?}", mutant.component()).to_lowercase());

        // Some mutants show only in a simulation of their own.
        if mutant == Mutant::SplitSleeps
            && let Some(slow) = find_slow_election()
        {
            println!("| {text} | {component} | I3 | at once | contention | {slow} |");
            continue;
        }

        if mutant.component() == Component::Lease {
            match (1..=MUTANT_SEEDS).find_map(|seed| lease::failure(seed, mutant)) {
                Some(message) => {
                    println!("| {text} | {component} | {} | at once | a Lease | {message} |", invariant(&message))
                }
                None => missed.push(text),
            }
            continue;
        }

        if mutant.component() == Component::App {
            match (1..=MUTANT_SEEDS).find_map(|seed| app::history(seed).err()) {
                Some(message) => {
                    println!("| {text} | {component} | {} | at once | failing apps | {message} |", invariant(&message))
                }
                None => missed.push(text),
            }
            continue;
        }

        if mutant.component() == Component::Gap {
            match failure_modes::first_failure() {
                Some(message) => println!("| {text} | {component} | I3 | at once | failure modes | {message} |"),
                None => missed.push(text),
            }
            continue;
        }

        if Mutant::OF_REPLICATION.contains(&mutant) {
            match (1..=MUTANT_SEEDS).find_map(|seed| replication::failure(seed, Some(mutant))) {
                Some(message) => {
                    println!("| {text} | {component} | {} | at once | replication | {message} |", invariant(&message))
                }
                None => missed.push(text),
            }
            continue;
        }

        if Mutant::OF_MOVING_ADDRESS.contains(&mutant) {
            // Only an overlap shows that safety depends on the rule.
            match (1..=MUTANT_SEEDS).filter_map(moving_address::failure).find(|message| invariant(message) == "I1") {
                Some(message) => println!("| {text} | {component} | I1 | at once | moving address | {message} |"),
                None => missed.push(text),
            }
            continue;
        }

        // All others must fail a random history. The shortest failure is the easiest to read.
        let range = Range { first: 1, seeds: MUTANT_SEEDS, seconds: None, failures: MUTANT_FAILURES };
        let totals = histories(range, Some(mutant));
        match totals.failures.iter().min_by_key(|failure| failure.step) {
            Some(failure) => {
                let (Failure { seed, step, text: message }, _) = shrink(failure, Some(mutant));
                let first = totals.steps / totals.failures.len() as u64;
                let violated = invariant(&message);
                let message: String = message.chars().take(110).collect();
                println!("| {text} | {component} | {violated} | {first} | {step} steps, seed {seed} | {message} |");
            }
            None => {
                println!("| {text} | {component} | | not in {} | | |", totals.steps);
                missed.push(text);
            }
        }
    }

    let _ = std::panic::take_hook();
    assert!(missed.is_empty(), "surviving mutants: {missed:?}");
}

/// Shrinks a failure by disabling one kind of fault at a time, as long as the seed still fails no later than before.
fn shrink(failure: &Failure, mutant: Option<Mutant>) -> (Failure, u64) {
    let mut best = (failure.clone(), u64::MAX);
    for kind in 0..KINDS {
        let fewer = best.1 & !(1 << kind);
        let (_, found) = history(failure.seed, mutant, Trace::default(), fewer, best.0.step + 1);
        if let Some(found) = found.filter(|found| found.step <= best.0.step) {
            best = (found, fewer);
        }
    }
    best
}

/// Classifies a failure by its text. Returns the label for, in this order: a key that returns after its release,
/// incomplete cleanup, liveness, token order, or mutual exclusion.
fn invariant(text: &str) -> &'static str {
    let has = |words: &[&str]| words.iter().any(|word| text.contains(word));
    if has(&["again after its release"]) {
        "I4"
    } else if has(&["has left", "may be dead", "cleans up nothing", "nobody takes it away", "right after its release"])
    {
        "I5"
    } else if has(&["no leader", "lost its leadership", "does not hold the lock"]) {
        "I3"
    } else if has(&["after token", "from one clock alone"])
        || text.contains("answers Granted") && text.contains("token")
    {
        "I2"
    } else {
        "I1"
    }
}

/// Random histories with faults violate no invariant, such as mutual exclusion and token order (rules 10 and 18).
#[test]
fn histories_satisfy_all_invariants() {
    // A given seed replays one history, as the failure message below suggests.
    if let Some(seed) = numeric_setting("SEED") {
        let mutant = setting("PLANT").map(|name| {
            let found = Mutant::ALL.iter().copied().find(|mutant| format!("{mutant:?}") == name);
            found.unwrap_or_else(|| panic!("there is no mutant {name}"))
        });
        mutant.map(activate_in_core);
        let failure = replay(seed, mutant, numeric_setting("FAULTS").unwrap_or(u64::MAX));
        assert!(failure.is_none(), "{failure:?}");
        return;
    }

    let range = Range {
        first: numeric_setting("FIRST").unwrap_or(1),
        seeds: numeric_setting("SEEDS").unwrap_or_else(seeds),
        seconds: numeric_setting("SECONDS"),
        failures: MAX_FAILURES,
    };
    let began = started();
    let totals = histories(range, None);
    totals.print(began.elapsed().as_secs_f64());

    // The earliest failure has the shortest trace, and shrinking it removes further faults.
    let earliest = totals.failures.iter().min_by_key(|failure| failure.step).cloned();
    if let Some(failure) = earliest {
        for failure in &totals.failures {
            println!("SEED={}: at step {}: {}", failure.seed, failure.step, failure.text);
        }
        let (shortest, faults) = shrink(&failure, None);
        println!("the shortest history that still fails: {} steps", shortest.step);
        replay(shortest.seed, None, faults);
        let seed = failure.seed;
        panic!(
            "replay with: SEED={seed} FAULTS={faults} LINES=1000 cargo test -p redleader-core --profile sim --test sim histories -- --nocapture"
        );
    }

    // A run without failures proves something only if it has reached the rare cases.
    totals.assert_coverage();
}

#[test]
fn histories_with_promotions_and_restores_have_no_overlap_and_no_needless_step_down() {
    let results: Vec<_> = selected_seeds(seeds()).map(|seed| replication::failure(seed, None)).collect();
    let failures: Vec<_> = results.iter().flatten().take(MAX_FAILURES).collect();
    assert!(failures.is_empty(), "{failures:#?}");
    figure(
        "simulation",
        &format!("{} worlds with demoted, promoted and restored servers: 0 violations", results.len()),
    );
}

#[test]
fn histories_with_a_moving_address_have_no_overlap_and_no_needless_step_down() {
    let results: Vec<_> = selected_seeds(seeds()).map(moving_address::failure).collect();
    let failures: Vec<_> = results.iter().flatten().take(MAX_FAILURES).collect();
    assert!(failures.is_empty(), "{failures:#?}");
    figure("simulation", &format!("{} worlds in which a single node's address moves: 0 violations", results.len()));
}

#[test]
fn the_same_seed_produces_the_same_history() {
    for seed in 1..20 {
        let (one, _) = history(seed, None, Trace::default(), u64::MAX, steps());
        let (other, _) = history(seed, None, Trace::on(), u64::MAX, steps());
        assert_eq!((one.digest, one.steps, one.now), (other.digest, other.steps, other.now), "seed {seed}");
    }
}

/// Runs this executable as `make sim SECONDS=1` does. So few seeds may miss the required coverage, so only the end of
/// the run is checked.
#[test]
fn a_run_with_a_duration_ends() {
    /// The limit for a run of one second, on a host that gives the simulator only its idle time.
    const LIMIT: Duration = Duration::from_secs(300);
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["histories", "--test-threads=16"]).env_clear().env("SECONDS", "1");
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let stdout = child.stdout.take().unwrap();
    let (sender, ended) = mpsc::channel();
    std::thread::spawn(move || sender.send(std::io::read_to_string(stdout)));
    let output = ended.recv_timeout(LIMIT);
    child.kill().unwrap();
    child.wait().unwrap();
    let output = output.expect("the run has ended").unwrap();
    assert!(output.contains("histories_of_each_row_stay_within_the_documented_gap ... ok"), "{output}");
}
