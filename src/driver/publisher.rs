//! Write access to an election's state, for the thread that runs the election.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::error::ElectionError;
use super::promise::Promise;
use super::promisor::Promisor;
use super::shared::{LastError, Shared};
use super::view::View;
use super::watch::Watch;
use crate::clock::{self, Moment};
use redleader_core::event::Event;
use redleader_core::leadership::Leadership;
use redleader_core::reply::Answer;

/// The writing half of a [`Watch`].
#[derive(Debug)]
pub struct Publisher<V = Leadership> {
    shared: Arc<Shared<V>>,
}

/// Creates a publisher and a watch for `view`.
#[must_use]
pub fn channel<V: View + 'static>(view: V) -> (Publisher<V>, Watch) {
    let shared = Arc::new(Shared::new(view));
    let publisher = Publisher { shared: Arc::clone(&shared) };
    (publisher, Watch::new(shared))
}

impl<V: View + 'static> Publisher<V> {
    /// Returns the handle with which other threads promise this election's validity.
    #[must_use]
    pub fn promisor(&self) -> Promisor {
        Promisor::new(self.shared.clone())
    }

    /// Changes the state without waking readers. Returns the last time at which a reader can have relied on the
    /// previous state: now, or the previous deadline if that is earlier.
    pub fn change(&self, act: impl FnOnce(&mut V)) -> Moment {
        let mut latest = self.shared.latest();
        let deadline = latest.view.belief().map(|belief| belief.deadline);

        latest.count += 1;
        latest.must_notify = true;
        latest.shown = None;
        act(&mut latest.view);
        drop(latest);

        // A reader may have seen the previous state until the change, so the clock is read after it.
        let now = clock::now();
        deadline.map_or(now, |deadline| deadline.min(now))
    }

    /// Runs `act` on the state without counting it as a change. `act` must not change what readers see.
    pub(super) fn with_view<R>(&self, act: impl FnOnce(&mut V) -> R) -> R {
        act(&mut self.shared.latest().view)
    }

    pub(super) fn awaited_promise(&self, now: Moment) -> Option<Promise> {
        self.shared.latest().awaited_promise(now)
    }

    /// Wakes waiting readers. This costs as much as a write to a node, so call it after the writes.
    pub fn notify(&self) {
        let must_notify = std::mem::take(&mut self.shared.latest().must_notify);
        if must_notify {
            self.shared.changed.notify_waiters();
        }
    }

    /// Adds an event to the history for the status page.
    pub fn note(&self, event: &Event, now: Moment) {
        self.shared.history.note(event, now);
    }

    /// Adds a leadership that only this reply reveals to the history.
    pub(super) fn note_answer(&self, answer: &Answer, now: Moment) {
        self.shared.history.note_answer(answer, now);
    }

    pub(super) fn note_error(&self, message: &str, now: Moment) {
        self.shared.latest().last_error = Some(Box::new(LastError { message: message.to_owned(), at: now }));
    }

    /// Records that the event loop has run.
    pub fn tick(&self, now: Moment) {
        self.shared.last_tick_us.store(now.as_micros(), Ordering::Release);
    }
}

impl Publisher {
    /// Replaces the state and wakes the readers. Returns the same time as [`Publisher::change`].
    pub fn publish(&self, leadership: Leadership) -> Moment {
        let believed_until = self.change(|shown| *shown = leadership);
        self.notify();
        believed_until
    }
}

impl<V> Publisher<V> {
    /// Publishes the result of the election.
    pub(super) fn end(self, how: Result<(), ElectionError>) {
        self.shared.latest().end = Some(how.map_err(Arc::new));
    }
}

impl<V> Drop for Publisher<V> {
    fn drop(&mut self) {
        self.shared.latest().end.get_or_insert_with(|| Err(Arc::new(ElectionError::Lost("election's thread"))));
        self.shared.changed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::FutureExt;

    use super::*;
    use redleader_core::leadership::{Belief, Vote};

    fn leadership(deadline: Option<Moment>) -> Leadership {
        let belief = |deadline| Belief {
            token: 1,
            since: clock::now(),
            work_until: deadline,
            deadline,
            extended_at: clock::now(),
            stepping_down: None,
        };
        Leadership { belief: deadline.map(belief), ..Leadership::standby(&[], Vote::Unknown) }
    }

    #[test]
    fn leadership_ends_when_it_is_withdrawn_or_at_its_deadline() {
        let ends_in = |deadline: Moment| {
            let (publisher, _watch) = channel(leadership(Some(deadline)));
            publisher.change(|seen| *seen = leadership(None))
        };
        let before = clock::now();
        let ended = ends_in(before + Duration::from_secs(60));
        assert!(before <= ended && ended <= clock::now());
        assert_eq!(ends_in(before), before);
    }

    /// Extends each leadership at the last moment, as the core may, while a reader looks for its end.
    #[test]
    fn a_leadership_that_a_reader_has_seen_end_does_not_return() {
        const WORK: Duration = Duration::from_micros(20);
        let readers: [fn(&Watch) -> bool; 2] = [Watch::is_leading, |watch| {
            let (leadership, now) = watch.snapshot();
            leadership.is_leading(now)
        }];
        for leads in readers.into_iter().cycle().take(200) {
            let (publisher, watch) = channel(leadership(Some(clock::now() + WORK * 10)));
            let extend = |shown: &mut Leadership| {
                let now = clock::now();
                if shown.is_leading(now) {
                    *shown = leadership(Some(now + WORK));
                }
            };
            let work_until = || watch.leadership().belief.as_ref().unwrap().work_until;
            let ends_at = clock::now() + WORK * 100;
            let seen_over_at = std::thread::scope(|scope| {
                scope.spawn(|| {
                    while clock::now() < work_until().min(ends_at) {
                        let last_moment = work_until() - Duration::from_micros(3);
                        while clock::now() < last_moment {}
                        publisher.change(extend);
                    }
                });
                while leads(&watch) {}
                clock::now()
            });
            assert!(work_until() <= seen_over_at, "the leadership was extended after a reader had seen it end");
        }
    }

    #[test]
    fn a_reader_sees_each_change_at_once_and_is_woken_later() {
        let (publisher, mut watch) = channel(leadership(None));
        assert!(!watch.is_leading() && watch.leadership().belief.is_none());
        publisher.change(|seen| *seen = leadership(Some(clock::now() + Duration::from_secs(60))));
        assert!(watch.is_leading() && watch.leadership().belief.is_some());
        let same = (watch.leadership(), watch.leadership());
        assert!(Arc::ptr_eq(&same.0, &same.1), "all readers share one snapshot");

        assert_eq!(watch.changed().now_or_never(), Some(true));
        let mut next = Box::pin(watch.changed());
        assert_eq!((&mut next).now_or_never(), None);
        publisher.change(|seen| *seen = leadership(None));
        assert_eq!((&mut next).now_or_never(), None);
        publisher.notify();
        assert_eq!(next.now_or_never(), Some(true));
        drop(publisher);
        assert_eq!(watch.changed().now_or_never(), Some(false));
    }
}
