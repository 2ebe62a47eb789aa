//! The requests in the apps' logs, and the checker for their mutual exclusion.

use std::collections::BTreeSet;

use test_support::executions::{Execution, duplicated, overlapping, parse};
use test_support::wait::wall_micros;
use test_support::{
    Checker, Line, LogLine, Process, Replica, SOON, assert_safe, boot_micros, eventually, longest_stall, violation,
    wait_until,
};

use super::pod::Pod;

/// The time for which the leader keeps the lock after it has passed on a client's last byte of a stream, in
/// milliseconds. No test has a shorter `--stop-timeout`.
pub const STREAM_LIMIT: u64 = 1000;
/// The error of comparing a replica's time with an app's, in microseconds. Both may be rounded to milliseconds.
const ROUNDING: u64 = 3000;

/// The proxy's view of the requests in a journal, which determines how long a release waits for them.
#[derive(Clone, Copy)]
enum Traffic {
    Requests,
    Streams,
}

/// Converts a time in a replica's log. The result is never too early.
pub fn wall_of(boot_ms: u64) -> u64 {
    let now = boot_micros();
    wall_micros() - now + (boot_ms + 1) * 1000
}

/// Converts a time in an app's log to milliseconds of boot time.
fn boot_of(wall: u64) -> u64 {
    (wall + boot_micros() - wall_micros()) / 1000
}

/// Returns the app's output, which a process wrapper passes on as its own.
fn log(pod: &Pod) -> impl Iterator<Item = Line> {
    let wrappers = pod.former_sidecars.iter().chain([&pod.sidecar]).map(Replica::process);
    pod.apps.iter().chain(wrappers).flat_map(Process::stdout)
}

/// Parses the log of a pod's app.
pub fn executions(pod: &Pod) -> Vec<Execution> {
    parse(pod.sidecar.identity(), log(pod).map(|line| line.text))
}

/// Waits until the app of this pod has begun a request.
#[track_caller]
pub fn wait_for_start(pod: &Pod, id: &str) -> Execution {
    let what = format!("the app of {} begins {id}", pod.sidecar.identity());
    eventually(&what, SOON, || executions(pod).into_iter().find(|execution| execution.id == id))
}

/// Waits until the app of this pod has finished a request.
#[track_caller]
pub fn wait_for_end(pod: &Pod, id: &str) -> Execution {
    let (what, prefix) = (format!("the app of {} finishes {id}", pod.sidecar.identity()), format!("end {id} "));
    eventually(&what, SOON, || log(pod).find(|line| line.text.starts_with(&prefix)));
    wait_for_start(pod, id)
}

/// The executions of all pods, in the order of their start.
pub struct Journal(pub Vec<Execution>);

impl Journal {
    pub fn read<'a>(pods: impl IntoIterator<Item = &'a Pod>) -> Self {
        let mut all: Vec<_> = pods.into_iter().flat_map(executions).collect();
        all.sort_by_key(|execution| execution.start);
        Self(all)
    }

    /// Reads the logs, and asserts the guarantees that hold under every fault, and on a stalled host.
    #[track_caller]
    pub fn check<'a>(pods: impl IntoIterator<Item = &'a Pod> + Clone) -> Self {
        let journal = Self::read(pods.clone());
        assert_safe!(journal.duplicated().is_empty(), "executed twice: {:?}", journal.duplicated());
        journal.check_exclusion(pods, Traffic::Requests);
        journal
    }

    /// Like [`Self::check_no_overlap`], for requests on a `tcp` port or with an event stream.
    ///
    /// A stall can make such a request outlast [`STREAM_LIMIT`]. It may then overlap, and a client whose connection was
    /// closed may send it again. That fails the test. An overlap is also a safety violation, unless it is beyond the
    /// limit and a host stall was measured.
    #[track_caller]
    pub fn check_streams<'a>(pods: impl IntoIterator<Item = &'a Pod> + Clone) -> Self {
        let mut journal = Self::read(pods.clone());
        pods.clone().into_iter().for_each(|pod| journal.infer_tokens(&pod.sidecar));
        journal.check_exclusion(pods.clone(), Traffic::Streams);
        let ttl = pods.into_iter().map(|pod| pod.template.ttl).max().unwrap_or_default();
        for execution in journal.overlapping() {
            // An earlier stall can have cost the leader its extends.
            let stall = longest_stall(boot_of(execution.sent).saturating_sub(ttl), boot_of(execution.end));
            assert_safe!(stall > 0, "the host did not stall, but {execution:?} overlaps");
        }
        assert!(journal.overlapping().is_empty(), "overlaps after a stall: {:?}", journal.overlapping());
        assert!(journal.duplicated().is_empty(), "executed twice: {:?}", journal.duplicated());
        journal
    }

    /// Assigns each execution without a token to the replica's latest leadership, because a `tcp` port sets no header.
    #[track_caller]
    fn infer_tokens(&mut self, sidecar: &Replica) {
        // The log can lag behind the app's, and a missing election would assign an execution to an earlier leadership.
        let elections = sidecar.metric("transitions_total", &[("event", "elected")]);
        let terms = eventually("the replica logs its elections", SOON, || {
            Some(sidecar.track().terms).filter(|terms| terms.len() as f64 >= elections)
        });
        for own in self.0.iter_mut().filter(|own| own.token == 0 && own.pod == sidecar.identity()) {
            let term = terms.iter().rfind(|term| wall_of(term.start) <= own.start + ROUNDING);
            own.token = term.unwrap_or_else(|| violation(&format!("admitted before any election: {own:?}"))).token;
        }
    }

    #[track_caller]
    fn check_exclusion<'a>(&self, pods: impl IntoIterator<Item = &'a Pod> + Clone, traffic: Traffic) {
        let sidecars = |pod: &'a Pod| pod.former_sidecars.iter().chain([&pod.sidecar]);
        for pod in pods.clone() {
            let own = self.0.iter().filter(|execution| execution.pod == pod.sidecar.identity());
            let tokens: BTreeSet<_> = own.map(|execution| execution.token).collect();
            wait_until(&format!("{} logs an election for each of {tokens:?}", pod.sidecar.identity()), SOON, || {
                let elected = sidecars(pod).flat_map(|sidecar| sidecar.track().terms).map(|term| term.token);
                tokens.is_subset(&elected.collect())
            });
        }
        Checker::check_replicas(pods.clone().into_iter().flat_map(sidecars));
        for pod in pods {
            sidecars(pod).for_each(|sidecar| self.check_leaderships(sidecar, pod.template.grace, traffic));
        }
    }

    /// Like [`Self::check`], for a test without faults, in which long requests do not overlap either.
    #[track_caller]
    pub fn check_no_overlap<'a>(pods: impl IntoIterator<Item = &'a Pod> + Clone) -> Self {
        let journal = Self::check(pods);
        assert!(journal.overlapping().is_empty(), "overlaps after a lost lock: {:?}", journal.overlapping());
        journal
    }

    /// Measures from the time of sending, because a stall can delay a request between its admission and the app.
    #[track_caller]
    fn check_leaderships(&self, sidecar: &Replica, grace: u64, traffic: Traffic) {
        let step_downs = sidecar.logged("stepping down");
        for term in sidecar.track().terms {
            let ended = term.end.map_or(u64::MAX, wall_of);
            let next = self.0.iter().find(|next| next.token > term.token && next.pod != sidecar.identity());
            let step_down = step_downs.iter().find(|line| line.number("token") == Some(term.token));
            for own in self.0.iter().filter(|execution| execution.token == term.token) {
                assert_safe!(own.sent <= ended, "admitted after its leadership ended at {ended}: {own:?}");
                let Some(next) = next.filter(|next| next.start < own.end) else { continue };
                let is_short = own.end.saturating_sub(own.sent) < grace * 1000;
                assert_safe!(!is_short, "shorter than the grace, {own:?} overlaps {next:?}");
                let protected = step_down.map(|step_down| protected_until(own, step_down, traffic));
                let is_early = own.start <= next.start && protected.is_some_and(|until| next.start < until);
                assert_safe!(!is_early, "the release did not wait for {own:?}, which overlaps {next:?}");
            }
        }
    }

    pub fn duplicated(&self) -> Vec<&Execution> {
        duplicated(&self.0)
    }

    pub fn overlapping(&self) -> Vec<&Execution> {
        overlapping(&self.0)
    }

    pub fn contains(&self, id: &str) -> bool {
        self.0.iter().any(|execution| execution.id == id)
    }
}

/// Returns the time until which no successor may begin while this request runs, even on a stalled host. Before the
/// deadline, only a release can let another replica lead.
fn protected_until(execution: &Execution, step_down: &LogLine, traffic: Traffic) -> u64 {
    let deadline = wall_of(step_down.at() + step_down.number("valid_for_ms").unwrap());
    let earliest_release = match traffic {
        Traffic::Requests => wall_of(step_down.at() + STREAM_LIMIT),
        // The proxy cannot have passed on the last byte before the client sent the first.
        Traffic::Streams => execution.sent + STREAM_LIMIT * 1000 - ROUNDING,
    };
    deadline.min(earliest_release)
}
