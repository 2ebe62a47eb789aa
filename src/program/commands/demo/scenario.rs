//! The steps of the demo and their narration.

use std::collections::BTreeMap;
use std::time::Duration;

use super::error::DemoError;
use super::load::Load;
use super::processes::{Election, Processes};
use super::screen::Screen;
use crate::clock::{self, Moment};
use crate::program::commands::control;
use crate::program::commands::observe::{Observation, seconds};
use crate::program::commands::query::LockReader;
use crate::program::http::Report;
use crate::util::backoff::sleep;
use redleader_core::name::Owner;
use redleader_core::timing::Timing;

const REPLICAS: [&str; 3] = ["a", "b", "c"];
/// The time added to every timeout, to allow for an overloaded host.
const SLACK: Duration = Duration::from_secs(10);
/// The interval for polling a replica, short enough for a smooth countdown.
const PERIOD: Duration = Duration::from_millis(50);
/// The index of the Redis node that the demo kills.
const FAILED_NODE: usize = 1;
/// The number of extends that show that the leader does not need the failed node.
const EXTENDS: u32 = 3;

/// The number of requests before the handover, and again after it.
const REQUESTS: usize = 200;

/// The state of the demo.
pub(super) struct Scenario<'a> {
    processes: &'a mut Processes,
    screen: &'a mut Screen,
    /// The elections shown so far. The last one is the current leadership.
    shown: Vec<Election>,
    timing: Timing,
    /// The index of each replica's current process.
    replicas: BTreeMap<String, usize>,
}

/// A wait for a condition, with a timeout.
struct Wait {
    what: String,
    limit: Duration,
    began: Moment,
    /// The replica to poll. Its report also explains a timeout.
    replica: usize,
}

impl Wait {
    fn new(replica: usize, usual: Duration, what: impl Into<String>) -> Self {
        Self { what: what.into(), limit: usual + SLACK, began: clock::now(), replica }
    }
}

impl<'a> Scenario<'a> {
    pub(super) fn new(processes: &'a mut Processes, screen: &'a mut Screen) -> Self {
        Self {
            timing: processes.target.timing.clone(),
            processes,
            screen,
            shown: Vec::new(),
            replicas: BTreeMap::new(),
        }
    }

    /// Runs all steps.
    pub(super) async fn run(mut self) -> Result<(), DemoError> {
        let version = env!("CARGO_PKG_VERSION");
        self.screen
            .title(format_args!("redleader {version}: electing one leader among three replicas, over Redis nodes"))?;
        self.start_nodes().await?;
        self.elect().await?;
        self.hand_over().await?;
        self.crash().await?;
        if self.processes.has_own_nodes() {
            self.lose_a_node().await?;
            self.recover_the_node().await?;
        } else {
            self.screen.section("A Redis node fails: not shown")?;
            self.screen.print("The demo does not stop nodes that were given with --redis.")?;
        }
        self.show_tokens()?;
        self.stop_all().await
    }

    async fn start_nodes(&mut self) -> Result<(), DemoError> {
        let server = self.processes.start_nodes().await?;

        let mut reader = self.reader()?;
        let deadline = clock::now() + SLACK;
        let seen = loop {
            let seen = reader.observe(Some(deadline)).await;
            // The demo's own nodes need a moment to start. The user's nodes must already be running.
            if server.is_none() || seen.reachable() == seen.nodes.len() || clock::now() >= deadline {
                break seen;
            }
            self.processes.check()?;
            reader.pause(clock::now() + PERIOD).await;
        };

        if seen.reachable() < seen.quorum() || server.is_some() && seen.reachable() < seen.nodes.len() {
            return Err(no_quorum(&seen));
        }

        let names: Vec<&str> = seen.nodes.iter().map(|node| node.node.as_str()).collect();
        self.screen.section("Redis nodes")?;
        self.screen.print(match server {
            Some(server) => format!("Three empty Redis nodes are running ({server}):"),
            None => format!("{} of {} nodes answer:", seen.reachable(), names.len()),
        })?;
        self.screen.print(names.join(", "))?;
        for node in seen.nodes.iter().filter(|node| node.error.is_some()) {
            self.screen.print(format_args!("{} has no vote: {}.", node.node, node.advice().unwrap_or_default()))?;
        }

        self.processes.answered = seen.nodes.iter().map(|node| node.error.is_none()).collect();
        Ok(())
    }

    async fn elect(&mut self) -> Result<(), DemoError> {
        self.screen.section("Three replicas start")?;
        for name in REPLICAS {
            self.replicas.insert(name.to_owned(), self.processes.start_replica(name)?);
        }

        let began = clock::now();
        let first = self.replicas[REPLICAS[0]];
        let wait = Wait::new(first, Duration::ZERO, "all replicas have started");
        while !self.replicas.values().all(|replica| self.processes.log(*replica).has_started) {
            self.pause(&wait).await?;
        }

        let names = REPLICAS.join(", ");
        let lock = &self.processes.target.lock;
        self.screen.print(format_args!("The replicas {names} are `redleader run` processes of this binary,"))?;
        self.screen.print(format_args!("for the lock {lock} with a TTL of {}.", seconds(self.timing.ttl())))?;

        let mut has_reason = false;
        let wait = Wait::new(first, self.timing.quarantine(), "a replica is elected");
        while self.processes.elections().is_empty() {
            let report = self.next_report(&wait).await?;
            let Some(left) = quarantine_left(&report) else { continue };
            if !std::mem::replace(&mut has_reason, true) {
                self.screen.print("No replica can lead yet. One of them reports:")?;
                self.screen.print(format_args!("\"{}\"", report.reason))?;
            }
            self.screen.countdown("quarantine", left)?;
        }

        let Election { name, token, at_ms, .. } = self.next_leader().await?;
        self.screen.section("A leader is elected")?;
        let took = seconds(Moment::from_micros(at_ms * 1000).since(began));
        self.screen.highlight(format_args!("{name} leads, {took} after the start. Its fencing token is {token}."))?;

        let others: Vec<&str> = REPLICAS.into_iter().filter(|other| *other != name).collect();
        for other in &others {
            self.wait_for_standby(other).await?;
        }
        self.screen.print(format_args!("{} are standbys, and report that {name} holds the lock.", others.join(" and ")))
    }

    async fn hand_over(&mut self) -> Result<(), DemoError> {
        self.screen.section("The leader stops")?;
        let old = self.leader();
        self.check_leader()?;

        let standbys = self.processes.proxy_ports.iter().filter(|(name, _)| **name != old.name);
        let mut load = Load::start(&standbys.map(|(_, port)| *port).collect::<Vec<_>>());
        load.more(REQUESTS).await;

        self.processes.stop(old.process).await?;
        let wait = Wait::new(old.process, Duration::ZERO, format!("{} steps down", old.name));
        while self.processes.log(old.process).stepped_down.is_none() {
            self.pause(&wait).await?;
        }

        let new = self.next_leader().await?;
        let gap = match self.processes.log(old.process).stepped_down.and_then(|at_ms| new.at_ms.checked_sub(at_ms)) {
            None => return Err(DemoError::bug(&format!("{} led before {} had stepped down", new.name, old.name))),
            Some(0) => "less than 1 ms".to_owned(),
            Some(gap) => format!("{gap} ms"),
        };
        self.screen.print(format_args!("{} was stopped with SIGTERM: it stepped down, released the lock", old.name))?;
        self.screen.print("and exited with code 0.")?;
        self.screen.highlight(format_args!("{} leads, {gap} after {} stepped down.", new.name, old.name))?;

        let (all, failed) = load.more(REQUESTS).await;
        drop(load);
        self.screen.print("Meanwhile, clients sent POST requests through the standbys' proxies.")?;
        self.screen.highlight(format_args!("{failed} of {all} requests failed."))?;

        self.restart(&old.name).await
    }

    async fn crash(&mut self) -> Result<(), DemoError> {
        self.screen.section("The leader crashes")?;
        let old = self.leader();
        let wait = Wait::new(old.process, Duration::ZERO, format!("{} reports its deadline", old.name));
        let deadline_ms = self.next_report(&wait).await?.valid_until_boot_ms.ok_or_else(|| self.lost(&old))?;

        let killed = clock::now();
        self.processes.kill(old.process).await?;
        let validity = Moment::from_micros(deadline_ms * 1000).since(killed);
        self.screen.print(format_args!("{} was killed with SIGKILL, and could not release the lock.", old.name))?;
        self.screen.print(format_args!(
            "Its lock is valid for {} more; until then no other replica can lead.",
            seconds(validity)
        ))?;

        let new = self.next_leader().await?;
        if new.at_ms < deadline_ms {
            return Err(DemoError::bug(&format!("{} led before the deadline of {}", new.name, old.name)));
        }
        let took = seconds(Moment::from_micros(new.at_ms * 1000).since(killed));
        self.screen.highlight(format_args!("{} leads, {took} after the kill.", new.name))?;

        self.restart(&old.name).await
    }

    async fn lose_a_node(&mut self) -> Result<(), DemoError> {
        self.screen.section("A Redis node fails")?;
        let Election { name, process, .. } = self.leader();
        let node = self.processes.target.nodes[FAILED_NODE].url.name();
        self.processes.kill(FAILED_NODE).await?;
        self.screen.print(format_args!("{node} was killed. Two of three nodes are left, which is a quorum."))?;
        let usual = self.timing.extend_every() * (EXTENDS + 1) * 2;
        let wait = Wait::new(process, usual, format!("{name} extends the lock without {node}"));
        let mut extends = 0;
        let mut valid_until = u64::MAX;
        while extends < EXTENDS {
            let report = self.next_report_under_leader(&wait).await?;
            let Some(until) = report.valid_until_boot_ms else { continue };
            if report.nodes[FAILED_NODE].up {
                continue;
            }
            extends += u32::from(until > valid_until);
            valid_until = until;
        }
        self.check_leader()?;
        self.screen
            .highlight(format_args!("{name} still leads: it has extended the lock {extends} times without that node."))
    }

    async fn recover_the_node(&mut self) -> Result<(), DemoError> {
        self.screen.section("The Redis node restarts")?;
        let Election { name, process, .. } = self.leader();
        let node = self.processes.target.nodes[FAILED_NODE].url.name();
        self.processes.start_node(FAILED_NODE).await?;

        let mut reader = self.reader()?;
        let usual = self.timing.extend_every() * 4;
        let wait = Wait::new(process, usual, format!("{name} writes the key to {node}"));
        while reader.observe(None).await.nodes[FAILED_NODE].owner.as_ref().and_then(Owner::identity) != Some(&name) {
            self.pause(&wait).await?;
        }
        self.screen.print(format_args!("{node} was restarted without its data, and has the lock's key again."))?;
        self.screen.print("Its vote does not count during its quarantine: it may have forgotten a grant.")?;

        let wait = Wait::new(process, self.timing.quarantine() + usual, format!("{node} has a vote again"));
        // Until the leader detects the restart, it still reports the node's previous vote.
        let mut was_quarantined = false;
        loop {
            let nodes = self.next_report_under_leader(&wait).await?.nodes;
            if nodes[FAILED_NODE].quarantine_ms > 0 {
                was_quarantined = true;
                self.screen.countdown("quarantine", Duration::from_millis(nodes[FAILED_NODE].quarantine_ms))?;
            } else if was_quarantined && nodes.iter().all(|node| node.vote == "granted" && node.lease_ms > 0) {
                break;
            }
        }

        self.check_leader()?;
        self.screen.highlight(format_args!("All three nodes vote for {name} again. It has led the whole time."))
    }

    fn show_tokens(&mut self) -> Result<(), DemoError> {
        self.screen.section("The fencing tokens, in order")?;
        self.check_leader()?;
        for election in &self.shown {
            self.screen.print(format_args!("{}  {}", election.token, election.name))?;
        }
        if !self.shown.is_sorted_by(|earlier, later| earlier.token < later.token) {
            return Err(DemoError::bug("a fencing token is not larger than the previous one"));
        }
        self.screen.highlight("Each token is larger than all before it, so that storage which checks tokens")?;
        self.screen.highlight("can reject late writes of a former leader.")
    }

    async fn stop_all(&mut self) -> Result<(), DemoError> {
        self.screen.section("All replicas stop")?;
        // Stop the standbys first, or each of them would be elected in turn.
        let leader = self.leader().process;
        for replica in self.replicas.values().filter(|replica| **replica != leader).chain([&leader]) {
            self.processes.stop(*replica).await?;
        }
        self.screen.print("All replicas were stopped with SIGTERM, and exited with code 0.")
    }

    async fn restart(&mut self, name: &str) -> Result<(), DemoError> {
        self.replicas.insert(name.to_owned(), self.processes.start_replica(name)?);
        self.wait_for_standby(name).await?;
        self.screen.print(format_args!("{name} was restarted, and is a standby."))
    }

    async fn wait_for_standby(&self, name: &str) -> Result<(), DemoError> {
        let leader = self.leader().name;
        let wait = Wait::new(self.replicas[name], self.timing.ttl(), format!("{name} reports that {leader} leads"));
        while self.next_report_under_leader(&wait).await?.holder.as_ref() != Some(&leader) {}
        Ok(())
    }

    /// Returns the current leader.
    fn leader(&self) -> Election {
        self.shown.last().cloned().expect("a leader is elected first")
    }

    /// Fails if the leadership has changed unexpectedly.
    fn check_leader(&self) -> Result<(), DemoError> {
        let leader = self.leader();
        let has_stepped_down = self.processes.log(leader.process).stepped_down.is_some();
        if has_stepped_down || self.processes.elections() != self.shown { Err(self.lost(&leader)) } else { Ok(()) }
    }

    /// Returns the error for a leadership that the demo has not ended.
    fn lost(&self, leader: &Election) -> DemoError {
        // A leader that the host has paused logs its step-down only after its successor's election.
        let reason =
            self.processes.log(leader.process).step_down_reason.unwrap_or_else(|| "none logged yet".to_owned());
        DemoError(format!(
            "{} lost leadership unexpectedly (step-down reason: {reason}): an overloaded host can stall for longer \
             than the demo's TTL of {}, so try again, or use a longer --ttl",
            leader.name,
            seconds(self.timing.ttl())
        ))
    }

    /// Waits for the next election, and records it as shown.
    async fn next_leader(&mut self) -> Result<Election, DemoError> {
        let wait = Wait::new(self.replicas[REPLICAS[0]], self.timing.ttl() * 2, "another replica is elected");
        while self.processes.elections().len() == self.shown.len() {
            self.pause(&wait).await?;
        }
        self.shown.push(self.processes.elections().remove(self.shown.len()));
        Ok(self.leader())
    }

    /// Pauses, then returns the next report of the replica in `wait`.
    async fn next_report(&self, wait: &Wait) -> Result<Report, DemoError> {
        loop {
            self.pause(wait).await?;
            if let Some(report) = control::report(&self.processes.control(wait.replica)).await {
                return Ok(report);
            }
        }
    }

    /// Like [`Self::next_report`], but fails at once if the leader has changed.
    async fn next_report_under_leader(&self, wait: &Wait) -> Result<Report, DemoError> {
        let report = self.next_report(wait).await;
        self.check_leader()?;
        report
    }

    /// Pauses before the next poll. Fails on timeout, or if a process has exited unexpectedly.
    async fn pause(&self, wait: &Wait) -> Result<(), DemoError> {
        self.processes.check()?;
        if clock::now().since(wait.began) >= wait.limit {
            let report = control::report(&self.processes.control(wait.replica)).await;
            let reason = report.map(|report| format!("; {} reports: {}", report.identity, report.reason));
            return Err(DemoError::timeout(&format!("{}{}", wait.what, reason.unwrap_or_default()), wait.limit));
        }
        sleep(PERIOD).await;
        Ok(())
    }

    fn reader(&self) -> Result<LockReader, DemoError> {
        LockReader::start(self.processes.target.clone()).map_err(DemoError::io("cannot contact the Redis nodes"))
    }
}

fn no_quorum(seen: &Observation) -> DemoError {
    let failed = seen.nodes.iter().filter(|node| node.error.is_some());
    let errors: String = failed.map(|node| format!("; {}: {}", node.node, node.advice().unwrap_or_default())).collect();
    let votes = format!("{} of {} can vote, {} required", seen.reachable(), seen.nodes.len(), seen.quorum());
    DemoError(format!("these Redis nodes cannot form a quorum: {votes}{errors}"))
}

/// Returns the time until a quorum of nodes is out of quarantine, according to a replica's report.
fn quarantine_left(report: &Report) -> Option<Duration> {
    let able = report.nodes.iter().filter(|node| node.up && node.error.is_none());
    let mut left: Vec<u64> = able.map(|node| node.quarantine_ms).collect();
    left.sort_unstable();
    left.get(report.quorum.required - 1).filter(|left| **left > 0).map(|left| Duration::from_millis(*left))
}
