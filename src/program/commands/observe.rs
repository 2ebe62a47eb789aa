//! Derives the lock's holder and each node's vote from the replies to a read-only client. `status`, `wait`, `doctor`
//! and `demo` use it. Its only IO is the call in `Holder::app_fault` to the holder's peer port.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::program::http::report::Quorum;
use crate::program::proxy::greeting::{self, Peer};
use crate::replica::app_fault::AppFault;
use redleader_core::backend_kind::BackendKind;
use redleader_core::leadership::{NoLeader, Obstacle, Vote};
use redleader_core::lower_median;
use redleader_core::moment::{micros, signed};
use redleader_core::name::Owner;
use redleader_core::reply::{Answer, Kind, Outcome, Reply, RunId, Token, Verdict, quorum};

/// The remedy for a lock that no replica has used.
pub(super) const UNUSED_REMEDY: &str = "check the lock's name, and that a replica runs and can connect";

/// The last reply of every node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Observation {
    /// The nodes, in the configured order.
    pub nodes: Vec<NodeState>,
    /// True if no replica has begun the quarantine on any node that answers, so that waiting alone does not end it.
    pub(super) is_unused: bool,
}

/// The last reply of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodeState {
    /// The node's name.
    pub node: String,
    /// The owner of the lock on this node, whether the node's vote counts or not.
    pub owner: Option<Owner>,
    /// The owner's token, where known.
    pub token: Option<Token>,
    /// The node's vote.
    pub vote: Vote,
    /// The time until the vote can change. `None` if the lock's key has no expiry or the node did not reply.
    pub left: Option<Duration>,
    /// The TTL of the last holder on this node.
    pub ttl: Duration,
    /// The node's TIME, in microseconds.
    pub time_us: Option<u64>,
    /// The run ID of the server that replied.
    pub run: Option<RunId>,
    /// The latency of the reply.
    pub latency: Option<Duration>,
    /// The reason why the reply does not count as a vote.
    pub error: Option<Kind>,
    /// The message of that error for a Lease, or a likely mistake in the credentials that a Redis node has rejected.
    pub detail: Option<String>,
    /// The reason why the node would reject a new leader even if the lock is free, if that was checked.
    pub rejection: Option<Kind>,
}

/// The owner of the lock on a quorum of nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Holder {
    /// The owner.
    pub owner: Owner,
    /// The owner's fencing token, if known.
    pub token: Option<Token>,
    /// The time until the owner loses its quorum unless it extends.
    pub left: Duration,
    name: String,
}

impl Holder {
    /// Returns the holder's display name.
    #[must_use]
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Asks a holder with the proxy about its app. Returns `None` if the app serves, or if the holder does not say.
    pub(super) async fn app_fault(&self, lock: &str) -> Option<AppFault> {
        greeting::inquire(lock, &self.peer()).await
    }

    /// Returns the leadership that a call to this holder's peer port expects.
    pub(super) fn peer(&self) -> Peer {
        Peer { owner: self.owner.clone(), token: self.token }
    }

    /// Returns the display name, with the fencing token if it is known.
    #[must_use]
    pub(crate) fn title(&self) -> String {
        let token = self.token.map(|token| format!(", token {token}")).unwrap_or_default();
        format!("{}{token}", self.name())
    }
}

impl Observation {
    /// Creates an observation. A server with two addresses gets only one vote (protocol rule 10).
    #[must_use]
    pub(crate) fn new(mut nodes: Vec<NodeState>) -> Self {
        let mut runs = BTreeSet::new();
        for node in nodes.iter_mut().filter(|node| node.run.is_some_and(|run| !runs.insert(run))) {
            node.vote = Vote::Void;
            node.error = Some(Kind::SameNode);
        }
        Self { nodes, is_unused: false }
    }

    /// Detects a lock that no replica has used, from the `quarantine` that the nodes were asked about.
    pub(super) fn with_usage(mut self, quarantine: Duration) -> Self {
        // A read-only client writes no marker, so it gets the whole quarantine each time, rounded up to milliseconds.
        let whole = quarantine..quarantine + Duration::from_millis(1);
        let is_unused = |node: &&NodeState| {
            node.vote == Vote::Quarantined && node.owner.is_none() && node.left.is_some_and(|it| whole.contains(&it))
        };
        let unused = self.nodes.iter().filter(is_unused).count();
        self.is_unused = unused >= self.quorum() && unused == self.reachable();
        self
    }

    /// Compares the nodes' clocks. A node whose clock differs from the median by more than half a quarantine cannot
    /// vote for a new leader.
    #[must_use]
    pub(crate) fn with_clocks(mut self, replies: &[Option<Reply>], quarantine: Duration) -> Self {
        // Compute the offset of a node's TIME from the local clock, and its error bound.
        let clock = |(seen, reply): (&NodeState, &Option<Reply>)| {
            let time = signed(seen.time_us?);
            let reply = reply.as_ref()?;
            let sent = signed(reply.sent.as_micros());
            let received = signed(reply.received.as_micros());
            Some((time - (sent + received) / 2, (received - sent) / 2))
        };
        let clocks: Vec<Option<(i64, i64)>> = self.nodes.iter().zip(replies).map(clock).collect();
        let Some(median) = lower_median(clocks.iter().flatten().map(|(middle, _)| *middle).collect()) else {
            return self;
        };
        for (seen, clock) in self.nodes.iter_mut().zip(&clocks) {
            let is_off =
                clock.is_some_and(|(middle, error)| (middle - median).abs() - error > signed(micros(quarantine / 2)));
            seen.rejection = is_off.then_some(Kind::Clock);
        }
        self
    }

    /// Returns the only node if the backend is a Lease.
    #[must_use]
    pub(crate) fn lease(&self) -> Option<&NodeState> {
        self.nodes.first().filter(|node| BackendKind::of([node.node.as_str()]) == BackendKind::Lease)
    }

    /// Returns the only node if its Redis replicas keep a new replica from campaigning.
    pub(super) fn replicated_node(&self) -> Option<&NodeState> {
        self.nodes.iter().find(|node| node.rejection == Some(Kind::Replicated))
    }

    /// Returns the number of votes that a leader needs.
    #[must_use]
    pub(crate) fn quorum(&self) -> usize {
        quorum(self.nodes.len())
    }

    /// Returns the number of nodes that replied without an error.
    #[must_use]
    pub(crate) fn reachable(&self) -> usize {
        self.nodes.iter().filter(|node| node.error.is_none()).count()
    }

    /// Returns the number of nodes that can vote for a new leader, now or after a quarantine.
    #[must_use]
    pub(crate) fn voters(&self) -> usize {
        self.nodes.iter().filter(|node| node.error.or(node.rejection).is_none() && node.vote != Vote::Void).count()
    }

    /// Describes the backend's reachability for text output.
    #[must_use]
    pub(crate) fn answering(&self) -> String {
        if let Some(lease) = self.lease() {
            return format!("{} {}", lease.node, if lease.error.is_none() { "can be read" } else { "cannot be read" });
        }
        format!("{} of {} Redis nodes answer, {} required", self.reachable(), self.nodes.len(), self.quorum())
    }

    /// Returns the required and reachable node counts for JSON output.
    #[must_use]
    pub(crate) fn quorum_report(&self) -> Quorum {
        Quorum { required: self.quorum(), reachable: self.reachable() }
    }

    /// Returns the owner that has a quorum of valid votes. A Lease also names a holder whose time is up.
    #[must_use]
    pub(crate) fn holder(&self) -> Option<Holder> {
        self.holder_among(|node| node.vote == Vote::Held).filter(|holder| !holder.left.is_zero())
    }

    fn holder_among(&self, counts: fn(&&NodeState) -> bool) -> Option<Holder> {
        self.nodes.iter().filter_map(|node| node.owner.as_ref()).find_map(|owner| {
            let votes = self.nodes.iter().filter(counts).filter(|node| node.owner.as_ref() == Some(owner));
            let mut validities: Vec<Duration> = votes.clone().filter_map(|node| node.left).collect();
            validities.sort_unstable();
            let left = validities[validities.len().checked_sub(self.quorum())?];
            let name = match owner.identity() {
                Some(identity) => identity.to_owned(),
                None if self.lease().is_some() => format!("{owner} (not redleader)"),
                // The value of a Redsync key is a secret: it is all that is needed to release the lock.
                None => "a holder that is not redleader".to_owned(),
            };
            Some(Holder { owner: owner.clone(), token: votes.filter_map(|node| node.token).max(), left, name })
        })
    }

    /// Returns the time of the holder's election, in microseconds since 1970 on the nodes' clocks.
    ///
    /// A fencing token is the nodes' time of the attempt (protocol rule 18), unless a larger token existed. Returns
    /// `None` if the token is unknown or is not a plausible time.
    #[must_use]
    pub(crate) fn since_us(&self) -> Option<u64> {
        /// The start of 2020. A smaller token is a counter and not a time.
        const TIMES_FROM: u64 = 1_577_836_800_000_000;
        let token = self.holder()?.token?;
        let now = lower_median(self.nodes.iter().filter_map(|node| node.time_us.map(signed)).collect())?;
        (token >= TIMES_FROM && signed(token) <= now).then_some(token)
    }

    /// Returns true if there is a leader, and every node votes for it or is about to.
    #[must_use]
    pub(crate) fn is_healthy(&self) -> bool {
        let Some(held) = self.holder() else { return false };
        let votes = |node: &NodeState| node.vote == Vote::Held && node.owner.as_ref() == Some(&held.owner);
        let is_next = |node: &NodeState| node.vote == Vote::Free && node.rejection.is_none() && self.is_leader_new();
        self.nodes.iter().all(|node| votes(node) || is_next(node))
    }

    /// Returns true if the leader was elected within the last TTL. It may have won with a bare quorum; the other nodes
    /// get the key with an extend.
    #[must_use]
    pub(crate) fn is_leader_new(&self) -> bool {
        let Some(token) = self.holder().and_then(|held| held.token) else { return false };
        let mut voters = self.nodes.iter().filter(|node| node.token == Some(token));
        voters.any(|node| node.time_us.is_some_and(|now| now.abs_diff(token) < micros(node.ttl)))
    }

    /// Describes in one line the leader, or the reason why there is none.
    #[must_use]
    pub(crate) fn summary(&self) -> String {
        // A node with a wrong clock has answered, although `doctor` reports it as an error.
        let answers = self.nodes.iter().filter(|node| matches!(node.error, None | Some(Kind::Clock))).count();
        match self.holder() {
            Some(held) => format!("{}, {} left", held.title(), seconds(held.left)),
            None if answers < self.quorum() => format!("unknown: {}", self.no_leader()),
            None => format!("none: {}", self.no_leader()),
        }
    }

    /// Returns true if a new leader can be elected, now or after a quarantine, based on reads alone.
    #[must_use]
    pub(crate) fn is_open(&self) -> bool {
        self.holder().is_none() && matches!(self.reason_from_votes(), NoLeader::Free | NoLeader::Quarantine(_))
    }

    /// Returns a copy in which every quarantine has the same time left, so that two polls can be compared.
    pub(super) fn without_countdowns(&self) -> Self {
        let mut copy = self.clone();
        for node in copy.nodes.iter_mut().filter(|node| node.vote == Vote::Quarantined) {
            node.left = Some(Duration::from_secs(1));
        }
        copy
    }

    /// Returns true if the lock lacks a leader only because no replica has used it.
    pub(super) fn awaits_first_replica(&self) -> bool {
        // Nodes that reject writes would look unused even to a running replica.
        self.is_unused && self.voters() >= self.quorum()
    }

    /// Returns the reason why there is no leader.
    #[must_use]
    pub(crate) fn no_leader(&self) -> NoLeader {
        if !self.awaits_first_replica() {
            return self.reason_from_votes();
        }
        NoLeader::NoQuorum(match self.lease() {
            Some(lease) => format!("{} is new or was deleted, and no replica has used it: {UNUSED_REMEDY}", lease.node),
            None => {
                format!("no replica has used this lock since the Redis nodes started or lost data: {UNUSED_REMEDY}")
            }
        })
    }

    fn reason_from_votes(&self) -> NoLeader {
        let nodes: Vec<_> = self.nodes.iter().map(|node| (node.node.as_str(), node.obstacle())).collect();
        // Include quarantined nodes: their keys block a new leader, although they do not count as votes.
        let holder = self.holder_among(|node| node.error.is_none());
        if let Some(Holder { name, .. }) =
            holder.as_ref().filter(|holder| self.lease().is_some() && holder.left.is_zero())
        {
            return NoLeader::NoQuorum(format!(
                "held by {name}, which shows no renewal: it is dead, or its clock differs"
            ));
        }
        let reason = NoLeader::new(&nodes, holder.as_ref().map(|holder| &holder.owner));
        match self.lease().and_then(|lease| lease.detail.as_ref()) {
            Some(detail) => NoLeader::NoQuorum(format!("{reason}; last error: {detail}")),
            None => reason,
        }
    }
}

impl NodeState {
    pub(super) fn new(node: String, answer: Result<&Answer, Kind>) -> Self {
        let (vote, error) = answer.map_or_else(|kind| (Vote::Unknown, Some(kind)), vote);
        let answer = answer.ok();
        let owner = answer.filter(|answer| answer.verdict == Verdict::Seen).and_then(|answer| answer.owner.clone());
        Self {
            node,
            detail: None,
            owner: owner.filter(|owner| !owner.is_reservation()),
            token: answer.and_then(|answer| answer.owner_token),
            vote,
            left: answer.and_then(|answer| answer.left),
            ttl: answer.map_or(Duration::ZERO, |answer| answer.ttl),
            time_us: answer.map(|answer| answer.time_us),
            run: answer.map(|answer| answer.run),
            latency: None,
            error,
            rejection: None,
        }
    }

    pub(super) fn of_reply(node: String, reply: Option<&Reply>) -> Self {
        let Some(reply) = reply else { return Self::new(node, Err(Kind::Timeout)) };
        let answer = match &reply.outcome {
            Outcome::Answer(answer) => Ok(answer),
            Outcome::Failed(kind) => Err(*kind),
            Outcome::Released { .. } | Outcome::Survey { .. } | Outcome::Plain { .. } | Outcome::Unsent => {
                Err(Kind::Protocol)
            }
        };
        Self { latency: answer.is_ok().then(|| reply.received.since(reply.sent)), ..Self::new(node, answer) }
    }

    /// Returns the reason why a new leader cannot get this node's vote.
    fn obstacle(&self) -> Option<Obstacle> {
        if let Some(kind) = self.error.or(self.rejection) {
            return Some(Obstacle::Error(kind));
        }
        match self.vote {
            Vote::Void => Some(Obstacle::NoExpiry),
            Vote::Quarantined => Some(Obstacle::Quarantine(self.left.unwrap_or_default())),
            Vote::Held | Vote::Granted => Some(Obstacle::Held),
            Vote::Unknown => Some(Obstacle::Silent),
            Vote::Free => None,
        }
    }

    /// Describes the node's problem and its fix, if it has one.
    #[must_use]
    pub(crate) fn advice(&self) -> Option<String> {
        if let Some(kind) = self.error.or(self.rejection) {
            let detail = self.detail.as_ref().map(|detail| format!(" ({detail})")).unwrap_or_default();
            return Some(format!("{}: {}{detail}", kind.as_str(), kind.advice()));
        }
        match self.vote {
            Vote::Quarantined => Some("new to this lock or restarted: it may have forgotten a grant".to_owned()),
            Vote::Void => {
                Some("the lock's key has no expiry: find out what wrote it, and delete it by hand".to_owned())
            }
            Vote::Held | Vote::Granted | Vote::Free | Vote::Unknown => None,
        }
    }
}

fn vote(answer: &Answer) -> (Vote, Option<Kind>) {
    match answer.verdict {
        Verdict::Newer => (Vote::Void, Some(Kind::NewerState)),
        // Check this before the quarantine, which ends by itself. A key without an expiry never does.
        Verdict::Seen if answer.left.is_none() => (Vote::Void, None),
        // A quarantined node votes for no replica, not even the current holder.
        Verdict::Seen | Verdict::Free if answer.quarantined => (Vote::Quarantined, None),
        // A reservation briefly keeps the lock for the next leader, so the lock counts as free.
        Verdict::Seen if answer.owner.as_ref().is_some_and(Owner::is_reservation) => (Vote::Free, None),
        Verdict::Seen => (Vote::Held, None),
        Verdict::Free => (Vote::Free, None),
        Verdict::Granted
        | Verdict::Held
        | Verdict::Quarantined
        | Verdict::Outdated
        | Verdict::Extended
        | Verdict::Refilled
        | Verdict::LostOver
        | Verdict::LostOwner => (Vote::Void, Some(Kind::Protocol)),
    }
}

/// Formats a duration: `6.2 s`.
pub(super) fn seconds(duration: Duration) -> String {
    format!("{:.1} s", duration.as_secs_f64())
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use redleader_core::name::Identity;

    /// Builds an observation from one word per node: `a6200` is held by replica a for another 6.2 s, `f6200` by a
    /// foreign client, `a!` has no expiry, `-` is free, `q500` is in quarantine, `qa500` is in quarantine and held, `=`
    /// is the same server as the first, `x` does not reply, and `n` has a newer state.
    pub(in crate::program::commands) fn observation(short: &str) -> Observation {
        let node = |(index, word)| NodeState {
            latency: (word != "x").then_some(Duration::from_micros(412)),
            ..NodeState::new(format!("redis-{index}:6379"), answer(index, word).as_ref().ok_or(Kind::Connect))
        };
        Observation::new(short.split(' ').enumerate().map(node).collect())
    }

    fn owner(ch: &str) -> Owner {
        match ch {
            "f" => Owner::found("c29tZSByYW5kb20gdmFsdWU="),
            ch => Owner::new(&Identity::parse(&format!("pod-{ch}")).unwrap(), [7; 16]),
        }
    }

    fn answer(node: usize, word: &str) -> Option<Answer> {
        let digits = word.trim_start_matches(|c: char| !c.is_ascii_digit());
        let chars = word.strip_suffix(digits).unwrap();
        let left = if chars.ends_with('!') { None } else { Some(Duration::from_millis(digits.parse().unwrap_or(0))) };
        let who = chars.trim_matches(['q', '!', '=', '-']);
        (who != "x").then(|| Answer {
            verdict: match who {
                "n" => Verdict::Newer,
                "" => Verdict::Free,
                _ => Verdict::Seen,
            },
            owner: (!who.is_empty()).then(|| owner(who)),
            owner_token: (who == "a").then_some(41 + node as u64),
            left,
            token: 50,
            over: 0,
            ttl: Duration::from_secs(8),
            time_us: 60_000_000,
            run: RunId(if chars.contains('=') { 0 } else { node as u64 }),
            quarantined: chars.contains('q'),
        })
    }

    #[test]
    fn only_the_time_left_in_a_quarantine_is_ignored_without_countdowns() {
        for node in ["redis-0:6379".to_owned(), BackendKind::lease_node("a", "b")] {
            let reason = |word| {
                let state = NodeState::new(node.clone(), answer(0, word).as_ref().ok_or(Kind::Connect));
                Observation::new(vec![state]).without_countdowns().no_leader()
            };
            assert_eq!(reason("q900"), reason("q400"), "{node}");
            assert_ne!(reason("q900"), reason("-"), "{node}");
            assert_ne!(reason("q900"), reason("x"), "{node}");
        }
    }

    #[test]
    fn a_lock_is_unused_only_if_its_quarantine_has_begun_nowhere() {
        let is_unused = |seen: Observation| seen.with_usage(Duration::from_millis(900)).summary().contains("has used");
        for (short, expected) in [
            ("q900 q900 q900", true),
            ("q900 q900 x", true),
            ("q900 q900 q899", false),
            ("q900 q900 -", false),
            ("qf900 qf900 qf900", false),
            ("q900 x x", false),
        ] {
            assert_eq!(is_unused(observation(short)), expected, "{short}");
        }
        // A Lease has the quarantine of the replica that has created it, which may be longer.
        for (word, expected) in [("q900", true), ("q400", false), ("q2000", false)] {
            let lease = NodeState::new(BackendKind::lease_node("a", "b"), Ok(&answer(0, word).unwrap()));
            assert_eq!(is_unused(Observation::new(vec![lease])), expected, "{word}");
        }
    }

    #[test]
    fn a_holder_has_a_quorum_of_the_configured_nodes() {
        for (short, is_healthy, summary) in [
            ("a6200 a6100 a6300", true, "pod-a, token 43, 6.2 s left"),
            ("a6200 a6100 x", false, "pod-a, token 42, 6.1 s left"),
            ("a6200 a6100 b100", false, "pod-a, token 42, 6.1 s left"),
            ("a6200 a6100 -", false, "pod-a, token 42, 6.1 s left"),
            ("a6200 a6100 qa500", false, "pod-a, token 42, 6.1 s left"),
            ("f100 f200 f300", true, "a holder that is not redleader, 0.2 s left"),
            ("a6200 x x", false, "unknown: 1 of 3 Redis nodes can vote, 2 required; redis-1:6379: connect (refused"),
            ("a6200 = x", false, "can vote, 2 required; redis-1:6379: same-node (two"),
            ("a6200 a=6200 -", false, "free, 2 required; redis-0:6379: held by another; redis-1"),
            ("a6200 b6200 -", false, "free, 2 required; redis-0:6379: held by another; redis-1"),
            ("a! a! -", false, "can vote, 2 required; redis-0:6379: the lock's key has no expiry"),
            ("qa! qa! -", false, "can vote, 2 required; redis-0:6379: the lock's key has no expiry"),
            ("q500 q500 -", false, "in quarantine for 0.5 s more"),
            ("qa500 qa500 a6200", false, "in quarantine for 0.5 s more"),
            ("qf9000 qf9000 -", false, "none: held by a holder that is not redleader"),
            ("- - -", false, "none: the lock is free"),
            ("n n -", false, "can vote, 2 required; redis-0:6379: newer-state (the"),
            ("a6200 a6200 - -", false, "free, 3 required; redis-0:6379: held by another"),
        ] {
            let seen = observation(short);
            assert_eq!(seen.is_healthy(), is_healthy, "{short}");
            assert!(seen.summary().contains(summary), "{short}: {}", seen.summary());
        }
    }
}
