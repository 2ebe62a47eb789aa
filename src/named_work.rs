//! The work that the app has named, and its progress. Nothing here affects the election.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use thiserror::Error;
use tokio::sync::Notify;

use crate::clock::Moment;
use redleader_core::leadership::Leadership;

/// The maximum number of names. Further ones are rejected, because evicting names would not limit the series over time.
const MAX_NAMES: usize = 32;
/// The time for which work counts as running after a request has named it.
const RUNS_FOR: Duration = Duration::from_secs(5);

/// The names that the app has reported. A standby keeps them too, so that it notices an app that is already frozen at
/// its election. All clones share the names.
#[derive(Clone, Debug, Default)]
pub struct NamedWork {
    entries: Arc<Mutex<BTreeMap<String, Entry>>>,
    reported: Arc<Notify>,
}

#[derive(Debug)]
struct Entry {
    stalls_after: Duration,
    /// The time of the last progress, or else of the first request.
    silent_since: Moment,
    asked_at: Moment,
}

/// The app's report on one piece of work.
#[derive(Debug, PartialEq, Eq)]
pub struct WorkReport {
    /// The name, which becomes a metric label.
    pub name: String,
    /// The longest silence that the app expects.
    pub stalls_after: Duration,
    /// The age of the last progress, if the reporting process has made any.
    pub progress: Option<Duration>,
}

/// The state of one piece of work at one moment.
#[derive(Debug, PartialEq, Eq)]
pub struct WorkStatus {
    pub(crate) name: String,
    pub(crate) is_running: bool,
    /// The time without progress in this leadership, or `None` unless this replica leads.
    pub(crate) silence: Option<Duration>,
    pub(crate) stalls_after: Duration,
}

impl WorkStatus {
    /// Returns true if this replica leads, and the silence exceeds its limit.
    pub(crate) fn is_stalled(&self) -> bool {
        self.silence.is_some_and(|silence| silence > self.stalls_after)
    }
}

/// The error for a name beyond the limit.
#[derive(Debug, PartialEq, Eq, Error)]
#[error("the sidecar monitors at most {MAX_NAMES} names: use constant names, and restart it to clear the old ones")]
pub struct TooManyNames;

impl NamedWork {
    /// Records a report. A process that starts without progress continues the silence of its predecessor.
    ///
    /// # Errors
    /// Fails if the name is new and there is no room for it.
    pub fn note(&self, report: &WorkReport, now: Moment) -> Result<(), TooManyNames> {
        let mut entries = self.entries();
        let known = entries.get(&report.name).map(|entry| entry.silent_since);
        if known.is_none() && entries.len() >= MAX_NAMES {
            return Err(TooManyNames);
        }

        let known = known.unwrap_or(now);
        let silent_since = report.progress.map_or(known, |age| now - age.min(now.since(known)));
        entries.insert(report.name.clone(), Entry { stalls_after: report.stalls_after, silent_since, asked_at: now });
        self.reported.notify_one();
        Ok(())
    }

    /// Waits until the app has named work. Only one task may call this, and only once.
    pub(crate) async fn first_name(&self) {
        self.reported.notified().await;
    }

    /// Forgets work that the app has stopped on purpose.
    pub(crate) fn forget(&self, name: &str) {
        self.entries().remove(name);
    }

    /// Returns the state of each piece of work, sorted by name.
    #[must_use]
    pub fn statuses(&self, leadership: &Leadership, now: Moment) -> Vec<WorkStatus> {
        let belief = leadership.belief(now).filter(|_| leadership.is_leading(now));
        let status = |(name, entry): (&String, &Entry)| WorkStatus {
            name: name.clone(),
            is_running: belief.is_some() && now.since(entry.asked_at) < RUNS_FOR,
            silence: belief.map(|belief| now.since(entry.silent_since.max(belief.since))),
            stalls_after: entry.stalls_after,
        };
        self.entries().iter().map(status).collect()
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<String, Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock;
    use redleader_core::leadership::{Belief, Vote};

    fn report(name: &str, progress: Option<Duration>) -> WorkReport {
        WorkReport { name: name.to_owned(), stalls_after: Duration::from_secs(60), progress }
    }

    #[test]
    fn silence_counts_from_the_last_progress_or_the_election() {
        let secs = Duration::from_secs;
        let start = clock::now() + secs(1000);
        let work = NamedWork::default();
        let silence = |elected: u64, now: u64| {
            let since = start + secs(elected);
            let deadline = start + secs(now + 1);
            let belief =
                Belief { token: 1, since, work_until: deadline, deadline, extended_at: since, stepping_down: None };
            let leadership = Leadership { belief: Some(belief), ..Leadership::standby(&[], Vote::Unknown) };
            let status = work.statuses(&leadership, start + secs(now)).remove(0);
            (status.silence.unwrap().as_secs(), status.is_running)
        };

        work.note(&report("relay", None), start + secs(10)).unwrap();
        assert_eq!(silence(0, 14), (4, true));
        assert_eq!(silence(0, 15), (5, false));
        assert_eq!(silence(12, 15), (3, false));

        work.note(&report("relay", Some(secs(2))), start + secs(20)).unwrap();
        assert_eq!(silence(0, 21), (3, true));

        // Neither a restarted process nor an older report moves the last progress.
        work.note(&report("relay", None), start + secs(30)).unwrap();
        work.note(&report("relay", Some(Duration::MAX)), start + secs(30)).unwrap();
        assert_eq!(silence(0, 31), (13, true));
    }
}
