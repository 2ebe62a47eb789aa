//! Eight callers that POST to a Service without retries, and the check of their requests against the apps' logs.
//!
//! The apps are the servers in tests/programs/apps, which log the start and the end of each request.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::container_logs::{ContainerLog, ContainerLogs};
use crate::release::{LONG, Release};
use test_support::executions::{Execution, duplicated, overlapping};
use test_support::fixed_rate::{Call, request_id};
use test_support::wait::{boot_ms, wait_until};
use test_support::{HttpClient, Repeated, assert_safe};

/// Number of callers. Half of them keep their connections.
pub const CALLERS: usize = 8;
/// Pause between two requests of one caller.
pub const INTERVAL: Duration = Duration::from_millis(30);
/// The usual timeout. It exceeds the time for which the proxy holds a request with the chart's defaults.
pub const PATIENCE: Duration = Duration::from_secs(20);
/// The app works on a request for less than this many milliseconds.
const MAX_WORK_MILLIS: u64 = 40;
/// The chart's default `grace`. A shorter request ends before another replica can lead, even on a stalled host.
const GRACE_MILLIS: u64 = 3000;
const BODY_SIZE: usize = 2000;

/// The running callers.
pub struct Load {
    /// Each caller, and the time at which it sent its last successful request.
    callers: Vec<(Repeated<Vec<Call>>, Arc<AtomicU64>)>,
    logs: ContainerLogs,
}

/// The results of a [`Load`].
#[derive(Debug)]
pub struct Tally {
    /// Number of requests sent.
    pub requests: usize,
    /// Number of failed requests, by error.
    pub errors: BTreeMap<String, usize>,
    /// The outages of the caller that saw the most. An outage is a series of consecutive failed requests.
    pub outages: Vec<String>,
    /// The time at which the first request failed, in milliseconds of the boot clock.
    pub first_failure: Option<u64>,
    /// Number of repeated executions.
    pub duplicated: usize,
    /// Number of executions that ran while another pod worked, or after a newer leader had started to.
    pub overlapping: usize,
    /// The first overlapping execution whose request was shorter than the grace, although a newer leader served.
    violation: Option<String>,
    /// The longest time between two successful responses.
    pub pause: Duration,
    /// The duration of the slowest request, including failed ones.
    pub slowest: Duration,
}

impl Load {
    /// Starts calling a release's Service, and returns when every caller has had a response.
    pub fn start(release: &Release<'_>, timeout: Duration) -> Self {
        let logs = ContainerLogs::start(release.cluster, &release.name, "app");
        let address = release.service();
        let start = |number: usize| {
            let new_client = if number < CALLERS / 2 { HttpClient::keep_alive } else { HttpClient::new };
            let mut client = new_client(&address, timeout);
            let last_success = Arc::new(AtomicU64::new(0));
            let shared = Arc::clone(&last_success);
            let requests = Repeated::start(INTERVAL, move |requests: &mut Vec<Call>| {
                let id = request_id();
                let sent = boot_ms();
                let error = client.post_work(id, id * 7 % MAX_WORK_MILLIS, BODY_SIZE).err();
                if error.is_none() {
                    shared.store(sent, Ordering::Relaxed);
                }
                requests.push(Call { id, sent, ended: boot_ms(), error });
            });
            (requests, last_success)
        };
        let load = Self { callers: (0..CALLERS).map(start).collect(), logs };
        load.wait_served();
        load
    }

    /// Waits until every caller has succeeded with a request that it sent after this call.
    #[track_caller]
    pub fn wait_served(&self) {
        let now = boot_ms();
        let is_served = || self.callers.iter().all(|(_, sent)| sent.load(Ordering::Relaxed) > now);
        wait_until("every caller is served", LONG, is_served);
    }

    /// Stops calling, and compares the requests with the apps' logs. Asserts that no request ran twice.
    #[track_caller]
    pub fn finish(self) -> Tally {
        let callers: Vec<Vec<Call>> = self.callers.into_iter().map(|(caller, _)| caller.finish()).collect();
        let by_id: HashMap<String, &Call> =
            callers.iter().flatten().map(|request| (request.id.to_string(), request)).collect();
        let logs = self.logs.finish();
        let mut executions: Vec<Execution> = logs.iter().flat_map(ContainerLog::executions).collect();
        executions.retain(|execution| by_id.contains_key(&execution.id));
        let tally = Tally::new(&callers, &by_id, &executions);
        assert_safe!(tally.duplicated == 0, "requests ran twice: {tally}");
        // The runtime may not have written the last lines yet, but a missing log would hide an overlap.
        let succeeded = tally.requests - tally.failed();
        assert!(executions.len() + 2 * CALLERS >= succeeded, "the logs have {} of {tally}", executions.len());
        tally
    }
}

impl Tally {
    fn new(callers: &[Vec<Call>], requests: &HashMap<String, &Call>, executions: &[Execution]) -> Self {
        let mut errors = BTreeMap::new();
        for error in requests.values().filter_map(|request| request.error.clone()) {
            *errors.entry(error).or_default() += 1;
        }
        let failures = requests.values().filter(|request| request.error.is_some());
        let successful = requests.values().filter(|request| request.error.is_none());
        let mut responses: Vec<u64> = successful.map(|request| request.ended).collect();
        responses.sort_unstable();
        let pause = responses.windows(2).map(|pair| pair[1] - pair[0]).max();
        let slowest = requests.values().map(|request| request.ended - request.sent).max();
        let overlapping = overlapping(executions);
        let is_short = |request: &Call| request.error.is_none() && request.ended - request.sent < GRACE_MILLIS;
        let violation = overlapping.iter().find(|execution| is_short(requests[&execution.id]));
        Self {
            requests: requests.len(),
            errors,
            outages: callers.iter().map(|requests| outages(requests)).max_by_key(Vec::len).unwrap_or_default(),
            first_failure: failures.map(|request| request.ended).min(),
            duplicated: duplicated(executions).len(),
            overlapping: overlapping.len(),
            violation: violation.map(|execution| format!("{execution:?}")),
            pause: Duration::from_millis(pause.unwrap_or_default()),
            slowest: Duration::from_millis(slowest.unwrap_or_default()),
        }
    }

    /// Returns the number of failed requests.
    pub fn failed(&self) -> usize {
        self.errors.values().sum()
    }

    /// Asserts that no requests overlapped. An overlap is a safety violation unless the request outlasted the grace.
    #[track_caller]
    pub fn assert_exclusive(&self, what: &str) {
        assert_safe!(self.violation.is_none(), "{what}: {:?} overlaps: {self}", self.violation);
        assert_eq!(self.overlapping, 0, "{what}: requests that outlasted the grace overlap: {self}");
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { requests, duplicated, overlapping, .. } = self;
        write!(f, "{requests} requests, {} failed, {duplicated} duplicated, {overlapping} overlapping", self.failed())?;
        write!(f, ", pause {:.2} s, slowest {:.2} s", self.pause.as_secs_f64(), self.slowest.as_secs_f64())?;
        if self.errors.is_empty() { Ok(()) } else { write!(f, ", outages {}, {:?}", self.outages.len(), self.errors) }
    }
}

/// Describes each series of consecutive failures in one caller's requests, with times of the boot clock.
fn outages(requests: &[Call]) -> Vec<String> {
    let series = requests.chunk_by(|first, next| first.error.is_some() == next.error.is_some());
    let describe = |series: &[Call]| {
        let error = series[0].error.as_ref()?;
        let ended = series.last()?.ended;
        Some(format!("{} from {} to {ended} ms, the first with {error}", series.len(), series[0].sent))
    };
    series.filter_map(describe).collect()
}
