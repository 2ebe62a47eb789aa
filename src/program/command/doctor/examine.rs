//! Contacts every node, and measures its clock.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;

use crate::clock::{BootTimer, now};
use crate::nodes::error::Failure;
use crate::nodes::node::NodeSettings;
use crate::nodes::node::probe::{ClockLine, Facts, Reading, probe, usage};
use crate::nodes::node::usage::Usage;
use crate::nodes::script::Scripts;
use crate::program::command::doctor::clock::Clock;
use crate::program::config::Target;
use redleader_core::reply::Kind;

/// What one node says about itself, and how its clock runs.
pub(super) struct ExaminedNode {
    pub(super) name: String,
    pub(super) facts: Result<Facts, Failure>,
    /// `None`: it was not measured, or the node did not answer.
    pub(super) clock: Option<Clock>,
    /// Whether a replica can subscribe to releases there.
    pub(super) may_subscribe: bool,
    pub(super) usage: Usage,
}

impl ExaminedNode {
    fn failed(name: String, failure: Failure) -> Self {
        Self { name, facts: Err(failure), clock: None, may_subscribe: true, usage: Usage::default() }
    }
}

/// Examines all nodes at the same time, and returns them in the order given.
pub(super) async fn examine_all(target: &Target, measure: Duration) -> io::Result<Vec<ExaminedNode>> {
    let scripts = Arc::new(Scripts::new(&target.lock, target.nodes.iter().map(|node| &node.url)));
    let step = target.timing.ttl() * target.timing.margin_permille() / 1000;
    let mut tasks = JoinSet::new();
    for (index, settings) in target.nodes.iter().cloned().enumerate() {
        let (scripts, quarantine) = (scripts.clone(), target.timing.quarantine());
        tasks.spawn(async move { Ok((index, examine(settings, &scripts, quarantine, measure, step).await?)) });
    }
    let mut examined = Vec::new();
    while let Some(done) = tasks.join_next().await {
        examined.push(done.map_err(io::Error::other).and_then(|done: io::Result<_>| done)?);
    }
    examined.sort_by_key(|(index, _)| *index);
    Ok(examined.into_iter().map(|(_, examined)| examined).collect())
}

async fn examine(
    settings: NodeSettings,
    scripts: &Scripts,
    quarantine: Duration,
    measure: Duration,
    step: Duration,
) -> io::Result<ExaminedNode> {
    let name = settings.url.name();
    let (facts, mut line) = match probe(&settings, scripts, quarantine).await {
        Ok(probed) => probed,
        Err(failure) => return Ok(ExaminedNode::failed(name, failure)),
    };
    // A connection that breaks during the measurement counts as no connection.
    let readings = match read_clock(&mut line, measure).await? {
        Ok(readings) => readings,
        Err(failure) => return Ok(ExaminedNode::failed(name, failure)),
    };
    let clock = Clock::measure(&readings, step);
    Ok(match line.may_subscribe().await {
        Ok(may_subscribe) => {
            ExaminedNode { name, facts: Ok(facts), clock, may_subscribe, usage: usage(&settings, scripts).await }
        }
        Err(failure) => ExaminedNode { clock, ..ExaminedNode::failed(name, failure) },
    })
}

/// Readings of one node's clock: enough to show a step, and to make up for slow answers.
const READINGS: u32 = 60;
/// More frequent readings would only measure the load that they cause.
const MIN_PERIOD: Duration = Duration::from_millis(20);

async fn read_clock(line: &mut ClockLine, measure: Duration) -> io::Result<Result<Vec<Reading>, Failure>> {
    let timer = BootTimer::new()?;
    let (began, period) = (now(), (measure / READINGS).max(MIN_PERIOD));
    let mut readings: Vec<Reading> = Vec::new();
    loop {
        match line.read().await {
            Ok(reading) => readings.push(reading),
            // The missing right to use TIME is a finding of its own.
            Err(failure) if matches!(failure.kind.general(), Kind::Noperm | Kind::Unsupported) => {
                return Ok(Ok(readings));
            }
            Err(failure) => return Ok(Err(failure)),
        }
        let next = began + period * u32::try_from(readings.len()).unwrap_or(u32::MAX);
        if next > began + measure {
            return Ok(Ok(readings));
        }
        timer.arm(next)?;
        timer.fired().await?;
    }
}
