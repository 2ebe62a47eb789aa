//! The histories that are enumerated for each setup. Each begins with a leader that serves, and ends with a recovery.

use std::collections::BTreeSet;
use std::time::Duration;

use super::checker::{Property, Verdict, Violation, ensure};
use super::fault::Fault;
use super::limit::Limit;
use super::replica::STOP_TIMES;
use super::setup::{Check, SHORT_GRACE, Setup};
use super::world::World;
use crate::program::config::Config;

/// The duration of a lasting fault. It exceeds the kubelet's part and the wait of a leader that is not suspect.
const FAULT_LASTS: Duration = Duration::from_secs(100);
/// The duration of a fault that follows the traffic, which just outlasts an unreachable leader's wait.
const FLAP_LASTS: Duration = Duration::from_secs(22);
const HOUR: Duration = Duration::from_hours(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scenario {
    /// The leader has the fault.
    InLeader(Fault),
    /// A standby has the fault, and then the leader's sidecar dies. There is a third replica.
    InSuccessor(Fault),
    /// All pods have the fault, and then the leader's sidecar dies.
    InAll(Fault),
    /// The leader's pod is deleted, and its app needs this long to stop.
    Deletion(Duration),
    /// For an hour, each pod has the fault whenever it gets traffic.
    FollowsTraffic(Fault),
    /// For an hour, no pod is Ready, with a short app grace.
    NeverReady,
}

impl Scenario {
    /// Returns the scenarios of a setup.
    pub(super) fn all(setup: Setup) -> Vec<Self> {
        let mut all = Vec::from_iter(STOP_TIMES.map(Self::Deletion));
        if setup.check == Check::File {
            // Until the app stops, this check has the same results as that of a dependency.
            return all;
        }

        for fault in Fault::ALL {
            all.extend([Self::InLeader(fault), Self::InSuccessor(fault), Self::InAll(fault)]);
        }

        // Only the selector causes the handovers that these count.
        if setup.has_selector && setup.has_probes {
            all.extend([Self::FollowsTraffic(Fault::MeshUnready), Self::NeverReady]);
        }
        all
    }

    /// Returns the variant of a setup that this scenario needs.
    pub(super) const fn adapt(self, setup: Setup) -> Setup {
        match self {
            Self::InSuccessor(_) => Setup { replicas: 3, has_priorities: true, ..setup },
            Self::NeverReady => Setup { app_grace: SHORT_GRACE, ..setup },
            Self::InLeader(_) | Self::InAll(_) | Self::Deletion(_) | Self::FollowsTraffic(_) => setup,
        }
    }

    pub(super) fn play(self, world: &mut World<'_>) -> Verdict {
        let leader = warm_up(world)?;
        let count = world.replicas.len();
        match self {
            Self::InLeader(fault) => {
                world.run(world.setup.usable_grace())?;
                world.set_fault(leader, fault, true);
                world.run(FAULT_LASTS)?;
            }
            Self::InSuccessor(fault) => {
                world.set_fault(usize::from(leader == 0), fault, true);
                kill_after_a_while(world, leader)?;
            }
            Self::InAll(fault) => {
                (0..count).for_each(|at| world.set_fault(at, fault, true));
                kill_after_a_while(world, leader)?;
            }
            Self::Deletion(stop_time) => {
                world.delete(leader, stop_time);
                world.run(FAULT_LASTS)?;
            }
            Self::FollowsTraffic(fault) => {
                world.follow_traffic(fault, FLAP_LASTS);
                world.run(HOUR)?;
            }
            Self::NeverReady => {
                (0..count).for_each(|at| world.set_fault(at, Fault::GateClosed, true));
                world.run(HOUR)?;
            }
        }
        recover(world)
    }
}

/// Runs until a leader has served for a while, and returns it.
pub(super) fn warm_up(world: &mut World<'_>) -> Result<usize, Violation> {
    world.run_until(FAULT_LASTS, World::is_served)?;
    world.run(Duration::from_secs(12))?;
    ensure(world.is_served(), Property::Serves, || "the first leader does not serve".to_owned())?;
    Ok(world.leader().unwrap())
}

fn kill_after_a_while(world: &mut World<'_>, leader: usize) -> Verdict {
    world.run(Duration::from_secs(10))?;
    world.set_fault(leader, Fault::SidecarDies, true);
    world.run(FAULT_LASTS)
}

/// Ends all faults, waits for longer than any timer that they may have left running, and makes the leader resign.
pub(super) fn recover(world: &mut World<'_>) -> Verdict {
    world.heal();
    world.run(world.setup.usable_grace())?;
    world.run_until(HOUR, |world| world.checker.is_quiet(world.now))?;
    ensure(world.is_served(), Property::Serves, || "the Service has not recovered".to_owned())?;

    world.resign()?;
    world.run_until(FAULT_LASTS, World::is_served).map(drop)
}

/// The result of one history.
pub(super) struct Outcome {
    pub(super) verdict: Verdict,
    pub(super) limits: BTreeSet<Limit>,
    pub(super) timeline: Vec<String>,
}

impl Outcome {
    pub(super) fn of(setup: Setup, config: &Config, seed: u64, play: impl FnOnce(&mut World<'_>) -> Verdict) -> Self {
        let mut world = World::new(setup, config, seed);
        let verdict = play(&mut world);
        Self { verdict, limits: world.checker.limits, timeline: world.timeline }
    }

    /// Returns the timeline, and the violation at its end.
    pub(super) fn text(&self) -> String {
        let end = match &self.verdict {
            Ok(()) => format!("passed, with the limits {:?}", self.limits),
            Err(Violation { property, text }) => format!("violation of {property:?}: {text}"),
        };
        format!("{}\n{end}", self.timeline.join("\n"))
    }
}
