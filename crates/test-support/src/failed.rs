//! A safety check of every test that fails.
//!
//! An overlap often trips an ordinary assertion, such as `!standby.leads()`, before the test reaches its checker, and
//! `scripts/test` would retry that failure. So the replicas that a panic drops are checked against each other.

use std::cell::RefCell;
use std::time::Duration;

use super::checker::{Checker, Track};
use super::replica::{Replica, terms};
use super::wait::{boot_ms, within};

thread_local! {
    static DROPPED: RefCell<Vec<Contender>> = const { RefCell::new(Vec::new()) };
}

struct Contender {
    lock: String,
    nodes: Vec<String>,
    track: Track,
    /// The tokens of other holders in its log.
    seen: Vec<u64>,
}

impl Contender {
    /// Tests reuse lock names on separate nodes, and reach the same nodes through separate proxies.
    fn contends_with(&self, other: &Self) -> bool {
        let saw = |one: &Self, holder: &Self| holder.track.terms.iter().any(|term| one.seen.contains(&term.token));
        let has_same_nodes = !self.nodes.is_empty() && self.nodes == other.nodes;
        self.lock == other.lock && (has_same_nodes || saw(self, other) || saw(other, self))
    }
}

impl Drop for Replica {
    fn drop(&mut self) {
        if std::thread::panicking() && !self.may_overlap {
            check_dropped(self);
        }
    }
}

/// Checks a replica against the contenders that this thread has dropped during a panic.
fn check_dropped(replica: &Replica) {
    let seen = replica.logged("holder changed").iter().filter_map(|line| line.number("token")).collect();
    let track = proven_track(replica);
    let new = Contender { lock: replica.lock.clone(), nodes: replica.nodes.clone(), track, seen };
    DROPPED.with_borrow_mut(|dropped| {
        for other in dropped.iter().filter(|other| other.contends_with(&new)) {
            Checker::check(&[other.track.clone(), new.track.clone()]);
        }
        dropped.push(new);
    });
}

/// Returns a replica's leaderships. One without a logged end counts only if `/leader` confirms it, because logs can
/// lag.
fn proven_track(replica: &Replica) -> Track {
    // The exit of a process can be noticed late, so it does not count as the end of a leadership.
    let logged =
        || Track { who: replica.identity().to_owned(), terms: terms(replica.identity(), &replica.log(), None) };
    let is_closed = |track: &Track| track.terms.iter().all(|term| term.end.is_some());
    let closed = || {
        let mut track = logged();
        if !is_closed(&track) && !replica.is_stopped() {
            let (requested_at, status) = (boot_ms(), replica.leader_json());
            let current =
                track.terms.last_mut().filter(|term| status["leading"] == true && status["token"] == term.token);
            if let Some(term) = current {
                term.end = Some(requested_at);
            }
        }
        Some(track).filter(is_closed)
    };
    let mut track = within(Duration::from_millis(500), closed).unwrap_or_else(logged);
    track.terms.retain(|term| term.end.is_some());
    track
}
