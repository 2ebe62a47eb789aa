//! Checks the order and times of a stopping replica's release and exit. The tests of both backends share it.

use std::time::Duration;

use rustix::process::Signal;

use crate::witness::as_service;
use crate::{Checker, LONG, Replica, ReplicaOptions, boot_ms, redleader, stays_true, wait_until};

/// The handover delay. It exceeds the 2.5 s for which a drained sidecar may keep the lock for its app.
const DELAY_MS: u64 = 4000;
const DELAYING: &str = "delaying the exit";

/// A child that stops on SIGTERM and SIGQUIT, and fails on SIGUSR1.
const CHILD: [&str; 3] = ["sh", "-c", "trap 'exit 0' TERM QUIT; trap 'exit 3' USR1; sleep 600 & echo running; wait"];

/// A way in which a replica stops. Unless its name says otherwise, it leads, is drained, and gets SIGTERM.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    Sidecar,
    SidecarThatStepsDown,
    Wrapper,
    WrapperOnSigquit,
    Standby,
    UndrainedSidecar,
    UndrainedWrapper,
    ChildExits,
    ExitOnFailure,
}

impl Stop {
    pub const DELAYED: [Self; 4] = [Self::Sidecar, Self::SidecarThatStepsDown, Self::Wrapper, Self::WrapperOnSigquit];
    pub const PROMPT: [Self; 5] =
        [Self::Standby, Self::UndrainedSidecar, Self::UndrainedWrapper, Self::ChildExits, Self::ExitOnFailure];

    /// Stops one of two replicas, and checks its exit. `options` takes an identity. The lock is free afterwards.
    pub fn check(self, options: impl Fn(&str) -> ReplicaOptions) {
        let delay = format!("--handover-delay={DELAY_MS}ms");
        let leader = self.start_leader(options("a").args([delay.as_str()]));
        let standby = options("b").args([delay.as_str()]).start();
        standby.wait_for_holder(&leader, LONG);

        let [stopping, remaining] = if self == Self::Standby { [&standby, &leader] } else { [&leader, &standby] };
        let signalled_at = self.stop(stopping);
        if Self::DELAYED.contains(&self) {
            self.assert_exits_after_delay(stopping, remaining, signalled_at);
        } else {
            let took = self.exited_at(stopping) - signalled_at;
            assert!(took < DELAY_MS && stopping.logged(DELAYING).is_empty(), "{self:?}: exited after {took} ms");
        }

        remaining.wait_elected(1, LONG);
        remaining.term();
        assert_eq!(remaining.wait_exit(LONG), 0);
        Checker::check_replicas([&leader, &standby]);
    }

    fn start_leader(self, options: ReplicaOptions) -> Replica {
        let flags: &[&str] = match self {
            Self::Sidecar | Self::SidecarThatStepsDown | Self::Standby | Self::UndrainedSidecar => {
                let sidecar = options.start();
                sidecar.wait_elected(1, LONG);
                return sidecar;
            }
            Self::Wrapper | Self::WrapperOnSigquit | Self::UndrainedWrapper => &["--on-exit=restart"],
            Self::ChildExits => &["--on-exit=exit"],
            Self::ExitOnFailure => &["--exit-on-failure", "--routing-delay=0s"],
        };

        // A shell's background job, as which the tests may run, ignores SIGQUIT.
        let wrapper = as_service(options.args(flags.iter().copied()).child(CHILD)).start();
        wait_until("the child handles its signals", LONG, || !wrapper.process().stdout().is_empty());
        wrapper
    }

    /// Returns the time of the signal.
    fn stop(self, replica: &Replica) -> u64 {
        if ![Self::UndrainedSidecar, Self::UndrainedWrapper, Self::ExitOnFailure].contains(&self) {
            assert_eq!(redleader(&["drain", "--control", &replica.control()], &[]).code, 0);
            wait_until("the replica drains", LONG, || replica.leader_json()["state"] == "draining");
        }
        if self == Self::SidecarThatStepsDown {
            assert_eq!(replica.command(&["resign"]).code, 0);
            replica.wait_for_message("stepping down", 1, LONG);
        }

        let signal = if self.is_failure() {
            Signal::USR1
        } else if self == Self::WrapperOnSigquit {
            Signal::QUIT
        } else {
            Signal::TERM
        };
        let signalled_at = boot_ms();
        replica.process().signal(signal);
        signalled_at
    }

    fn assert_exits_after_delay(self, leader: &Replica, successor: &Replica, signalled_at: u64) {
        // The release does not wait for the delay.
        let released_at = leader.wait_for_message("stepped down", 1, LONG).at();
        let gap = successor.wait_elected(1, LONG).at() - signalled_at;
        assert!(gap < DELAY_MS, "{self:?}: the successor led after {gap} ms");

        // The replica answers probes while it waits.
        stays_true("/readyz returns 503", Duration::from_millis(DELAY_MS / 4), || leader.readyz().0 == 503);

        let exited_at = self.exited_at(leader);
        assert!(exited_at >= released_at + DELAY_MS, "{self:?}: released at {released_at}, and exited at {exited_at}");
        assert!(exited_at < released_at + 2 * DELAY_MS, "{self:?}: it has waited more than once");
        assert_eq!(leader.logged(DELAYING).len(), 1, "{self:?}");
    }

    fn exited_at(self, replica: &Replica) -> u64 {
        assert_eq!(replica.wait_exit(LONG), if self.is_failure() { 3 } else { 0 }, "{self:?}");
        let (_, exited_at) = replica.process().ended().expect("it has exited");
        exited_at
    }

    fn is_failure(self) -> bool {
        matches!(self, Self::ChildExits | Self::ExitOnFailure)
    }
}
