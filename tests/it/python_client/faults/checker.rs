//! The check that two replicas never work at once, unless a process was frozen.

use std::time::Duration;

use test_support::executions::{Execution, overlapping};
use test_support::wait::wall_micros;
use test_support::{assert_safe, boot_ms, longest_stall};

/// The validity that a task asks for. Only a stall of the host within it can make the task late.
const VALIDITY_MS: u64 = 4000;

/// The freeze of a pod's app, which notices too late that its leadership has ended.
pub struct Freeze {
    pub pod: String,
    pub token: u64,
    /// The time of the freeze on the wall clock, in microseconds.
    pub at: u64,
}

/// Work during which another replica began to work.
#[derive(Debug)]
pub struct Overlap {
    execution: Execution,
    pub length: Duration,
}

/// Returns the overlaps between replicas, without what an app did in a leadership after it was frozen in it.
pub fn overlaps(executions: &[Execution], freezes: &[Freeze]) -> Vec<Overlap> {
    let mut counted = Vec::new();
    for execution in executions {
        let freeze = freezes.iter().find(|freeze| freeze.pod == execution.pod && freeze.token == execution.token);
        let end = freeze.map_or(execution.end, |freeze| freeze.at.min(execution.end));
        if execution.start <= end {
            // A sidecar that recovers its lock has a new token while its app still works with the old one.
            counted.push(Execution { end, token: 0, ..execution.clone() });
        }
    }

    let measure = |execution: &Execution| {
        let others = counted.iter().filter(|other| other.pod != execution.pod && other.start >= execution.start);
        let began = others.map(|other| other.start).min().unwrap();
        Overlap { execution: execution.clone(), length: Duration::from_micros(execution.end - began) }
    };
    overlapping(&counted).into_iter().map(measure).collect()
}

impl Overlap {
    /// Returns true if the host has stalled for as long as the overlap lasted, which freezes a process too.
    fn is_due_to_a_stall(&self) -> bool {
        let ended = boot_ms() - (wall_micros() - self.execution.end) / 1000;
        Duration::from_millis(longest_stall(ended - VALIDITY_MS, ended)) >= self.length
    }
}

/// Asserts that there is no overlap. One that a stall of the host explains is an ordinary failure.
#[track_caller]
pub fn assert_none(overlaps: &[Overlap]) {
    assert_safe!(overlaps.iter().all(Overlap::is_due_to_a_stall), "two replicas worked: {overlaps:?}");
    assert!(overlaps.is_empty() || std::thread::panicking(), "two replicas worked on a stalled host: {overlaps:?}");
}
