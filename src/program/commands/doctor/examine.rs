//! Connects to a Redis node, collects facts about it, and measures its clock.

use std::time::Duration;

use crate::backend::redis::error::Failure;
use crate::backend::redis::node::NodeSettings;
use crate::backend::redis::node::probe::{Facts, Info, Probe, Reading, subscribers, usage};
use crate::backend::redis::node::usage::Usage;
use crate::backend::redis::script::Scripts;
use crate::clock::now;
use crate::program::commands::doctor::clock::Clock;
use crate::program::config::Target;
use crate::util::backoff::sleep;

/// The data collected from one Redis node.
pub(super) struct ExaminedNode {
    pub(super) name: String,
    pub(super) facts: Result<Facts, Failure>,
    /// `None` if the clock was not measured or the node did not respond.
    pub(super) clock: Option<Clock>,
    /// The time that each timed request has waited for its reply. Empty if the connection has failed.
    pub(super) waits: Vec<Duration>,
    /// True if a replica may subscribe to lock releases on this node.
    pub(super) may_subscribe: bool,
    pub(super) usage: Usage,
    /// False if the node does not answer, or says that no process subscribes to the lock's channel.
    pub(super) may_have_replicas: bool,
}

impl ExaminedNode {
    /// Examines one node. A connection that breaks partway through counts as a failed connection.
    pub(super) async fn examine(settings: &NodeSettings, target: &Target, measure: Duration) -> Self {
        let scripts = Scripts::new(&target.lock, target.nodes.iter().map(|node| &node.url));
        let step = target.timing.ttl() * target.timing.margin_permille() / 1000;
        let mut clock = None;
        let mut may_subscribe = true;
        let mut waits = Vec::new();

        let asked = async {
            let (mut probe, facts) = Probe::open(settings, &scripts, target.timing.quarantine()).await?;

            // A late reading is imprecise, and could shift the median with which the other clocks are compared.
            let mut readings = read_clock(&mut probe, measure).await?;
            readings.retain(|reading| reading.received.since(reading.sent) <= settings.node_timeout);
            clock = Clock::measure(&readings, step);

            may_subscribe = probe.may_subscribe(&target.lock.channel()).await?;
            waits = probe.close();
            Ok(facts)
        };
        let facts = asked.await;

        let usage = if facts.is_ok() { usage(settings, &scripts).await } else { Usage::default() };
        // A replica needs no permission for PUBSUB, so an error is common, and proves nothing.
        let may_have_replicas = facts.is_ok() && !matches!(subscribers(settings, &target.lock.channel()).await, Ok(0));
        Self { name: settings.url.name(), facts, clock, waits, may_subscribe, usage, may_have_replicas }
    }

    pub(super) fn info(&self) -> Option<Info<'_>> {
        Some(self.facts.as_ref().ok()?.profile.info())
    }
}

/// The maximum number of clock readings per node, enough to detect a step and to discard slow replies.
const READINGS: u32 = 60;
/// The minimum interval between readings. More frequent readings would only measure their own load.
const MIN_PERIOD: Duration = Duration::from_millis(20);

async fn read_clock(probe: &mut Probe, measure: Duration) -> Result<Vec<Reading>, Failure> {
    let period = (measure / READINGS).max(MIN_PERIOD);
    let mut next = now();
    let end = now() + measure;
    let mut readings = Vec::new();

    // There is no reading if the ACL denies TIME, which is a separate finding.
    while let Some(reading) = probe.read_clock().await? {
        readings.push(reading);

        // A round trip can exceed the period, and a slow link then gets fewer readings instead of more time.
        next = (next + period).max(now());
        if next > end {
            break;
        }
        sleep(next.since(now())).await;
    }
    Ok(readings)
}
