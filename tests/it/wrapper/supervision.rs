//! Children that are hard to stop, and restricted environments.

mod json_log;
mod kills;
mod programs;
mod stops;

use test_support::{Replica, ReplicaOptions, SOON, wait_until};

/// Returns options with a grace period that is long enough for a busy host.
fn options(lock: &str, who: &str, nodes: &[String]) -> ReplicaOptions {
    ReplicaOptions::new(lock, who, nodes).args(["--ttl", "2s", "--grace", "600ms", "--node-timeout", "300ms"])
}

/// Starts a replica, and waits until it sees that another one leads.
#[track_caller]
fn standby(options: ReplicaOptions) -> Replica {
    let replica = options.start();
    replica.wait_for_message("holder changed", 1, SOON);
    replica
}

/// Waits until the child or a hook has printed this line.
#[track_caller]
fn wait_printed(replica: &Replica, text: &str) {
    let is_printed = || replica.process().stdout().iter().any(|line| line.text == text);
    wait_until(&format!("the program prints {text:?}"), SOON, is_printed);
}
