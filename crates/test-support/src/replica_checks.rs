//! Entry points of the [`Checker`] that read the leaderships from running replicas.

use std::time::Duration;

use super::checker::{Checker, Report, Track};
use super::replica::Replica;
use super::wait::within;

/// The longest wait for a log line. The log's thread has a low priority, so a busy host can delay it for seconds.
const LATE_LOG: Duration = Duration::from_secs(30);

impl Checker {
    /// Checks these replicas.
    #[track_caller]
    pub fn check_replicas<'a>(replicas: impl IntoIterator<Item = &'a Replica>) -> Report {
        Self::check_with(&[], replicas)
    }

    /// Checks these replicas together with the tracks of processes that have exited.
    #[track_caller]
    pub fn check_with<'a>(exited: &[Track], replicas: impl IntoIterator<Item = &'a Replica>) -> Report {
        Self::check(&Self::tracks(exited, replicas, LATE_LOG))
    }

    /// Reports on these replicas without asserting anything.
    pub fn observe_replicas<'a>(replicas: impl IntoIterator<Item = &'a Replica>) -> Report {
        Self::observe(&Self::tracks(&[], replicas, Duration::from_secs(2)))
    }

    fn tracks<'a>(exited: &[Track], replicas: impl IntoIterator<Item = &'a Replica>, wait: Duration) -> Vec<Track> {
        let replicas: Vec<&Replica> = replicas.into_iter().collect();
        let tracks =
            || -> Vec<Track> { replicas.iter().map(|replica| replica.track()).chain(exited.to_vec()).collect() };
        for replica in &replicas {
            // The time at which its exit was noticed would stand in for the end of its leadership, and fake an overlap.
            assert!(!replica.has_truncated_log(), "{} exited before it had flushed its log", replica.identity());
        }
        // Wait for the end of any leadership that has a successor. Its line has the true time, however late it comes.
        let is_complete = |tracks: &Vec<Track>| {
            let terms = || tracks.iter().flat_map(|track| &track.terms);
            let last = terms().map(|term| term.start).max();
            terms().all(|term| term.end.is_some() || Some(term.start) == last)
        };
        let complete = within(wait, || Some(tracks()).filter(is_complete));
        complete.unwrap_or_else(tracks)
    }
}
