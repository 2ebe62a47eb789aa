//! The properties to check, the search, and the tests that run it.

use stateright::{Checker, Model, Property};

use crate::world::{Bounds, Case, Step, World};
use test_model::figures::{figure, setting};
use test_model::mutant::Mutant;

/// Returns the start time of a search, which is only used in the printed figures.
#[expect(clippy::disallowed_methods, reason = "measures real run time, outside the model")]
fn started() -> std::time::Instant {
    std::time::Instant::now()
}

const SAFETY: &str =
    "at most one leader, tokens strictly increase, no leadership after its deadline or during another's promise";

const HAS_LEADER: &str = "a candidate leads";
const LEADS_AFTER_DATA_LOSS: &str = "a node has lost its data and a candidate leads";
const SECOND_ELECTION: &str = "there has been a second leadership";
const WITHDRAWAL: &str = "a withdrawal has ended a promise that a step-down was waiting for";

impl Model for Case {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        vec![self.initial_state()]
    }

    fn actions(&self, world: &World, steps: &mut Vec<Step>) {
        self.steps(world, steps);
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        Some(self.apply_step(world, step))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(SAFETY, |_, world: &World| world.violation.is_none()),
            // These properties ensure that the search reaches the interesting states.
            Property::sometimes(HAS_LEADER, |_, world: &World| world.wins > 0),
            Property::sometimes(LEADS_AFTER_DATA_LOSS, |case: &Case, world: &World| {
                world.restarts > 0 && (0..2).any(|slot| case.is_leading(world, slot))
            }),
            Property::sometimes(SECOND_ELECTION, |_, world: &World| world.wins > 1),
            Property::sometimes(WITHDRAWAL, |_, world: &World| world.has_withdrawn),
        ]
    }
}

/// The result of a search: the number of distinct states, any counterexample, and the properties that were reached.
struct SearchResult {
    states: usize,
    violation: Option<(&'static str, Vec<Step>)>,
    reached: Vec<&'static str>,
}

/// Explores every state within the bounds, or stops at the first violation.
fn search(name: &str, bounds: Bounds, mutant: Option<Mutant>) -> SearchResult {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let began = started();
    // The checker stores 64-bit fingerprints instead of the states.
    let checker = Case::new(bounds, mutant).checker().threads(threads).spawn_dfs().join();
    let states = checker.unique_state_count();
    let mut discoveries = checker.discoveries();
    let violation = discoveries.remove(SAFETY).map(|path| {
        let what = path.last_state().violation.expect("a counterexample ends in a violation");
        (what, path.into_actions())
    });
    let end = if violation.is_some() { "stopped at a violation" } else { "complete within these bounds" };
    figure(
        "model",
        &format!(
            "{name}: {states} distinct states, {} transitions, depth {}, in {:.0} s; {end}: 3 nodes, 2 candidates, {} ms, {} \
         arbitrarily delayed messages, {} empty restarts, {} resignations, {} promises",
            checker.state_count() - 1,
            checker.max_depth(),
            began.elapsed().as_secs_f64(),
            bounds.horizon / 1000,
            bounds.held,
            bounds.restarts,
            bounds.resigns,
            bounds.promises
        ),
    );
    SearchResult { states, violation, reached: discoveries.into_keys().collect() }
}

/// A search in which the first candidate can lead twice, so that its withdrawal can reach a later leadership.
const WITHDRAWALS: Bounds = Bounds { horizon: 400_000, held: 0, restarts: 0, resigns: 3, promises: 2 };

/// Returns four cases: the first elections, with more delayed messages; a long leadership, with extends and expiries;
/// a leader that resigns; and an app that withdraws its promise.
fn cases() -> [(&'static str, Bounds); 4] {
    let bounds = |horizon: u64, held, restarts, resigns| Bounds {
        horizon: horizon * 1000,
        held,
        restarts,
        resigns,
        promises: 0,
    };
    let is_short = setting("SOAK").as_deref() == Some("short");
    let scale = if is_short { Some("ci".to_owned()) } else { setting("SCALE") };
    let [first_elections, long_leadership, resigns] = match scale.as_deref() {
        None => [bounds(150, 1, 1, 0), bounds(1_300, 0, 1, 0), bounds(300, 1, 0, 1)],
        Some("ci") => [bounds(250, 2, 1, 0), bounds(2_000, 1, 1, 0), bounds(300, 1, 1, 1)],
        Some("soak") => [bounds(400, 2, 1, 0), bounds(5_000, 1, 1, 0), bounds(450, 1, 1, 1)],
        Some(other) => panic!("SCALE must be ci or soak, not {other}"),
    };
    [
        ("first elections", first_elections),
        ("a long leadership", long_leadership),
        ("a leader resigns", resigns),
        ("an app withdraws its promise", WITHDRAWALS),
    ]
}

#[test]
fn the_smallest_cluster_satisfies_all_invariants() {
    let mut states = 0;
    for (name, bounds) in cases() {
        let found = search(name, bounds, None);
        assert_eq!(found.violation, None, "{name}");
        let mut wanted = vec![HAS_LEADER];
        wanted.extend((bounds.restarts > 0).then_some(LEADS_AFTER_DATA_LOSS));
        wanted.extend((bounds.resigns > 0).then_some(SECOND_ELECTION));
        wanted.extend((bounds.promises > 0).then_some(WITHDRAWAL));
        for what in wanted {
            assert!(found.reached.contains(&what), "{name}: there is no state in which {what}");
        }
        states += found.states;
    }
    if setting("SCALE").is_some() {
        figure("model", &format!("{states} distinct states in total, 0 violations"));
        assert!(states >= 5_000_000, "only {states} states");
    }
}

#[test]
fn without_quarantine_the_search_finds_two_leaders() {
    let bounds = Bounds { horizon: 250_000, held: 1, restarts: 1, resigns: 0, promises: 0 };
    let (what, steps) = search("without quarantine", bounds, Some(Mutant::NoQuarantine))
        .violation
        .expect("the mutant causes a violation");
    println!("{what} after these steps: {steps:?}");
    assert_eq!(what, "two leaders");
}
