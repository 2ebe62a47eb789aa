//! Recovery of a dead holder's lock (protocol rule 25).

mod proof;
mod random;
mod sidecar;
mod wrapper;

use test_support::witness::children;
use test_support::{LONG, Replica, ReplicaOptions};

/// The log event of a process that has concluded that the holder is dead.
const DEAD_HOLDER_EVENT: &str = "lock of a dead process";

/// Returns a unique lock name, because all tests on this host share the namespace of instance locks.
fn unique_lock(name: &str) -> String {
    format!("{name}-{}", std::process::id())
}

/// Starts a replica, and waits until it has seen a holder.
#[track_caller]
fn start_standby(options: ReplicaOptions) -> Replica {
    let replica = options.start();
    replica.wait_for_log("a holder", LONG, |line| ["holder changed", DEAD_HOLDER_EVENT].contains(&line.message()));
    replica
}

/// Returns the outcome for each dead holder's lock that a replica or its reaper has found.
fn recovery_outcomes(replica: &Replica) -> Vec<String> {
    replica.logged(DEAD_HOLDER_EVENT).iter().map(|line| line.text("kind").to_owned()).collect()
}

/// Returns the PIDs of a wrapper's reapers.
fn reapers(wrapper: &Replica) -> Vec<u32> {
    children(wrapper.pid()).into_iter().filter(|(_, name)| name == "rl-reaper").map(|(pid, _)| pid).collect()
}
