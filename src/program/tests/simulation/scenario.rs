//! The histories that are enumerated for each setup. Each begins with a leader that serves, and ends with a recovery.

use std::collections::BTreeSet;
use std::time::Duration;

use super::bounds::SERVES_BEFORE_ROLLOUT;
use super::fault::Fault;
use super::finishing::{Finishing, Occasion};
use super::limit::Limit;
use super::replica::Shutdown;
use super::setup::{Check, SHORT_GRACE, SLOW_START, Setup};
use super::verdict::{Property, Verdict, Violation, ensure};
use super::world::World;
use crate::program::config::Config;

/// The duration of a lasting fault. It exceeds the kubelet's part and the wait of a leader that is not suspect.
const FAULT_LASTS: Duration = Duration::from_secs(100);
/// The duration of a fault that follows the traffic, which just outlasts an unreachable leader's wait.
const FLAP_LASTS: Duration = Duration::from_secs(22);
/// The duration of a fault that is over before any wait.
const BLIP_LASTS: Duration = Duration::from_secs(1);
/// The times for which a killed container stays stopped. No status shows the first, and the second ends no leadership.
pub(super) const RESTARTS_AFTER: [Duration; 2] = [Duration::ZERO, Duration::from_secs(2)];
const HOUR: Duration = Duration::from_hours(1);
/// The longest time for which a revision that does not serve can keep the lock: the tenfold wait of a suspect.
const LONGEST_TURN: Duration = Duration::from_mins(12);
/// The leaderships that can serve after the last fault of a rollout: the one that it left, the old and the new one.
const MAX_TURNS_IN_ROLLOUT: usize = 3;

/// The faults that keep a pod from showing its role.
const API_FAULTS: [Fault; 4] = [Fault::PatchesRejected, Fault::PatchesTimeOut, Fault::PodLosesApi, Fault::ApiOutage];
/// The faults that a whole revision can have: its app crashes or fails, or its pods never become Ready.
pub(super) const DEFECTS: [Option<Fault>; 4] =
    [None, Some(Fault::AppCrashes), Some(Fault::AppUnready), Some(Fault::GateClosed)];

/// The event that ends a leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    Resign,
    SidecarDies,
    /// The pod is deleted, and its app has closed its port.
    Deletion,
}

/// The fault during a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Disturbance {
    Nothing,
    InOldLeader(Fault),
    InNewPod(Fault),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scenario {
    /// The leader has the fault.
    InLeader(Fault),
    /// A standby has the fault, and then the leader's sidecar dies. There is a third replica.
    InSuccessor(Fault),
    /// All pods have the fault, and then the leader's sidecar dies.
    InAll(Fault),
    /// The same, after a `resign`, so that the successor has led before.
    InAllAfterResign(Fault),
    /// The leader's app, which starts slowly, is killed. Its container restarts after `stopped_for`.
    Restart {
        is_new_leader: bool,
        stopped_for: Duration,
    },
    /// The leader has each fault three times, and only briefly.
    Blips,
    /// The leader's kubelet stops, and then its leadership ends.
    StalledKubelet(Ending),
    /// The leader's pod is deleted, with an app grace that is shorter than its termination.
    Deletion(Shutdown),
    StandbyDeletion,
    /// Two pods of a new revision replace the standbys. The revision has the defect for good.
    Rollout {
        defect: Option<Fault>,
        disturbance: Disturbance,
    },
    /// A planned handover waits for a task.
    Finishing(Finishing),
    /// For an hour, each pod has the fault whenever it gets traffic.
    FollowsTraffic(Fault),
    /// For an hour, no pod is Ready, with a short app grace.
    NeverReady,
}

impl Scenario {
    /// Returns the scenarios of a setup.
    pub(super) fn all(setup: Setup) -> Vec<Self> {
        let mut all = Vec::from_iter(Shutdown::ALL.map(Self::Deletion));
        if setup.check == Check::File {
            // Until the app stops, this check has the same results as that of a dependency.
            return all;
        }

        for fault in Fault::ALL {
            all.extend([Self::InLeader(fault), Self::InSuccessor(fault), Self::InAll(fault)]);
        }

        for is_new_leader in [true, false] {
            all.extend(RESTARTS_AFTER.map(|stopped_for| Self::Restart { is_new_leader, stopped_for }));
        }

        all.extend(API_FAULTS.map(Self::InAllAfterResign));
        all.extend([Self::Blips, Self::StandbyDeletion]);
        all.extend([Ending::Resign, Ending::SidecarDies, Ending::Deletion].map(Self::StalledKubelet));

        // The chart sets the selector exactly if the sidecar reads its pod.
        if setup.allows_revision() && setup.has_selector == setup.reads_status() {
            all.extend(Self::rollouts(setup));
        }

        all.extend(Finishing::all(setup).into_iter().map(Self::Finishing));

        // Only the selector causes the handovers that these count.
        if setup.has_selector && setup.has_probes {
            all.extend([Self::FollowsTraffic(Fault::MeshUnready), Self::NeverReady]);
        }
        all
    }

    fn rollouts(setup: Setup) -> Vec<Self> {
        let mut all = Vec::new();
        for defect in DEFECTS {
            // No rule protects from a defect that nothing shows. The seeds have those.
            let is_hidden = defect == Some(Fault::AppUnready) && !setup.has_probes && setup.check != Check::App
                || defect == Some(Fault::GateClosed) && !setup.has_selector;
            if is_hidden {
                continue;
            }

            let mut disturbances = vec![Disturbance::Nothing];
            disturbances.extend(Fault::ALL.map(Disturbance::InOldLeader));
            // A pod whose app fails anyway gets no lock from a rollout, whatever else it has.
            if matches!(defect, None | Some(Fault::GateClosed)) {
                let faults = Fault::ALL.into_iter().filter(|fault| Some(*fault) != defect);
                disturbances.extend(faults.map(Disturbance::InNewPod));
            }
            all.extend(disturbances.into_iter().map(|disturbance| Self::Rollout { defect, disturbance }));
        }
        all
    }

    /// Returns the variant of a setup that this scenario needs.
    pub(super) const fn adapt(self, setup: Setup) -> Setup {
        match self {
            Self::InSuccessor(_) => Setup { replicas: 3, has_priorities: true, ..setup },
            Self::NeverReady | Self::Deletion(_) => Setup { app_grace: SHORT_GRACE, ..setup },
            Self::Restart { .. } => Setup { app_start: SLOW_START, ..setup },
            Self::Rollout { .. } | Self::Finishing(Finishing { occasion: Occasion::Rollout, .. }) => {
                Setup { replicas: 3, adds_revision: true, ..setup }
            }
            Self::InLeader(_)
            | Self::InAll(_)
            | Self::InAllAfterResign(_)
            | Self::Blips
            | Self::StandbyDeletion
            | Self::StalledKubelet(_)
            | Self::Finishing(_)
            | Self::FollowsTraffic(_) => setup,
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
            Self::InAllAfterResign(fault) => {
                world.resign()?;
                return Self::InAll(fault).play(world);
            }
            Self::Restart { is_new_leader, stopped_for } => {
                if !is_new_leader {
                    world.run(world.setup.usable_grace())?;
                }
                world.restart_app(leader, stopped_for)?;
                world.run(FAULT_LASTS)?;
            }
            Self::Blips => blips(world)?,
            Self::StalledKubelet(ending) => {
                world.set_fault(leader, Fault::KubeletStops, true);
                match ending {
                    Ending::Resign => world.resign()?,
                    Ending::SidecarDies => world.set_fault(leader, Fault::SidecarDies, true),
                    Ending::Deletion => {
                        world.delete(leader, Shutdown::Graceful);
                        world.set_fault(leader, Fault::AppClosesPort, true);
                    }
                }
                world.run(FAULT_LASTS)?;
            }
            Self::StandbyDeletion => {
                world.delete(usize::from(leader == 0), Shutdown::Graceful);
                world.run(FAULT_LASTS)?;
            }
            Self::Deletion(shutdown) => {
                world.delete(leader, shutdown);
                world.run(FAULT_LASTS)?;
            }
            Self::Rollout { defect, disturbance } => return rollout(world, leader, defect, disturbance),
            Self::Finishing(finishing) => {
                finishing.play(world, leader)?;
                world.run(FAULT_LASTS)?;
                // The revisions of an unfinished rollout would take turns at the last `resign`.
                if finishing.occasion == Occasion::Rollout {
                    return Ok(());
                }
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

fn blips(world: &mut World<'_>) -> Verdict {
    for fault in Fault::ALL.into_iter().filter(|fault| *fault != Fault::SidecarDies) {
        for _ in 0..3 {
            let Some(leader) = world.leader() else { return Ok(()) };
            world.set_fault(leader, fault, true);
            world.run(BLIP_LASTS)?;
            world.set_fault(leader, fault, false);
            world.run(4 * BLIP_LASTS)?;
        }
    }
    Ok(())
}

/// Plays a rollout, and checks that the lock comes to rest. The checker has the bounds of each step.
fn rollout(world: &mut World<'_>, leader: usize, defect: Option<Fault>, disturbance: Disturbance) -> Verdict {
    world.roll_out(defect);
    let disturbed = match disturbance {
        Disturbance::Nothing => None,
        Disturbance::InOldLeader(fault) => Some((leader, fault)),
        Disturbance::InNewPod(fault) => Some((usize::from(leader == 0), fault)),
    };

    if let Some((at, fault)) = disturbed {
        world.run(Duration::from_secs(10))?;
        world.set_fault(at, fault, true);
        world.run(FAULT_LASTS)?;
        world.set_fault(at, fault, false);
    }

    // A leadership that has served for this long has outlasted every wait of a rollout.
    let rest = 2 * SERVES_BEFORE_ROLLOUT;
    for _ in 0..MAX_TURNS_IN_ROLLOUT {
        world.run_until(LONGEST_TURN, World::is_served)?;
        if world.run_until(rest, |world| !world.is_served())? == rest {
            return Ok(());
        }
    }

    // A revision whose defect nothing shows can keep the lock without serving.
    let is_excused = !world.is_served() && world.checker.limits.contains(&Limit::Unobserved);
    ensure(is_excused, Property::RollsOut, || "the lock has not come to rest on a revision that serves".to_owned())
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
