//! The faults of a pod whose app is `worker.py`.

use std::time::Duration;

use rustix::process::Signal;

use test_support::executions::Execution;
use test_support::wait::wall_micros;
use test_support::{LONG, Rng, boot_ms, let_time_pass, wait_until};

use super::app::name_of;
use super::checker::Freeze;
use super::forwarder::Treatment;
use super::world::{Leadership, World};

/// The longest outage. It exceeds the TTL, so that only some outages end the leadership.
const MAX_OUTAGE: Duration = Duration::from_secs(11);
/// The time within which a task ends once it has begun to stop.
const STOP_MICROS: u64 = 1_000_000;
/// The range of the time for which a job goes on after SIGUSR2, with a second for the signal and an exit.
const MIN_JOB: Duration = Duration::from_secs(3);
const MAX_JOB: Duration = Duration::from_secs(9);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    Resign,
    /// SIGTERM for the app, which restarts while its pod still leads.
    StopApp,
    StopSidecar,
    /// SIGTERM for both processes at once.
    StopPod,
    KillApp,
    KillSidecar,
    /// The leader resigns while its app is frozen, and the app continues once the successor works.
    FreezeApp,
    FreezeSidecar,
    LoseQuorum,
    /// The leader resigns, and its tasks do not stop.
    IgnoreCancellation,
    LoseWithdrawal,
    /// The withdrawals of one leadership arrive only while the tasks of the pod's next one stop.
    DelayWithdrawal,
    /// They arrive in time, and again at that moment.
    RepeatWithdrawal,
}

impl Fault {
    pub const ALL: [Self; 13] = [
        Self::Resign,
        Self::StopApp,
        Self::StopSidecar,
        Self::StopPod,
        Self::KillApp,
        Self::KillSidecar,
        Self::FreezeApp,
        Self::FreezeSidecar,
        Self::LoseQuorum,
        Self::IgnoreCancellation,
        Self::LoseWithdrawal,
        Self::DelayWithdrawal,
        Self::RepeatWithdrawal,
    ];

    /// The faults that can also come while a planned handover waits for a job.
    pub const DURING_A_WAIT: [Self; 9] = [
        Self::Resign,
        Self::StopApp,
        Self::StopSidecar,
        Self::StopPod,
        Self::KillApp,
        Self::KillSidecar,
        Self::FreezeApp,
        Self::FreezeSidecar,
        Self::LoseQuorum,
    ];

    pub const fn needs_withdrawals(self) -> bool {
        matches!(self, Self::LoseWithdrawal | Self::DelayWithdrawal | Self::RepeatWithdrawal)
    }

    /// Injects the fault into the leader, heals it, and waits until all work runs again.
    pub fn inject(self, world: &mut World, leader: Leadership, rng: &mut Rng) -> Leadership {
        match self {
            Self::Resign => {
                self.disturb(world, leader, rng);
                return world.wait_for_work_after(leader.token);
            }
            Self::IgnoreCancellation => ignore_cancellation(world, leader),
            Self::LoseWithdrawal => return intercept_withdrawals(world, leader, Treatment::Withhold).leader,
            Self::DelayWithdrawal => return replay_withdrawals(world, leader, Treatment::Withhold),
            Self::RepeatWithdrawal => return replay_withdrawals(world, leader, Treatment::Copy),
            Self::StopApp
            | Self::StopSidecar
            | Self::StopPod
            | Self::KillApp
            | Self::KillSidecar
            | Self::FreezeApp
            | Self::FreezeSidecar
            | Self::LoseQuorum => {
                self.disturb(world, leader, rng);
                if self.ends_app() {
                    let code = world.pods[leader.pod].apps[0].restart();
                    assert!(code == 0 || self == Self::KillApp, "{self:?}: the app has exited with {code}");
                }
            }
        }
        world.wait_for_work()
    }

    /// Like [`Self::inject`], while a planned handover waits for a job. The fault may cost the app its process then.
    pub fn inject_during_wait(self, world: &mut World, leader: Leadership, rng: &mut Rng) -> Leadership {
        let leader = begin_wait(world, leader, rng);
        let began = boot_ms();
        self.disturb(world, leader, rng);

        let elapsed = Duration::from_millis(boot_ms() - began);
        let_time_pass("only a running job can end the process", MAX_JOB.saturating_sub(elapsed));
        let app = &mut world.pods[leader.pod].apps[0];
        if self.ends_app() || app.process.ended().is_some() {
            app.restart();
        }
        world.wait_for_work_after(leader.token)
    }

    const fn ends_app(self) -> bool {
        matches!(self, Self::StopApp | Self::StopPod | Self::KillApp)
    }

    /// Causes a fault of a process or of the nodes, and heals it, apart from an app that has ended.
    fn disturb(self, world: &mut World, leader: Leadership, rng: &mut Rng) {
        let outage = rng.duration(Duration::ZERO, MAX_OUTAGE);
        let pod = &mut world.pods[leader.pod];
        match self {
            Self::Resign => assert_eq!(pod.sidecar.command(&["resign"]).code, 0),
            Self::StopApp => pod.apps[0].process.signal(Signal::TERM),
            Self::StopSidecar => {
                pod.sidecar.term();
                assert_eq!(pod.restart_sidecar(), 0);
            }
            Self::StopPod => {
                pod.sidecar.term();
                pod.apps[0].process.signal(Signal::TERM);
                assert_eq!(pod.restart_sidecar(), 0);
            }
            Self::KillApp => _ = pod.apps[0].process.kill(),
            Self::KillSidecar => {
                pod.sidecar.kill9();
                let_time_pass("the sidecar is down", outage);
                pod.restart_sidecar();
            }
            Self::FreezeApp => freeze_app(world, leader),
            Self::FreezeSidecar => {
                pod.sidecar.stop();
                let_time_pass("the sidecar is frozen", outage);
                pod.sidecar.cont();
            }
            Self::LoseQuorum => lose_quorum(world, outage),
            Self::IgnoreCancellation | Self::LoseWithdrawal | Self::DelayWithdrawal | Self::RepeatWithdrawal => {
                unreachable!("{self:?} is a fault of a task")
            }
        }
    }
}

/// Gives the leader's tasks a long job, and plans a handover. Returns the leadership that waits for the job.
fn begin_wait(world: &World, leader: Leadership, rng: &mut Rng) -> Leadership {
    let pod = &world.pods[leader.pod];
    pod.apps[0].process.signal(Signal::USR2);
    world.begin_handover(leader);
    let_time_pass("the fault comes at any time of the wait", rng.duration(Duration::ZERO, MIN_JOB / 2));

    if pod.sidecar.leader_json()["handoverPlanned"] == true {
        return leader;
    }
    // All tasks had just ended, or a busy host has ended the leadership.
    let_time_pass("the job ends", MAX_JOB);
    begin_wait(world, world.wait_for_work_after(leader.token), rng)
}

fn freeze_app(world: &mut World, leader: Leadership) {
    let pod = &world.pods[leader.pod];
    world.freezes.push(Freeze { pod: pod.sidecar.identity().to_owned(), token: leader.token, at: wall_micros() });
    pod.apps[0].process.freeze();

    // A standby that has resigned repeatedly is in a cooldown, so the frozen app's pod can win again.
    wait_until("the standby leads", LONG, || {
        if let Some(token) = pod.token() {
            world.begin_handover(Leadership { token, ..leader });
        }
        world.pods[leader.standby()].token().is_some()
    });

    world.wait_for_work_after(leader.token);
    pod.apps[0].process.signal(Signal::CONT);
}

fn lose_quorum(world: &World, outage: Duration) {
    let majority = &world.nodes[..2];
    for node in majority {
        node.stop();
    }

    let_time_pass("there is no quorum", outage);
    for node in majority {
        node.cont();
    }
}

fn ignore_cancellation(world: &mut World, leader: Leadership) {
    let app = &world.pods[leader.pod].apps[0];
    app.process.signal(Signal::USR1);

    // All tasks may be ending by themselves just now, and there must be one to cancel.
    let ended = wall_micros() + STOP_MICROS;
    let is_task = |execution: &Execution| name_of(execution) != "leader_token" && execution.end > ended;
    wait_until("a task runs", LONG, || app.present_executions().iter().any(is_task));

    world.begin_handover(leader);
    let app = &mut world.pods[leader.pod].apps[0];
    assert_eq!(app.restart(), app.program.abort_code());
}

struct Intercepted {
    withdrawals: Vec<String>,
    /// The leadership that has followed.
    leader: Leadership,
}

/// Hands over while the leader's forwarder applies a treatment.
fn intercept_withdrawals(world: &World, leader: Leadership, treatment: Treatment) -> Intercepted {
    let forwarder = &world.pods[leader.pod].forwarder;
    forwarder.treat(treatment);
    let successor = world.hand_over(leader);
    forwarder.treat(Treatment::Forward);

    let withdrawals = forwarder.take_kept();
    assert!(!withdrawals.is_empty(), "no task has withdrawn its promise");
    Intercepted { withdrawals, leader: successor }
}

/// Delivers the withdrawals of this leadership at the end of the pod's next one.
fn replay_withdrawals(world: &World, first: Leadership, treatment: Treatment) -> Leadership {
    let Intercepted { withdrawals, mut leader } = intercept_withdrawals(world, first, treatment);
    while leader.pod != first.pod {
        leader = world.hand_over(leader);
    }

    // Before the cancellation, the app's next request would renew the promises.
    world.begin_handover(leader);
    for withdrawal in &withdrawals {
        world.pods[leader.pod].forwarder.replay(withdrawal);
    }
    world.wait_for_work_after(leader.token)
}
