//! Logs the events of an election that an operator may need to investigate later.

use std::sync::Arc;
use std::time::Duration;

use redleader_core::LockConfig;
use redleader_core::event::{AcquireOutcome, Event, ExtendOutcome, FormerOutcome, ReleaseOutcome};
use redleader_core::kind::Kind;
use redleader_core::moment::{Moment, millis};
use redleader_core::name::{LockName, Owner, Replica};
use redleader_core::reply::{NodeIndex, Token};
use tracing::{debug, error, info, warn};

use super::flapping::{Flapping, LogDecision};
use super::observer::Explain;
use super::promise::Promise;
use super::repeated::Repeated;
use crate::backend::redis::node::request::ErrorDetail;

/// The logger of one election. It remembers the states that it has reported.
#[derive(Debug)]
pub(super) struct Log {
    replica: Replica,
    /// The configuration, for the node names.
    lock_config: Arc<LockConfig>,
    /// The state of each node. Allocated on first use, because a process may have thousands of elections.
    votes: Vec<VoteLog>,
    extends: ExtendLog,
    /// Recent lines about nodes from all locks on this thread.
    repeated: Arc<Repeated>,
    explain: Explain,
}

/// The result of the last extend, and the flap detection for extends.
#[derive(Debug, Default)]
struct ExtendLog {
    has_failed: bool,
    flapping: Flapping,
}

/// A node's current error, and its flap detection.
#[derive(Debug, Default)]
struct VoteLog {
    error: Option<Kind>,
    detail: ErrorDetail,
    flapping: Flapping,
}

impl Log {
    pub(super) fn new(
        replica: Replica,
        lock_config: Arc<LockConfig>,
        repeated: Arc<Repeated>,
        explain: Explain,
    ) -> Self {
        Self { replica, lock_config, votes: Vec::new(), extends: ExtendLog::default(), repeated, explain }
    }

    /// Records and logs a node's new state.
    fn node_changed(&mut self, now: Moment, node: NodeIndex, error: Option<Kind>) {
        let vote = self.vote(node);
        vote.error = error;
        let decision = vote.flapping.note(now);
        self.node(now, node, decision);
    }

    /// Logs that a node has lost or regained its vote.
    fn node(&self, now: Moment, node: NodeIndex, mut decision: LogDecision) {
        let name = &self.lock_config.nodes()[node];
        let error = self.votes[node].error;
        let kind = error.map(Kind::as_str);
        let reason = || error.map(|kind| self.reason_of(node, kind)).unwrap_or_default();

        // The locks on this thread share their nodes, and would all log the same line.
        if decision != LogDecision::Nothing {
            let line = format!("{decision:?} {name} {}", reason());
            if self.repeated.is_duplicate(line, &self.replica.lock, now) {
                decision = LogDecision::Nothing;
            }
        }

        match (decision, error) {
            (LogDecision::Line, Some(_)) => warn!(node = name, kind, reason = reason(), "node has no vote"),
            (LogDecision::Line, None) => info!(node = name, "node answers"),
            (LogDecision::Flapping, _) => {
                let reason = "the node is flapping; further changes are not logged until it is stable";
                warn!(node = name, kind, reason, "node comes and goes");
            }
            (LogDecision::Nothing, Some(_)) => debug!(node = name, kind, reason = reason(), "node has no vote"),
            (LogDecision::Nothing, None) => debug!(node = name, "node answers"),
        }
    }

    /// Stores the detail of a node's last error, for the event that the core may report next.
    pub(super) fn note_error_detail(&mut self, node: NodeIndex, detail: ErrorDetail) {
        self.vote(node).detail = detail;
    }

    fn vote(&mut self, node: NodeIndex) -> &mut VoteLog {
        self.votes.resize_with(self.lock_config.nodes().len(), VoteLog::default);
        &mut self.votes[node]
    }

    /// Logs the current state of nodes that have stopped flapping.
    pub(super) fn settled(&mut self, now: Moment) {
        for node in 0..self.votes.len() {
            if self.votes[node].flapping.has_settled(now) {
                self.node(now, node, LogDecision::Line);
            }
        }
    }

    /// Logs an extend. Of consecutive failures, only the first is a warning.
    fn extend(&mut self, now: Moment, valid_for: Duration, outcome: ExtendOutcome, took: Duration) {
        let has_failed = outcome != ExtendOutcome::Ok;
        let has_changed = has_failed != self.extends.has_failed;
        self.extends.has_failed = has_failed;
        let reports_change = has_changed && self.extends.flapping.note(now) != LogDecision::Nothing;

        let lock = &self.replica.lock;
        let reason = outcome.as_str();
        let elapsed_ms = fractional_millis(took);
        let valid_for_ms = millis(valid_for);

        if has_failed && reports_change {
            warn!(%lock, op = "extend", reason, elapsed_ms, valid_for_ms, "extend failed");
        } else if has_failed {
            debug!(%lock, op = "extend", reason, elapsed_ms, valid_for_ms, "extend failed");
        } else if reports_change {
            info!(%lock, op = "extend", reason, elapsed_ms, valid_for_ms, "extended again");
        } else {
            debug!(%lock, op = "extend", reason, elapsed_ms, "extended");
        }
    }

    /// Returns the description of an error kind, followed by the server's error text if there is one.
    fn reason_of(&self, node: NodeIndex, kind: Kind) -> String {
        match self.votes[node].detail.as_ref().filter(|detail| detail.kind == kind) {
            Some(detail) => format!("{}: {}", (self.explain)(kind), detail.text),
            None => (self.explain)(kind).to_owned(),
        }
    }

    fn quarantine(&self, node: NodeIndex, left: Duration) {
        let reason = if self.lock_config.timing().exceeds_quarantine(left) {
            super::reason::LONG_TTL_LOST
        } else if self.lock_config.timing().has_single_redis_node() {
            "new to this lock, restarted, promoted or restored, or its last leader did not release the lock: another \
             server may have had its address"
        } else {
            "new to this lock, restarted, promoted or restored: it may have forgotten a grant"
        };

        let lock = &self.replica.lock;
        let node = &self.lock_config.nodes()[node];
        info!(%lock, node, reason, elapsed_ms = 0, left_ms = millis(left), "node in quarantine");
    }

    /// Logs the reason why a step-down does not release the lock yet.
    pub(super) fn promise(&self, token: Token, promise: Promise) {
        let lock = &self.replica.lock;
        let reason = promise.source.explain();
        info!(%lock, token, reason, left_ms = millis(promise.left), "waiting for the promised validity");
    }

    /// Logs and returns the reason why a quorum is impossible.
    pub(super) fn refused(&self, unusable: &[(NodeIndex, Kind)]) -> String {
        let of_node = |(node, kind): &(NodeIndex, Kind)| {
            format!("{}: {} ({})", self.lock_config.nodes()[*node], kind.as_str(), (self.explain)(*kind))
        };
        let reason = unusable.iter().map(of_node).collect::<Vec<_>>().join("; ");
        error!(lock = %self.replica.lock, reason, "refused");
        reason
    }

    /// Logs an event. `valid_for` is the remaining validity of this replica's leadership.
    pub(super) fn event(&mut self, now: Moment, valid_for: Duration, event: &Event) {
        let Replica { lock, identity } = &self.replica;
        let nodes = self.lock_config.nodes();

        match event {
            Event::Elected { token, at, deadline, gap } => {
                // A failed extend of an earlier leadership must not cause an "extended again".
                self.extends.has_failed = false;
                info!(
                    %lock, %identity, token, boot_ms = at.as_millis(), valid_for_ms = millis(deadline.since(*at)),
                    gap_ms = gap.map(millis), "elected"
                );
            }
            Event::SteppingDown { token, reason, deadline } => info!(
                %lock, %identity, token, reason = reason.as_str(), boot_ms = now.as_millis(),
                valid_for_ms = millis(deadline.since(now)), "stepping down"
            ),
            Event::SteppedDown { token, reason, at } => {
                info!(%lock, %identity, token, reason = reason.as_str(), boot_ms = at.as_millis(), "stepped down");
            }
            Event::HolderChanged { owner, token } => log_holder(lock, owner.as_ref(), *token),
            Event::Acquire { outcome, took } => log_attempt(lock, *outcome, *took, now),
            Event::Extend { outcome, took, .. } => self.extend(now, valid_for, *outcome, *took),
            Event::Release { outcome, took } => log_release(lock, *outcome, *took),
            Event::Former { outcome, token } => log_dead_holder(lock, *outcome, *token),
            Event::NotReleased { nodes: held, left } => {
                let held: Vec<&str> = held.iter().map(|node| nodes[*node].as_str()).collect();
                let reason =
                    "the nodes did not answer the release: no replica can lead until the key has expired there";
                warn!(%lock, nodes = held.join(", "), reason, left_ms = millis(*left), "lock not released");
            }
            Event::Evicts { node } => {
                let reason = "it has a memory limit and may evict the lock's keys: set maxmemory-policy noeviction";
                warn!(node = nodes[*node], reason, "node may evict the lock");
            }
            Event::Node { node, error } => self.node_changed(now, *node, *error),
            Event::NodeLost { node, owner } => {
                let holder = owner.as_ref().map(Owner::as_str);
                let reason = if holder.is_some() { "held by other" } else { "a later leadership has used the node" };
                warn!(%lock, node = nodes[*node], reason, holder, "lost on a node");
            }
            Event::NodeRefilled { node } => {
                let reason = "the key was deleted or evicted";
                warn!(%lock, node = nodes[*node], reason, "refilled on a node");
            }
            Event::NodeQuarantined { node, left } => self.quarantine(*node, *left),
            Event::ClockStepped { node } => {
                warn!(
                    node = nodes[*node],
                    kind = Kind::Clock.as_str(),
                    reason = (self.explain)(Kind::Clock),
                    "clock stepped"
                );
            }
            Event::NoExpiry { node, owner } => {
                let reason = "the lock's key has no expiry: a person or another program set it; delete it by hand";
                warn!(%lock, node = nodes[*node], reason, holder = owner.as_str(), "key without expiry");
            }
            Event::Quarantine { used } => {
                let reason = "a longer TTL was seen for this lock";
                warn!(%lock, reason, quarantine_ms = millis(*used), "quarantine grew");
            }
            Event::ListMismatch { differs, by } => log_lists(lock, *differs, *by),
        }
    }
}

fn log_attempt(lock: &LockName, outcome: AcquireOutcome, took: Duration, now: Moment) {
    let reason = outcome.as_str();
    let boot_ms = now.as_millis();
    debug!(%lock, op = "acquire", reason, boot_ms, elapsed_ms = fractional_millis(took), "attempt ended");
}

fn log_release(lock: &LockName, outcome: ReleaseOutcome, took: Duration) {
    let reason = outcome.as_str();
    let elapsed_ms = fractional_millis(took);
    if outcome == ReleaseOutcome::Ok {
        debug!(%lock, op = "release", reason, elapsed_ms, "released");
    } else {
        debug!(%lock, op = "release", reason, elapsed_ms, "released in part");
    }
}

fn log_dead_holder(lock: &LockName, outcome: FormerOutcome, token: Token) {
    let reason = match outcome {
        FormerOutcome::Moved => "an earlier process of this replica died as the leader: this process recovers its lock",
        FormerOutcome::Released => {
            "a process of this replica died as the leader, and none of its work is still running"
        }
        FormerOutcome::Left => {
            "an earlier process of this replica died soon after its election: other replicas campaign first"
        }
    };
    warn!(%lock, token, kind = outcome.as_str(), reason, "lock of a dead process");
}

fn log_lists(lock: &LockName, differ: bool, by: usize) {
    if differ {
        let reason = "the holder has a different list of nodes: give all replicas the same one";
        warn!(%lock, reason, by, "lists differ");
    } else {
        info!(%lock, "lists agree");
    }
}

fn log_holder(lock: &LockName, owner: Option<&Owner>, token: Option<Token>) {
    match owner.map(|owner| owner.identity().unwrap_or("foreign")) {
        Some(holder) => info!(%lock, holder, token, "holder changed"),
        None => info!(%lock, "nobody holds"),
    }
}

/// Returns milliseconds with three decimals, because a round on a local network takes less than 1 ms.
fn fractional_millis(duration: Duration) -> f64 {
    duration.as_micros() as f64 / 1000.0
}
