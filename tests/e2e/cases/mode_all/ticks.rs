//! The background work of the test app, which logs a tick four times a second while its replica leads.

use std::time::Duration;

use crate::caller::get;
use crate::container_logs::{ContainerLog, ContainerLogs};
use crate::pod;
use crate::release::{LONG, Release};
use test_support::assert_safe;
use test_support::executions::{Execution, overlapping};
use test_support::wait::{eventually, wall_micros};

/// The time for which the app asks the sidecar before each tick, in microseconds.
const PROMISED_MICROS: u64 = 1_000_000;

/// A collector of the ticks in a namespace. Finishing or dropping it asserts that no two pods worked at once.
pub struct Ticks {
    logs: Option<ContainerLogs>,
}

/// All ticks, in the order of their start.
pub struct TickLog(Vec<Execution>);

impl Ticks {
    /// Starts collecting the ticks of the containers with this name.
    pub fn start(release: &Release<'_>, container: &str) -> Self {
        Self { logs: Some(ContainerLogs::start(release.cluster, &release.name, container)) }
    }

    /// Stops collecting, and returns the ticks.
    #[track_caller]
    pub fn finish(mut self) -> TickLog {
        let ticks = self.end();
        let overlaps = overlapping(&ticks);
        assert!(overlaps.is_empty(), "ticks that outlasted the sidecar's promise overlap: {overlaps:#?}");
        assert!(!ticks.is_empty(), "no tick was logged");
        TickLog(ticks)
    }

    fn end(&mut self) -> Vec<Execution> {
        let logs = self.logs.take().map(ContainerLogs::finish).unwrap_or_default();
        let mut ticks: Vec<Execution> = logs.iter().flat_map(ContainerLog::executions).collect();
        ticks.sort_by_key(|tick| tick.start);

        // On a stalled host, a tick can outlast the time that the sidecar has promised.
        let violation = overlapping(&ticks).into_iter().find(|tick| tick.end < tick.sent + PROMISED_MICROS);
        assert_safe!(violation.is_none(), "another pod worked during {violation:?}");
        ticks
    }
}

impl Drop for Ticks {
    fn drop(&mut self) {
        self.end();
    }
}

impl TickLog {
    /// Returns the longest pause between two ticks that reaches into a period. Times are those of [`wall_micros`].
    pub fn longest_pause(&self, from: u64, to: u64) -> Duration {
        let pairs = self.0.windows(2).filter(|pair| pair[1].start > from && pair[0].end < to);
        let longest = pairs.map(|pair| pair[1].start.saturating_sub(pair[0].end)).max();
        Duration::from_micros(longest.expect("the period has ticks"))
    }
}

/// Waits for a tick that starts after this call, and returns the pod that did it.
#[track_caller]
pub fn next_tick(release: &Release<'_>) -> String {
    let now = wall_micros();
    eventually("the background work runs", LONG, || {
        let leader = release.leading()?;
        let (_, last_tick) = get(&format!("{}:8080", pod::address(&leader)), "/last-tick")?;
        (last_tick.parse::<u64>().expect("a time") > now).then(|| pod::name(&leader))
    })
}
