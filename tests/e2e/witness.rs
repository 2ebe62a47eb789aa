//! Checks mutual exclusion from the replicas' own logs, with millisecond times from the boot clock that all Kubernetes
//! nodes of this cluster share. It finds overlaps that fall between two calls of a Service's caller.

use crate::cluster::Cluster;
use crate::container_logs::{ContainerLog, ContainerLogs};
use test_support::{Checker, Line, LogLine, Report, Track, terms};

/// A checker of all replicas in a namespace, including those in deleted pods.
pub struct Witness {
    logs: Option<ContainerLogs>,
    /// Pods whose redleader was killed, each with a time by which it was dead, in milliseconds of the boot clock.
    killed: Vec<(String, u64)>,
}

impl Witness {
    /// Starts collecting the logs of containers with this name in this namespace. Call it before the first one starts.
    pub fn start(cluster: &Cluster, namespace: &str, container: &str) -> Self {
        Self { logs: Some(ContainerLogs::start(cluster, namespace, container)), killed: Vec::new() }
    }

    /// Records that a pod's redleader was dead by this time, which it could not log itself.
    pub fn killed(&mut self, pod: &str, by: u64) {
        self.killed.push((pod.to_owned(), by));
    }

    /// Asserts mutual exclusion and token order, and returns the report.
    #[track_caller]
    pub fn finish(mut self) -> Report {
        Checker::check(&self.tracks())
    }

    fn tracks(&mut self) -> Vec<Track> {
        let logs = self.logs.take().map(ContainerLogs::finish).unwrap_or_default();
        logs.into_iter().map(|log| parse_track(log, &self.killed)).collect()
    }
}

/// Checks a case that fails early. It may not have reported its kills yet, so only finished leaderships count.
impl Drop for Witness {
    fn drop(&mut self) {
        let mut tracks = self.tracks();
        for track in &mut tracks {
            track.terms.retain(|term| term.end.is_some());
        }
        Checker::check(&tracks);
    }
}

/// Parses the leaderships of one container run.
fn parse_track(ContainerLog { pod, lines }: ContainerLog, killed: &[(String, u64)]) -> Track {
    let log: Vec<LogLine> = lines.into_iter().map(|text| LogLine::parse(&Line { boot_ms: 0, text })).collect();
    let mut terms = terms(&pod, &log, None);
    for term in terms.iter_mut().filter(|term| term.end.is_none()) {
        term.end = killed.iter().filter(|(of, by)| *of == pod && *by >= term.start).map(|(_, by)| *by).min();
    }
    Track { who: pod, terms }
}
