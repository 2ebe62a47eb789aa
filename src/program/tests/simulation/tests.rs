//! Runs the histories.
//!
//! `SEED` replays one seeded history and prints its timeline. `SECONDS` plays seeds for that long, from `FIRST` on.
//! `JOBS` is the number of threads.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use super::checker::Checker;
use super::fault::Fault;
use super::limit::Limit;
use super::random;
use super::replica::Shutdown;
use super::scenario::{Outcome, Scenario, recover, warm_up};
use super::setup::{Backend, Check, Mode, Services, Setup};
use super::trace::TICK;
use super::verdict::{Property, Verdict, ensure};
use super::world::World;
use crate::clock;
use redleader_core::mutant::Bug;
use redleader_core::request::LOWEST_PRIORITY_FOR;
use test_model::figures::{figure, numeric_setting};

/// The number of seeds that a plain `cargo test` plays.
const SAMPLE: u64 = 60;

const CHECKED: Setup = Setup { check: Check::Dependency, ..Setup::USUAL };
const CHECKED_ON_LEASE: Setup = Setup { backend: Backend::Lease, ..CHECKED };

/// A history that violates a property if one rule of the handovers is missing.
struct Regression {
    setup: Setup,
    scenario: Scenario,
    /// The first property that the history violates.
    property: Property,
    /// The mutant that undoes the fix.
    mutant: Bug,
}

const REGRESSIONS: [Regression; 9] = [
    Regression {
        setup: CHECKED,
        scenario: Scenario::InLeader(Fault::SecondCrashes),
        property: Property::Serves,
        mutant: Bug::MissingAppPausesDespiteCheck,
    },
    Regression {
        setup: CHECKED_ON_LEASE,
        scenario: Scenario::InLeader(Fault::AppUnready),
        property: Property::Serves,
        mutant: Bug::ProbePausesOnLease,
    },
    Regression {
        setup: Setup { check: Check::App, ..Setup::USUAL },
        scenario: Scenario::Deletion(Shutdown::Graceful),
        property: Property::DrainKeepsLock,
        mutant: Bug::CheckEndsDrain,
    },
    Regression {
        setup: Setup::USUAL,
        scenario: Scenario::FollowsTraffic(Fault::MeshUnready),
        property: Property::LockStays,
        mutant: Bug::SuspicionEndsInService,
    },
    Regression {
        setup: Setup { mode: Mode::Readiness, ..Setup::USUAL },
        scenario: Scenario::NeverReady,
        property: Property::LockStays,
        mutant: Bug::SuspicionOfShortGrace,
    },
    Regression {
        setup: Setup::USUAL,
        scenario: Scenario::InAll(Fault::PodLosesApi),
        property: Property::Reports,
        mutant: Bug::UnpublishedIsSilent,
    },
    Regression {
        setup: Setup { mode: Mode::Gate, ..Setup::USUAL },
        scenario: Scenario::InAll(Fault::ApiOutage),
        property: Property::Reports,
        mutant: Bug::UnpublishedIsSilent,
    },
    Regression {
        setup: Setup::USUAL,
        scenario: Scenario::Restart { is_new_leader: true, stopped_for: Duration::ZERO },
        property: Property::Serves,
        mutant: Bug::RestartIsFailingProbe,
    },
    Regression {
        setup: Setup { backend: Backend::Lease, ..Setup::USUAL },
        scenario: Scenario::Restart { is_new_leader: false, stopped_for: Duration::from_secs(2) },
        property: Property::Serves,
        mutant: Bug::RestartIsFailingProbe,
    },
];

fn play(setup: Setup, scenario: Scenario) -> Outcome {
    let setup = scenario.adapt(setup);
    Outcome::of(setup, &setup.config(), 0, |world| scenario.play(world))
}

/// The results of many histories.
#[derive(Default)]
struct Totals {
    histories: u64,
    limits: BTreeMap<Limit, u64>,
    /// The name and the violation of each history that has failed.
    failures: Vec<String>,
    shortest_failure: Option<String>,
}

impl Totals {
    fn add(&mut self, name: &str, outcome: &Outcome) {
        self.histories += 1;
        for limit in &outcome.limits {
            *self.limits.entry(*limit).or_default() += 1;
        }

        let Err(violation) = &outcome.verdict else { return };
        self.failures.push(format!("{name}: {violation:?}"));
        let text = format!("{name}\n{}", outcome.text());
        if self.shortest_failure.as_ref().is_none_or(|shortest| text.len() < shortest.len()) {
            self.shortest_failure = Some(text);
        }
    }

    /// Runs `work` on all cores, with each item that the iterator yields.
    fn collect<T>(items: impl Iterator<Item = T> + Send, work: impl Fn(T, &Mutex<Self>) + Sync) -> Self {
        let items = Mutex::new(items);
        let next = || items.lock().unwrap().next();
        let totals = Mutex::default();
        let threads = numeric_setting("JOBS").unwrap_or_else(|| std::thread::available_parallelism().unwrap().get());

        std::thread::scope(|scope| {
            for _ in 0..threads {
                scope.spawn(|| std::iter::from_fn(next).for_each(|item| work(item, &totals)));
            }
        });
        totals.into_inner().unwrap()
    }

    #[track_caller]
    fn assert_passed(&self, what: &str) {
        figure(
            &format!("handover simulation, {what}"),
            &format!("{} histories, with {:?}", self.histories, self.limits),
        );
        if let Some(timeline) = &self.shortest_failure {
            panic!("{} histories failed:\n{}\n\n{timeline}", self.failures.len(), self.failures.join("\n"));
        }
    }
}

#[test]
fn the_histories_that_earlier_releases_failed_pass() {
    let mut totals = Totals::default();
    for Regression { setup, scenario, .. } in REGRESSIONS {
        totals.add(&format!("{scenario:?}"), &play(setup, scenario));
    }
    totals.assert_passed("regressions");
}

#[test]
#[cfg_attr(not(redleader_mutants), ignore = "needs mutants")]
fn mutants_that_undo_their_fixes_are_found() {
    for Regression { setup, scenario, property, mutant } in REGRESSIONS {
        #[cfg(redleader_mutants)]
        redleader_core::mutant::enable([mutant]);

        let violation = play(setup, scenario).verdict.expect_err(&format!("{mutant:?} survives"));
        println!("{mutant:?} in {scenario:?}: {}", violation.text);
        assert_eq!(violation.property, property);
    }
}

/// No mutant reaches this check, because its first early handover already violates `LockStays`.
#[test]
fn the_checker_allows_30_unreachable_handovers_in_an_hour_and_no_more() {
    let hand_over_every = |seconds| {
        let start = clock::now();
        let mut checker = Checker::new(Setup::USUAL, start);
        (0..100).try_for_each(|n| checker.note_unreachable_handover(0, start + Duration::from_secs(seconds) * n))
    };

    hand_over_every(120).unwrap();
    assert_eq!(hand_over_every(119).unwrap_err().property, Property::HandoverRate);
}

/// Makes a leader with this fault resign, and returns the least and the greatest number of endpoints until it has left.
#[track_caller]
fn endpoints_at_resign(setup: Setup, fault: Option<Fault>) -> (usize, usize) {
    let mut counts = Vec::new();
    let outcome = Outcome::of(setup, &setup.config(), 0, |world| {
        let leader = warm_up(world)?;
        if let Some(fault) = fault {
            world.set_fault(leader, fault, true);
        }
        world.run(TICK)?;

        world.request_resign(leader, None);
        for _ in 0..10_000 / TICK.as_millis() {
            world.run(TICK)?;
            counts.push(world.replicas.iter().filter(|replica| replica.pod.object.is_endpoint(setup)).count());
        }
        recover(world)
    });

    assert!(outcome.verdict.is_ok() && counts.last() == Some(&1), "{}", outcome.text());
    (*counts.iter().min().unwrap(), *counts.iter().max().unwrap())
}

#[test]
fn a_gated_leader_stays_ready_only_if_it_can_list_services_that_all_lead_to_the_proxy() {
    assert_eq!(endpoints_at_resign(Setup::GATED, None).0, 1);
    assert_eq!(endpoints_at_resign(Setup { adds_condition: false, ..Setup::GATED }, None), (1, 2));

    assert_eq!(endpoints_at_resign(Setup::GATED, Some(Fault::PodLosesApi)), (0, 1));
    for stay_ready in [None, Some(Services::Bypassing)] {
        assert_eq!(endpoints_at_resign(Setup { stay_ready, ..Setup::GATED }, None), (0, 1));
    }
}

/// The replicas of `play_with_priorities`, by priority.
const HIGH: usize = 0;
const NORMAL: usize = 1;
const LOW: usize = 2;

/// Plays a history in which `HIGH` serves at the start, and each replica has a Kubernetes node of its own.
#[track_caller]
fn play_with_priorities(setup: Setup, history: impl FnOnce(&mut World<'_>) -> Verdict) {
    let setup = Setup { replicas: 3, has_priorities: true, ..setup };
    let outcome = Outcome::of(setup, &setup.config(), 0, |world| {
        for (at, replica) in world.replicas.iter_mut().enumerate() {
            replica.pod.kubernetes_node = at;
        }
        assert_eq!(warm_up(world)?, HIGH);

        history(world)?;
        recover(world)
    });
    assert!(outcome.verdict.is_ok(), "{}", outcome.text());
}

/// Runs until another replica than `former` leads, which must be `expected`.
fn expect_successor(world: &mut World<'_>, former: usize, expected: usize) -> Verdict {
    world.run_until(Duration::from_mins(1), |world| world.leader().is_some_and(|leader| leader != former))?;
    ensure(world.leader() == Some(expected), Property::HealthyWins, || {
        format!("{} should have won", world.replicas[expected].pod.name)
    })
}

#[test]
fn an_unfit_standby_loses_against_one_with_a_lower_priority() {
    for fault in [Fault::LabelRemoved, Fault::GateClosed] {
        play_with_priorities(Setup::USUAL, |world| {
            world.set_fault(NORMAL, fault, true);
            world.delete(HIGH, Shutdown::Graceful);
            expect_successor(world, HIGH, LOW)
        });
    }
}

/// Plays a history in each gated mode, after `NORMAL` has taken over and marked `HIGH`, whose kubelet has stalled.
#[track_caller]
fn play_with_marked_standby(history: impl Fn(&mut World<'_>) -> Verdict) {
    for mode in [Mode::Readiness, Mode::Gate] {
        play_with_priorities(Setup { mode, adds_condition: true, ..Setup::USUAL }, |world| {
            world.set_fault(HIGH, Fault::KubeletStops, true);
            world.resign()?;
            expect_successor(world, HIGH, NORMAL)?;

            // Until then, the resignation alone makes the former leader campaign last.
            world.run(LOWEST_PRIORITY_FOR)?;
            assert!(world.replicas[HIGH].pod.object.status.is_displaced);
            history(world)
        });
    }
}

#[test]
fn a_marked_standby_loses_against_a_healthy_one() {
    play_with_marked_standby(|world| {
        world.delete(NORMAL, Shutdown::Graceful);
        expect_successor(world, NORMAL, LOW)
    });
}

#[test]
fn a_marked_standby_leads_if_it_is_alone() {
    play_with_marked_standby(|world| {
        world.set_fault(NORMAL, Fault::SidecarDies, true);
        world.set_fault(LOW, Fault::SidecarDies, true);
        expect_successor(world, NORMAL, HIGH)
    });
}

#[test]
fn a_marked_standby_regains_its_priority_when_its_kubelet_writes() {
    play_with_marked_standby(|world| {
        world.set_fault(HIGH, Fault::KubeletStops, false);
        world.delete(NORMAL, Shutdown::Graceful);
        expect_successor(world, NORMAL, HIGH)
    });
}

/// Plays all scenarios of these setups.
fn enumerate(setups: Vec<Setup>) -> Totals {
    Totals::collect(setups.into_iter(), |setup, totals| {
        // Parsing the flags takes longer than a history, and few scenarios need other flags.
        let config = setup.config();
        for scenario in Scenario::all(setup) {
            let adapted = scenario.adapt(setup);
            let outcome = if adapted.app_grace == setup.app_grace {
                Outcome::of(adapted, &config, 0, |world| scenario.play(world))
            } else {
                play(setup, scenario)
            };
            totals.lock().unwrap().add(&format!("{scenario:?} in {setup:?}"), &outcome);
        }
    })
}

#[test]
fn the_usual_installs_pass_every_scenario() {
    let gated = Setup { mode: Mode::Readiness, adds_condition: true, ..Setup::USUAL };
    let checked_gate = Setup { mode: Mode::Gate, backend: Backend::Lease, ..CHECKED };
    enumerate(vec![gated, Setup::USUAL, checked_gate]).assert_passed("usual installs");
}

#[test]
#[ignore = "slow"]
fn every_fault_passes_in_every_setup() {
    enumerate(Setup::all()).assert_passed("enumeration");
}

#[test]
fn seeded_histories_pass() {
    if let Some(seed) = numeric_setting("SEED") {
        let outcome = random::history(seed);
        println!("{}", outcome.text());
        return assert!(outcome.verdict.is_ok());
    }

    let first = numeric_setting("FIRST").unwrap_or(1);
    let ends_at = numeric_setting("SECONDS").map(|seconds| clock::now() + Duration::from_secs(seconds));
    let seeds = (first..).take_while(|seed| ends_at.map_or(*seed < first + SAMPLE, |end| clock::now() < end));
    let totals = Totals::collect(seeds, |seed, totals| {
        let outcome = random::history(seed);
        totals.lock().unwrap().add(&format!("SEED={seed}"), &outcome);
    });
    totals.assert_passed("seeds");
}

#[test]
fn a_seed_replays_its_timeline() {
    assert_eq!(random::history(7).timeline, random::history(7).timeline);
    assert_ne!(random::history(7).timeline, random::history(8).timeline);
}

#[test]
fn each_limit_names_a_section_of_the_manual() {
    for limit in Limit::ALL {
        let (page, heading) = limit.section();
        let text = std::fs::read_to_string(test_support::repository().join(page)).unwrap();
        assert!(text.contains(&format!("# {heading}\n")), "{limit:?}: {page} lacks {heading}");
    }
}
