//! Turns the facts collected from the Redis nodes into findings. This module does no IO.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use crate::backend::redis::error::Failure;
use crate::backend::redis::node::probe::{Facts, LockFacts, LockState, Profile};
use crate::backend::redis::node::usage::Usage;
use crate::backend::redis::node::{NodeSettings, replication};
use crate::backend::redis::script::fingerprint;
use crate::clock::millis;
use crate::program::commands::doctor::acl::acl;
use crate::program::commands::doctor::clock::Clock;
use crate::program::commands::doctor::examine::ExaminedNode;
use crate::program::commands::doctor::finding::{Finding, Problem};
use crate::program::commands::doctor::units::{signed_percent, signed_seconds};
use crate::program::commands::layout::count;
use crate::program::commands::observe::{NodeState, Observation};
use crate::program::config::Target;
use redleader_core::moment::micros;
use redleader_core::reply::{Answer, Cause, Kind, Verdict, quorum};
use redleader_core::timing::{Percent, Short, Timing};

/// The clock offset above which there is always a warning, however long the quarantine is.
const MAX_OFFSET: Duration = Duration::from_millis(500);

/// Checks each node, then all nodes together.
pub(super) fn check(target: &Target, nodes: &[ExaminedNode]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (node, settings) in nodes.iter().zip(&target.nodes) {
        let mut check = NodeCheck { node: &node.name, target, settings, findings: Vec::new() };
        match &node.facts {
            Err(failure) => check.add_void(failure.kind, failure.text.clone()),
            Ok(facts) => check.check_facts(facts, node.may_subscribe),
        }
        check.check_latency(&node.waits);
        check.check_usage(&node.usage);
        if let Some(clock) = &node.clock {
            check.check_clock(clock);
        }
        findings.append(&mut check.findings);
    }

    check_same_server(nodes, &mut findings);
    check_node_count(nodes.len(), &mut findings);
    check_same_host(nodes, &mut findings);
    findings
}

/// Builds the observation of the lock, discounting nodes with a finding that disqualifies their vote.
pub(super) fn observe(nodes: &[ExaminedNode], findings: &[Finding]) -> Observation {
    Observation::new(nodes.iter().map(|node| node_state(node, findings)).collect())
}

fn node_state(node: &ExaminedNode, findings: &[Finding]) -> NodeState {
    let rejection = findings.iter().filter(|finding| finding.nodes.contains(&node.name)).find_map(rejection_of);
    let lock = node.facts.as_ref().ok().and_then(|facts| facts.lock.as_ref());

    // A node that rejects writes, or has Redis replicas, still counts for the current leader.
    let answer = if let Some(lock) = lock
        && rejection.is_none_or(|kind| kind.refuses_writes() || kind == Kind::Replicated)
    {
        lock.seen.as_ref().map_err(|failure| failure.kind)
    } else {
        Err(rejection.unwrap_or(Kind::Unknown))
    };
    NodeState { rejection, ..NodeState::new(node.name.clone(), answer) }
}

/// Returns the error that keeps a node with this finding from voting for a new leader.
fn rejection_of(finding: &Finding) -> Option<Kind> {
    if let Problem::Void(kind) = finding.problem {
        return Some(kind);
    }
    (finding.problem == Problem::Memory).then_some(Kind::Oom)
}

/// The checks of one node.
struct NodeCheck<'a> {
    node: &'a str,
    target: &'a Target,
    settings: &'a NodeSettings,
    findings: Vec<Finding>,
}

impl NodeCheck<'_> {
    fn add(&mut self, problem: Problem, what: impl Into<String>) {
        self.findings.push(Finding::at(self.node, problem, what));
    }

    /// Adds a finding that the node cannot vote. Only the first finding of each kind is kept, because it is the most
    /// precise.
    fn add_void(&mut self, kind: Kind, what: impl Into<String>) {
        if self.find_void(kind).is_none() {
            self.add(Problem::Void(kind), what);
        }
    }

    /// Returns the finding that the node cannot vote because of this general kind of error.
    fn find_void(&mut self, kind: Kind) -> Option<&mut Finding> {
        let is_same_kind = |known: Problem| matches!(known, Problem::Void(known) if known.general() == kind.general());
        self.findings.iter_mut().find(|finding| is_same_kind(finding.problem))
    }

    fn check_facts(&mut self, facts: &Facts, may_subscribe: bool) {
        for fault in &facts.profile.faults {
            self.add_failure(fault, facts);
        }
        if facts.profile.info().old_version().is_some()
            && let Some(finding) = self.find_void(Kind::Unsupported)
        {
            "use Redis 5.0 or newer, or Valkey".clone_into(&mut finding.remedy);
        }

        let Some(lock) = &facts.lock else { return };
        if !lock.denied.is_empty() {
            self.add_acl_failure(facts, &format!("user {} may not use {}", facts.user, lock.denied.join(", ")));
        }

        // If scripts cannot run at all, a finding already reports that.
        let has_scripts = facts.profile.has_info_in_scripts.is_some();
        match &lock.seen {
            Ok(seen) => self.check_lock(seen, &lock.state.clone().unwrap_or_default(), facts),
            Err(failure) if failure.kind == Kind::Wrongtype => self.add_wrong_type(lock),
            Err(failure) if has_scripts => self.add_failure(failure, facts),
            Err(_) => {}
        }

        for rejection in &lock.rejections {
            if rejection.kind == Kind::Oom {
                self.add(Problem::Memory, "its memory is full, so it rejects writes");
            } else {
                self.add_failure(rejection, facts);
            }
        }

        self.check_settings(&facts.profile);
        self.check_replication(&facts.profile);
        if lock.lacks_time && lock.seen.is_ok() {
            self.add(Problem::Time, format!("TIME is unknown, or user {} may not use it", facts.user));
        }
        if has_scripts && !lock.can_use_evalsha {
            self.add(Problem::Evalsha, "EVALSHA is denied or unknown, so every script is sent whole");
        }
        if has_scripts && !(lock.may_publish && may_subscribe) {
            let channel = self.target.lock.channel();
            self.add(Problem::Channel, format!("user {} may not use the channel {channel}", facts.user));
        }
    }

    /// Adds the finding for a failed request.
    fn add_failure(&mut self, failure: &Failure, facts: &Facts) {
        if failure.kind == Kind::Noperm {
            return self.add_acl_failure(facts, &format!("user {}: {}", facts.user, failure.text));
        }
        self.add_void(failure.kind, failure.text.clone());
    }

    /// Adds a finding of missing ACL permissions, with the `ACL SETUSER` command that grants them.
    fn add_acl_failure(&mut self, facts: &Facts, what: &str) {
        self.add_void(Kind::Noperm, what);
        let acl = acl(&self.target.lock, self.settings, facts);
        if let Some(finding) = self.find_void(Kind::Noperm) {
            finding.acl = Some(acl);
        }
    }

    /// Checks settings that do not prevent a vote.
    fn check_settings(&mut self, profile: &Profile) {
        let info = profile.info();
        if info.evicts() {
            let policy = info.text("maxmemory_policy");
            self.add(Problem::Eviction, format!("maxmemory-policy is {policy}, and maxmemory is set"));
        }

        if profile.has_info_in_scripts == Some(false) && !info.text("run_id").is_empty() {
            self.add(Problem::ScriptInfo, "INFO is denied in scripts, but allowed outside of them");
        }
    }

    /// Reports Redis replicas, which cost a sole node its vote unless the user has accepted them.
    fn check_replication(&mut self, profile: &Profile) {
        let info = profile.info();
        let replicas = info.redis_replicas();
        if replicas == 0 {
            return;
        }

        let what = format!("it has {}, so it may fail over", count(replicas as usize, "Redis replica"));
        if replication::is_checked(&self.target.nodes) {
            return self.add_void(Kind::Replicated, what);
        }

        // INFO has this field only if min-replicas-to-write is set.
        if !info.text("min_slaves_good_slaves").is_empty() {
            return;
        }

        let mut finding = Finding::at(self.node, Problem::Replicas, what);
        // An only Redis replica has none of its own after its promotion, and would reject all writes.
        if replicas >= 2 {
            finding.remedy += "; min-replicas-to-write 1 limits the overlap, but rejects every application's writes \
                               while no Redis replica is connected";
        }
        self.findings.push(finding);
    }

    /// Reports requests that a replica would have timed out. The node has no vote only if all of them were late.
    fn check_latency(&mut self, waits: &[Duration]) {
        let limit = self.settings.node_timeout;
        let late = waits.iter().filter(|wait| **wait > limit).count();
        if late == 0 {
            return;
        }

        let what =
            format!("{late} of {} requests got no reply within the node timeout of {}", waits.len(), Short(limit));
        if late == waits.len() {
            self.add_void(Kind::Exact(Cause::SlowReply), what);
        } else {
            self.add(Problem::LateReply, what);
        }
    }

    fn check_usage(&mut self, usage: &Usage) {
        if usage.has_swapped {
            self.add(Problem::Swapdb, "SWAPDB has been used on it");
        }
        if let Some(database) = usage.other_database {
            self.add(Problem::OtherDatabase, format!("a replica holds {} in database {database}", self.target.lock));
        }

        let quarantine = self.target.timing.quarantine();
        if let Some(ttl) = usage.backlog_ttl
            && ttl < quarantine
        {
            let what = format!("repl-backlog-ttl is {}, less than the quarantine of {}", Short(ttl), Short(quarantine));
            self.add(Problem::BacklogTtl, what);
        }
    }

    /// Adds a finding that the state key or the lock key has the wrong Redis type.
    fn add_wrong_type(&mut self, facts: &LockFacts) {
        let [lock_type, state_type] = &facts.types;
        let is_state_key = facts.state.as_ref().is_err_and(|failure| failure.kind == Kind::Wrongtype);
        let key = if is_state_key { self.target.lock.state_key() } else { self.target.lock.as_str().to_owned() };
        let found = if is_state_key { state_type } else { lock_type };

        let found = found.as_ref().map_or_else(|| "another type".to_owned(), |found| format!("type {found}"));
        self.add_void(Kind::Wrongtype, format!("the key {key} already exists, with {found}"));
    }

    /// Checks the lock's keys.
    fn check_lock(&mut self, seen: &Answer, state: &LockState, facts: &Facts) {
        if seen.verdict == Verdict::Newer {
            let key = self.target.lock.state_key();
            let what = format!("{key} has version {}, but this redleader supports only version 1", state.version);
            return self.add_void(Kind::NewerState, what);
        }

        let is_held = seen.verdict == Verdict::Seen;
        if is_held && seen.left.is_none() {
            self.add(Problem::NoExpiry, format!("the lock key {} has no expiry", self.target.lock));
        }

        let holder = if is_held { seen.owner.as_ref() } else { None };
        let identity = holder.and_then(|holder| holder.identity());
        if holder.is_some() && identity.is_none() {
            let what = format!("the lock key {} is held by a client that is not redleader", self.target.lock);
            self.add(Problem::Foreign, what);
        }

        self.check_holder_ttl(seen.ttl, identity);
        if let Some(identity) = identity {
            self.check_holder_nodes(identity, &state.list);
        }

        if seen.quarantined {
            let whole = Short(self.target.timing.quarantine());
            let what = match quarantine_left(&self.target.timing, seen, state, facts) {
                Some(left) => format!("in quarantine for {} more", Short(left)),
                None => format!("new to this lock, so in quarantine for {whole} after the first contact by a replica"),
            };
            self.add(Problem::Quarantined, what);
        }
    }

    /// Compares the last holder's TTL with the TTL and the quarantine given to `doctor`.
    fn check_holder_ttl(&mut self, ttl: Duration, identity: Option<&str>) {
        let timing = &self.target.timing;
        let who = identity.unwrap_or("the last holder");
        let minimum = ttl * (1000 + timing.margin_permille()) / 1000;

        if timing.configured_quarantine() < minimum {
            let what = format!(
                "--quarantine {} must be at least {} = (1 + {}) x the TTL {} of {who}",
                Short(timing.configured_quarantine()),
                Short(minimum),
                Percent(timing.margin_permille()),
                Short(ttl)
            );
            self.add(Problem::Quarantine, what);
        } else if identity.is_some() && !ttl.is_zero() && ttl != timing.ttl() {
            self.add(Problem::Ttl, format!("{who} uses a TTL of {}, but --ttl is {}", Short(ttl), Short(timing.ttl())));
        }
    }

    /// Compares the fingerprint of the holder's node list with that of `--redis`.
    fn check_holder_nodes(&mut self, holder: &str, theirs: &str) {
        let ours = fingerprint(self.target.nodes.iter().map(|node| &node.url));
        if theirs.is_empty() || theirs == ours {
            return;
        }

        let their_nodes: BTreeSet<&str> = theirs.split(',').collect();
        let our_nodes: BTreeSet<&str> = ours.split(',').collect();
        let more = their_nodes.difference(&our_nodes).count();
        let fewer = our_nodes.difference(&their_nodes).count();

        let verdict = if more + fewer <= 1 { "normal in a rolling update" } else { "not safe" };
        let what = format!("{holder} uses another list, with {more} more and {fewer} fewer than --redis: {verdict}");
        self.add(Problem::List, what);
    }

    fn check_clock(&mut self, clock: &Clock) {
        self.check_clock_offset(clock);
        if clock.stepped != 0 {
            self.add(Problem::ClockStep, format!("its clock stepped by {} just now", signed_seconds(clock.stepped)));
        }
        self.check_clock_rate(clock);
    }

    /// Reports an offset from the other nodes that exceeds a limit by more than the measurement error.
    fn check_clock_offset(&mut self, clock: &Clock) {
        let offset = clock.offset_from_others;
        let error = clock.offset_error();
        let is_beyond = |limit: Duration| offset.unsigned_abs() > micros(limit) + error.unsigned_abs();
        let what = |limit: Duration| {
            format!("its clock is {} off the median of all nodes, more than {}", signed_seconds(offset), Short(limit))
        };

        let quarantine = self.target.timing.quarantine();
        let vote_limit = quarantine / 2;
        let warning_limit = MAX_OFFSET.min(quarantine / 8);
        if is_beyond(vote_limit) {
            self.add(Problem::Void(Kind::Clock), what(vote_limit));
        } else if is_beyond(warning_limit) {
            self.add(Problem::ClockOffset, what(warning_limit));
        }
    }

    fn check_clock_rate(&mut self, clock: &Clock) {
        // A quarter of the clock margin, in parts per million.
        let limit = i64::from(self.target.timing.margin_permille()) * 1000 / 4;
        if let Some((rate, error)) = clock.rate
            && rate.abs() > limit + error
        {
            let rate = signed_percent(rate);
            let limit = signed_percent(limit);
            let limit = limit.trim_start_matches('+');
            self.add(Problem::ClockRate, format!("its clock rate is off by {rate}, more than {limit} (margin/4)"));
        }
    }
}

/// Returns the remaining quarantine, or `None` if it has not started because no replica has contacted the node yet.
fn quarantine_left(timing: &Timing, seen: &Answer, state: &LockState, facts: &Facts) -> Option<Duration> {
    let run = facts.profile.info().text("run_id");
    let now_ms = seen.time_us / 1000;
    let end_ms = state.born.saturating_add(millis(timing.quarantine()));

    // A marker whose quarantine has already elapsed predates a promotion.
    if state.run != run || !(state.born..end_ms).contains(&now_ms) {
        return None;
    }

    // Round up to tenths of a second, so that nodes whose quarantines end together share a finding.
    Some(Duration::from_millis(end_ms.saturating_sub(now_ms).div_ceil(100) * 100))
}

/// Detects two addresses of the same server, or of a primary and its Redis replica.
fn check_same_server(nodes: &[ExaminedNode], findings: &mut Vec<Finding>) {
    for (index, node) in nodes.iter().enumerate() {
        for earlier in &nodes[..index] {
            let Some((ours, theirs)) = node.info().zip(earlier.info()) else { continue };
            let is_same = |name| !ours.text(name).is_empty() && ours.text(name) == theirs.text(name);
            let what = if is_same("run_id") {
                format!("it is the same server as {} (same run_id)", earlier.name)
            } else if is_same("master_replid") {
                format!("it shares its data with {} (same master_replid)", earlier.name)
            } else {
                continue;
            };

            findings.push(Finding::at(&node.name, Problem::Void(Kind::SameNode), what));
            break;
        }
    }
}

/// Checks that the number of nodes is odd, and tolerates a failure.
fn check_node_count(number: usize, findings: &mut Vec<Finding>) {
    if number < 3 {
        let problem = if number == 1 { Problem::OneNode } else { Problem::FewNodes };
        findings.push(Finding::of_all(problem, format!("{}: no failure is tolerated", count(number, "Redis node"))));
    } else if number.is_multiple_of(2) {
        let tolerated = count(number - quorum(number), "failure");
        let what = format!("{number} Redis nodes tolerate {tolerated}, the same as {}", number - 1);
        findings.push(Finding::of_all(Problem::EvenNodes, what));
    }
}

/// Detects that all nodes are on one host. It reports nothing unless every node has answered.
fn check_same_host(nodes: &[ExaminedNode], findings: &mut Vec<Finding>) {
    let addresses: Option<Vec<Option<IpAddr>>> =
        nodes.iter().map(|node| node.facts.as_ref().ok().map(|facts| facts.address)).collect();
    let Some(addresses) = addresses else { return };

    if addresses.len() > 1 && addresses.iter().all(|address| *address == addresses[0]) {
        let host = addresses[0].map_or_else(|| "this host".to_owned(), |address| format!("one host, {address}"));
        findings.push(Finding::of_all(Problem::OneHost, format!("all Redis nodes are on {host}")));
    }
}
