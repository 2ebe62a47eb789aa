//! The delay that a wrapper's child adds to a handover, and the gap after each fault of a wrapper.

use rustix::process::Signal;

use test_support::candidates::{LOCK, PATIENCE};
use test_support::locker::ms;
use test_support::witness::{children, exists, signal, watchdog};
use test_support::{
    Replica, Servers, Timers, assert_safe, boot_ms, eventually, stays_true, wait_until, with_timers, with_timers_from,
};

#[test]
#[ignore = "needs redis"]
fn a_handover_waits_for_the_child_and_for_nothing_else() {
    with_timers(|timers| {
        let nodes = Servers::start(3);
        let start = |who| {
            let options = timers.replica(LOCK, who, &nodes.urls()).args(["--stop-timeout", "1m"]);
            options.child(["sh", "-c", "trap '' TERM; echo ready; read line"]).start()
        };
        let leader = start("leader");
        eventually("the child has set its trap", PATIENCE, || leader.process().stdout().pop());
        let standby = start("standby");
        standby.wait_for_holder(&leader, PATIENCE);
        assert_eq!(children(standby.pid()), [], "a standby has no child processes");
        assert_eq!(children(leader.pid()).len(), 1, "a leader has one reaper");

        let child = leader.wait_for_message("program started", 1, PATIENCE).number("pid").unwrap().try_into().unwrap();
        leader.term();
        stays_true("the lock is kept", ms(timers.ttl), || {
            let is_elected = !standby.logged("elected").is_empty();
            assert_safe!(!is_elected || !exists(child), "the standby leads while the old child runs");
            !is_elected
        });
        leader.process().close_stdin();
        let ended = boot_ms();
        let took = standby.wait_elected(1, PATIENCE).at().saturating_sub(ended);
        // The release is one more round.
        timers.assert_within("the handover", took, timers.node_timeout + timers.acquisition);
        assert_eq!(leader.wait_exit(PATIENCE), 0);
    });
}

/// A row of the table "Process wrapper faults" in SPECIFICATION.md.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    ChildExits,
    ChildIsKilled,
    ChildIgnoresSignal,
    WrapperIsKilled,
    WrapperAndWatchdogAreKilled,
    WrapperIsStopped,
    WatchdogIsKilled,
    WatchdogIsStopped,
    HookFails,
}

impl Fault {
    const ALL: [Self; 9] = [
        Self::ChildExits,
        Self::ChildIsKilled,
        Self::ChildIgnoresSignal,
        Self::WrapperIsKilled,
        Self::WrapperAndWatchdogAreKilled,
        Self::WrapperIsStopped,
        Self::WatchdogIsKilled,
        Self::WatchdogIsStopped,
        Self::HookFails,
    ];
    const STOP_TIMEOUT: u64 = 500;

    fn start(self, timers: Timers, who: &str, nodes: &Servers) -> Replica {
        let options = timers.replica(&format!("{self:?}"), who, &nodes.urls());
        let options = options.args(["--stop-timeout", &format!("{}ms", Self::STOP_TIMEOUT)]);
        let hook = ["--on-elected", "sleep 600", "--hook-timeout", "10m"];
        let options = if self == Self::HookFails { options.args(hook) } else { options };
        options.child(["sh", "-c", "trap '' TERM; echo ready; read line"]).start()
    }

    /// Injects the fault, and returns the time from which the leader is no longer ready.
    fn inject(self, leader: &Replica) -> u64 {
        let child = leader.wait_for_message("program started", 1, PATIENCE).number("pid").unwrap().try_into().unwrap();
        if self != Self::HookFails {
            eventually("the child has set its trap", PATIENCE, || leader.process().stdout().pop());
        }
        let watchdog = watchdog(leader);
        match self {
            Self::ChildExits => leader.process().close_stdin(),
            Self::ChildIsKilled | Self::HookFails => signal(child, Signal::KILL),
            Self::ChildIgnoresSignal => leader.term(),
            Self::WatchdogIsKilled => signal(watchdog, Signal::KILL),
            Self::WatchdogIsStopped => signal(watchdog, Signal::STOP),
            Self::WrapperIsKilled => return leader.kill9(),
            Self::WrapperAndWatchdogAreKilled => {
                leader.stop();
                signal(watchdog, Signal::KILL);
                leader.kill9();
                return boot_ms();
            }
            Self::WrapperIsStopped => {
                leader.stop();
                return boot_ms();
            }
        }
        leader.wait_for_message("stepping down", 1, PATIENCE).at()
    }

    fn gap(self, timers: Timers) -> u64 {
        let is = |fault| u64::from(self == fault);
        is(Self::ChildIgnoresSignal) * Self::STOP_TIMEOUT + is(Self::WrapperIsStopped) * timers.ttl + timers.acquisition
    }
}

#[test]
#[ignore = "needs redis"]
fn each_wrapper_fault_stays_within_its_gap() {
    with_timers_from(2000, |timers| {
        let nodes = Servers::start(3);
        for (fault, leader) in Fault::ALL.map(|fault| (fault, fault.start(timers, "leader", &nodes))) {
            leader.wait_elected(1, PATIENCE);
            let standby = fault.start(timers, "standby", &nodes);
            standby.wait_for_holder(&leader, PATIENCE);
            let is_subscribed = || nodes.listening(&format!("{fault:?}")) == [2, 2, 2];
            wait_until("both replicas subscribe", PATIENCE, is_subscribed);
            let ended = fault.inject(&leader);
            let took = standby.wait_elected(1, PATIENCE).at().saturating_sub(ended);
            timers.assert_within(&format!("the failover after {fault:?}"), took, fault.gap(timers));
        }
    });
}
