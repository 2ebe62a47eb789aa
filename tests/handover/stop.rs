//! The stop signal of a wrapped app: its recipients, its time, and the work that survives it.

mod chart_defaults;
mod failures;
mod late_processes;
mod programs;
mod signal;
mod targets;

use std::path::Path;

use test_support::{Replica, SOON, eventually, repository};

use crate::pod::Template;

const DEFAULT_TIMERS: Template = Template { ttl: 8000, grace: 1000, ..Template::DEFAULT };
/// The warning of `--stop-target auto` when it signals the processes that have had no signal.
const SIGNALLING_THE_REST: &str = "signalling the remaining processes";
const FROM_PARENT: &str = "signal SIGTERM from parent";
const FROM_OTHER: &str = "signal SIGTERM from other";

/// Returns the command line of `tests/programs/apps/store.py`. It names Debian's Python, because `python3` may be a
/// script.
fn store(address: &str, destination: &Path, save_ms: u64) -> Vec<String> {
    let script = repository().join("tests/programs/apps/store.py");
    let [script, destination] = [&script, destination].map(|path| path.to_str().unwrap());
    words(&["/usr/bin/python3", "-I", "-S", script, address, destination, &save_ms.to_string()])
}

fn words(command: &[&str]) -> Vec<String> {
    command.iter().map(|word| (*word).to_owned()).collect()
}

/// Returns the lines of the child's stderr that begin with this text.
fn printed(replica: &Replica, prefix: &str) -> Vec<String> {
    replica.process().stderr().into_iter().map(|line| line.text).filter(|text| text.starts_with(prefix)).collect()
}

/// Waits for the n-th line (from 1) of the child's stderr that begins with this text, and returns its boot time.
#[track_caller]
fn wait_printed(replica: &Replica, prefix: &str, n: usize) -> u64 {
    eventually(&format!("the child of {} prints {prefix:?} {n} times", replica.identity()), SOON * 3, || {
        let mut lines = replica.process().stderr().into_iter().filter(|line| line.text.starts_with(prefix));
        lines.nth(n - 1).map(|line| line.boot_ms)
    })
}
