//! The Prometheus metrics. Counters are incremented as events arrive, and time-dependent gauges are computed per
//! scrape.
//!
//! A gauge that the election sets would keep its value if the event loop hung. Each scrape therefore computes these
//! gauges from one [`Leadership`] snapshot and the current time, which also keeps them consistent with each other.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use prometheus::process_collector::ProcessCollector;
use prometheus::{Error, GaugeVec, HistogramVec, IntCounterVec, Registry, TextEncoder};

use crate::clock::{self, Moment};
use crate::driver::observer::Observer;
use crate::wall_clock;
use definition::{counter, gauge, histogram};
use publishing::{Code, Target};
use redleader_core::event::{AcquireOutcome, Event, ExtendOutcome, FormerOutcome, ReleaseOutcome, StepDown};
use redleader_core::labels;
use redleader_core::leadership::{Belief, Leadership, NodeView, State};
use redleader_core::name::Replica;
use redleader_core::reply::{Kind, NodeIndex, Op};

mod definition;
#[cfg(feature = "program")]
pub mod proxy;
pub mod publishing;
mod series;

pub use definition::{DEFINITIONS, Definition};

/// The media type of `/metrics`.
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The `holder` label for a holder that is not redleader. Its owner value may be secret, and changes with every lock.
const FOREIGN: &str = "foreign";

/// Histogram buckets. Each bucket adds a series per replica, so there are few, concentrated around the expected values.
const ACQUIRE_DURATIONS: &[f64] = &[0.01, 0.1, 1.0];
/// Up to 1 s, each bound is at most twice the previous one, which limits the error of an estimated percentile.
const EXTEND_DURATIONS: &[f64] =
    &[0.001, 0.002, 0.0025, 0.005, 0.01, 0.015, 0.025, 0.05, 0.1, 0.2, 0.25, 0.4, 0.5, 1.0, 5.0];
/// Buckets of the per-node latency. 0.4 is the default node timeout.
const COMMAND_DURATIONS: &[f64] = &[0.001, 0.005, 0.025, 0.1, 0.25, 0.4, 1.0, 5.0];
const RATIOS: &[f64] = &[0.3, 0.6, 0.9];
const GAPS: &[f64] = &[0.01, 0.1, 1.0, 10.0, 30.0, 100.0, 1000.0];

/// The metrics of one replica. It is cheap to clone, and all clones share the same series.
#[derive(Clone, Debug)]
pub struct Metrics(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    lock: String,
    identity: String,
    nodes: Vec<String>,
    registry: Registry,
    counts: Counts,
    lag: Mutex<Lag>,
    /// True if the Lease shows another leader at the same time.
    has_rival: AtomicBool,
}

impl Metrics {
    /// Creates the metrics of `replica`, with every counter at 0. `nodes` are the node names in the configured order.
    ///
    /// # Errors
    /// Fails if the metric definitions conflict, which the tests rule out.
    pub fn new(replica: &Replica, nodes: &[String]) -> Result<Self, Error> {
        let registry = Registry::new();
        let counts = Counts::new(&registry)?;
        counts.start_at_zero(replica.lock.as_str(), nodes);
        registry.register(Box::new(ProcessCollector::for_self()))?;
        Ok(Self(Arc::new(Inner {
            lock: replica.lock.to_string(),
            identity: replica.identity.to_string(),
            nodes: nodes.to_vec(),
            registry,
            counts,
            lag: Mutex::new(Lag::default()),
            has_rival: AtomicBool::new(false),
        })))
    }

    /// Creates the metrics of a Kubernetes publisher, which starts as pending.
    #[must_use]
    pub fn publisher(&self, target: Target) -> PublisherMetrics {
        for code in Code::ALL {
            self.0.counts.publish_errors.with_label_values(&[target.as_str(), code.as_str()]);
        }
        let metrics = PublisherMetrics { metrics: self.clone(), target };
        metrics.pending(true);
        metrics
    }

    /// Creates the metrics of the proxy.
    ///
    /// # Errors
    /// Fails if they already exist.
    #[cfg(feature = "program")]
    pub fn proxy(&self) -> Result<proxy::ProxyMetrics, Error> {
        proxy::ProxyMetrics::new(&self.0.registry, &self.0.lock)
    }

    /// Records whether another replica leads at the same time, which means that its list of nodes differs.
    pub fn set_rival(&self, has_rival: bool) {
        self.0.has_rival.store(has_rival, Ordering::Relaxed);
    }

    /// Sets the number of priorities above this replica's.
    pub fn set_rank(&self, rank: u8) {
        self.0.counts.higher_priorities.with_label_values(&[self.0.lock.as_str()]).set(f64::from(rank));
    }

    /// Sets the timeout of a request to the backend.
    pub fn set_node_timeout(&self, timeout: Duration) {
        self.0.counts.node_timeout.with_label_values(&[self.0.lock.as_str()]).set(timeout.as_secs_f64());
    }

    /// Sets the number of lines that the log has dropped.
    pub fn set_dropped_lines(&self, lines: u64) {
        let dropped = self.0.counts.log_lines_dropped.with_label_values(NO_LABELS);
        dropped.inc_by(lines.saturating_sub(dropped.get()));
    }

    /// Records whether the replica has a known reason for being unready.
    pub fn set_unready(&self, is_unready: bool) {
        self.0.counts.unready.with_label_values(&[self.0.lock.as_str()]).set(one_if(is_unready));
    }

    /// Counts an automatic handover.
    pub fn auto_handover(&self, cause: HandoverCause) {
        self.0.counts.auto_handovers.with_label_values(&[self.0.lock.as_str(), cause.as_str()]).inc();
    }

    /// Counts a failed write of the leadership file.
    pub fn leadership_file_error(&self) {
        self.0.counts.leadership_file_errors.with_label_values(&[self.0.lock.as_str()]).inc();
    }

    /// Renders the body of `/metrics` at `now`. `last_tick` is the time at which the event loop last ran.
    #[must_use]
    pub fn render(&self, leadership: &Leadership, now: Moment, last_tick: Moment) -> String {
        let mut gauges = Gauges::default();
        gauges.set(definition::BUILD_INFO, &[env!("CARGO_PKG_VERSION")], 1.0);
        gauges.set_lock(&self.0, leadership, now);
        for node in &leadership.nodes {
            gauges.set_node(node, now);
        }
        gauges.set(definition::LOOP_AGE, NO_LABELS, now.since(last_tick).as_secs_f64());
        let lag = self.0.lag.lock().unwrap_or_else(PoisonError::into_inner).worst(now);
        gauges.set(definition::LOOP_LAG, NO_LABELS, lag.as_secs_f64());
        let mut families = self.0.registry.gather();
        for family in gauges.registry.gather() {
            families.insert(families.partition_point(|other| other.name() < family.name()), family);
        }
        series::drop_rare_buckets(&mut families);
        // Encoding fails only for an inconsistent family. A scrape must not crash the leader over that.
        TextEncoder::new().encode_to_string(&families).unwrap_or_else(|error| format!("# {error}\n"))
    }
}

impl Observer for Metrics {
    fn event(&self, event: &Event) {
        let (counts, lock) = (&self.0.counts, self.0.lock.as_str());
        let transition = |which: Transition| counts.transitions.with_label_values(&[lock, which.as_str()]).inc();
        match event {
            Event::Elected { gap, .. } => {
                transition(Transition::Elected);
                if let Some(gap) = gap {
                    counts.failover_gap.with_label_values(&[lock]).observe(gap.as_secs_f64());
                }
            }
            Event::SteppedDown { reason, .. } => {
                transition(Transition::SteppedDown);
                counts.stepdowns.with_label_values(&[lock, reason.as_str()]).inc();
            }
            Event::HolderChanged { .. } => transition(Transition::HolderChanged),
            Event::Acquire { outcome, took } => {
                let labels = [lock, outcome.as_str()];
                counts.acquire_attempts.with_label_values(&labels).inc();
                counts.acquire_duration.with_label_values(&labels).observe(took.as_secs_f64());
            }
            Event::Extend { outcome, took, margin_left } => {
                let labels = [lock, outcome.as_str()];
                counts.extend_attempts.with_label_values(&labels).inc();
                counts.extend_duration.with_label_values(&labels).observe(took.as_secs_f64());
                if let Some(thousandths) = margin_left {
                    counts.extend_margin.with_label_values(&[lock]).observe(f64::from(*thousandths) / 1000.0);
                }
            }
            Event::Release { outcome, .. } => {
                counts.release_attempts.with_label_values(&[lock, outcome.as_str()]).inc();
            }
            Event::Former { outcome, .. } => counts.former_locks.with_label_values(&[lock, outcome.as_str()]).inc(),
            // Shown by gauges, counted by `node_failed`, or only logged.
            Event::SteppingDown { .. }
            | Event::NotReleased { .. }
            | Event::Evicts { .. }
            | Event::Node { .. }
            | Event::NodeLost { .. }
            | Event::NodeRefilled { .. }
            | Event::NodeQuarantined { .. }
            | Event::ClockStepped { .. }
            | Event::NoExpiry { .. }
            | Event::Quarantine { .. }
            | Event::ListMismatch { .. } => {}
        }
    }

    fn node_answered(&self, node: NodeIndex, op: Op, took: Duration) {
        if let Some(node) = self.0.nodes.get(node) {
            self.0.counts.node_command.with_label_values(&[node.as_str(), op.as_str()]).observe(took.as_secs_f64());
        }
    }

    fn node_failed(&self, node: NodeIndex, kind: Kind) {
        if let Some(node) = self.0.nodes.get(node) {
            self.0.counts.node_errors.with_label_values(&[node.as_str(), kind.as_str()]).inc();
        }
    }

    fn loop_late(&self, lag: Duration) {
        self.0.lag.lock().unwrap_or_else(PoisonError::into_inner).record(lag, clock::now());
    }
}

const NO_LABELS: &[&str] = &[];

/// The metrics of one publisher.
#[derive(Clone, Debug)]
pub struct PublisherMetrics {
    metrics: Metrics,
    target: Target,
}

impl PublisherMetrics {
    /// Returns the publisher's target.
    #[must_use]
    pub const fn target(&self) -> Target {
        self.target
    }

    /// Records whether the published state differs from the actual state.
    pub fn pending(&self, is_pending: bool) {
        self.metrics.0.counts.publish_pending.with_label_values(&[self.target.as_str()]).set(one_if(is_pending));
    }

    /// Counts a request that failed.
    pub fn failed(&self, code: Code) {
        self.metrics.0.counts.publish_errors.with_label_values(&[self.target.as_str(), code.as_str()]).inc();
    }
}

labels! {
    /// The events that `transitions_total` counts.
    enum Transition {
        Elected = "elected",
        SteppedDown = "stepped-down",
        HolderChanged = "holder-changed",
    }
}

labels! {
    /// The cause of an automatic handover, in the metrics and the log.
    pub enum HandoverCause {
        /// The leader's app is missing or fails its probe.
        AppUnready = "app-unready",
        /// The leader's pod is not in the Service.
        Unreachable = "unreachable",
        /// A rollout waits for a standby of another revision to lead.
        Rollout = "rollout",
    }
}

/// The largest event loop lag in the current and the previous minute. Scrapes do not reset it, so every scraper sees
/// it.
#[derive(Debug, Default)]
struct Lag {
    current: Duration,
    previous: Duration,
    /// The minute of `current`, counted from the clock's origin.
    minute: u64,
}

impl Lag {
    fn record(&mut self, lag: Duration, now: Moment) {
        self.advance(now);
        self.current = self.current.max(lag);
    }

    fn worst(&mut self, now: Moment) -> Duration {
        self.advance(now);
        self.current.max(self.previous)
    }

    fn advance(&mut self, now: Moment) {
        let minute = now.since(Moment::default()).as_secs() / 60;
        // A scrape may have read the clock before the event loop did.
        if minute <= self.minute {
            return;
        }

        let previous = if minute == self.minute + 1 { self.current } else { Duration::ZERO };
        *self = Self { current: Duration::ZERO, previous, minute };
    }
}

/// The metrics that are updated by events.
#[derive(Debug)]
struct Counts {
    transitions: IntCounterVec,
    stepdowns: IntCounterVec,
    auto_handovers: IntCounterVec,
    acquire_attempts: IntCounterVec,
    extend_attempts: IntCounterVec,
    release_attempts: IntCounterVec,
    former_locks: IntCounterVec,
    acquire_duration: HistogramVec,
    extend_duration: HistogramVec,
    extend_margin: HistogramVec,
    failover_gap: HistogramVec,
    node_command: HistogramVec,
    node_errors: IntCounterVec,
    leadership_file_errors: IntCounterVec,
    publish_errors: IntCounterVec,
    /// Updated from the log's own count at each scrape.
    log_lines_dropped: IntCounterVec,
    /// Set at each scrape.
    unready: GaugeVec,
    /// Set once.
    higher_priorities: GaugeVec,
    /// Set once.
    node_timeout: GaugeVec,
    /// Set by the publishers, because it does not depend on time.
    publish_pending: GaugeVec,
}

impl Counts {
    fn new(registry: &Registry) -> Result<Self, Error> {
        Ok(Self {
            transitions: counter(registry, definition::TRANSITIONS)?,
            stepdowns: counter(registry, definition::STEPDOWNS)?,
            auto_handovers: counter(registry, definition::AUTO_HANDOVERS)?,
            acquire_attempts: counter(registry, definition::ACQUIRE_ATTEMPTS)?,
            extend_attempts: counter(registry, definition::EXTEND_ATTEMPTS)?,
            release_attempts: counter(registry, definition::RELEASE_ATTEMPTS)?,
            former_locks: counter(registry, definition::FORMER_LOCKS)?,
            acquire_duration: histogram(registry, definition::ACQUIRE_DURATION, ACQUIRE_DURATIONS)?,
            extend_duration: histogram(registry, definition::EXTEND_DURATION, EXTEND_DURATIONS)?,
            extend_margin: histogram(registry, definition::EXTEND_MARGIN, RATIOS)?,
            failover_gap: histogram(registry, definition::FAILOVER_GAP, GAPS)?,
            node_command: histogram(registry, definition::NODE_COMMAND, COMMAND_DURATIONS)?,
            node_errors: counter(registry, definition::NODE_ERRORS)?,
            leadership_file_errors: counter(registry, definition::LEADERSHIP_FILE_ERRORS)?,
            log_lines_dropped: counter(registry, definition::LOG_LINES_DROPPED)?,
            publish_errors: counter(registry, definition::PUBLISH_ERRORS)?,
            unready: gauge(registry, definition::UNREADY)?,
            higher_priorities: gauge(registry, definition::HIGHER_PRIORITIES)?,
            node_timeout: gauge(registry, definition::NODE_TIMEOUT)?,
            publish_pending: gauge(registry, definition::PUBLISH_PENDING)?,
        })
    }

    /// Creates every counter and histogram, because `rate` and `increase` do not see the event that creates a series.
    fn start_at_zero(&self, lock: &str, nodes: &[String]) {
        for event in Transition::ALL {
            self.transitions.with_label_values(&[lock, event.as_str()]);
        }
        self.unready.with_label_values(&[lock]);
        self.higher_priorities.with_label_values(&[lock]);
        self.node_timeout.with_label_values(&[lock]);
        for reason in StepDown::ALL {
            self.stepdowns.with_label_values(&[lock, reason.as_str()]);
        }
        for cause in HandoverCause::ALL {
            self.auto_handovers.with_label_values(&[lock, cause.as_str()]);
        }
        for outcome in AcquireOutcome::ALL {
            self.acquire_attempts.with_label_values(&[lock, outcome.as_str()]);
            self.acquire_duration.with_label_values(&[lock, outcome.as_str()]);
        }
        for outcome in ExtendOutcome::ALL {
            self.extend_attempts.with_label_values(&[lock, outcome.as_str()]);
            self.extend_duration.with_label_values(&[lock, outcome.as_str()]);
        }
        for outcome in ReleaseOutcome::ALL {
            self.release_attempts.with_label_values(&[lock, outcome.as_str()]);
        }
        for outcome in FormerOutcome::ALL {
            self.former_locks.with_label_values(&[lock, outcome.as_str()]);
        }
        self.log_lines_dropped.with_label_values(NO_LABELS);
        self.extend_margin.with_label_values(&[lock]);
        self.failover_gap.with_label_values(&[lock]);
        self.leadership_file_errors.with_label_values(&[lock]);
        for node in nodes {
            for op in Op::ALL {
                self.node_command.with_label_values(&[node.as_str(), op.as_str()]);
            }
            for kind in Kind::ALL {
                self.node_errors.with_label_values(&[node.as_str(), kind.as_str()]);
            }
        }
    }
}

/// The gauges of one scrape.
#[derive(Default)]
struct Gauges {
    registry: Registry,
    created: Vec<(Definition, GaugeVec)>,
}

impl Gauges {
    /// Sets a gauge. A value of `None` omits the series.
    fn set(&mut self, of: Definition, labels: &[&str], value: impl Into<Option<f64>>) {
        let Some(value) = value.into() else { return };
        if let Some((_, known)) = self.created.iter().find(|(created, _)| *created == of) {
            known.with_label_values(labels).set(value);
        } else if let Ok(new) = gauge(&self.registry, of) {
            // A test shows that every definition is valid.
            new.with_label_values(labels).set(value);
            self.created.push((of, new));
        }
    }

    fn set_lock(&mut self, names: &Inner, leadership: &Leadership, now: Moment) {
        let lock = &[names.lock.as_str()];
        let leading = leadership.is_leading(now);
        self.set(definition::IS_LEADER, lock, one_if(leading));
        self.set(definition::MASTER_STATUS, lock, one_if(leading));
        let present = leadership.state(now);
        for state in State::ALL {
            self.set(definition::STATE, &[lock[0], state.as_str()], one_if(state == present));
        }

        let belief = leadership.belief.as_ref().filter(|_| leading);
        let other = leadership.holder(now).filter(|_| !leading);
        let holder = match other {
            Some(other) => Some(other.owner.identity().unwrap_or(FOREIGN)),
            None => leading.then_some(names.identity.as_str()),
        };
        if let Some(holder) = holder {
            self.set(definition::HOLDER_INFO, &[lock[0], holder], 1.0);
        }
        if let Some(name) = leadership.foreign_holder(now) {
            self.set(definition::FOREIGN_HOLDER_INFO, &[lock[0], name], 1.0);
        }
        let token = belief.map(|belief| belief.token).or_else(|| other.and_then(|other| other.token));
        // Exact: a token is below 2^53.
        self.set(definition::FENCING_TOKEN, lock, token.map(|token| token as f64));
        let at = |moment: fn(&Belief) -> Moment| belief.map(|belief| wall_clock::seconds_of(moment(belief), now));
        self.set(definition::LEASE_EXPIRY, lock, at(|belief| belief.deadline));
        self.set(definition::LEADER_SINCE, lock, at(|belief| belief.since));
        self.set(definition::LAST_EXTEND, lock, at(|belief| belief.extended_at));

        self.set(definition::APP_HEALTHY, lock, leadership.app_healthy.map(one_if));
        self.set(definition::QUORUM_REQUIRED, lock, leadership.quorum as f64);
        self.set(definition::QUORUM_REACHABLE, lock, leadership.reachable() as f64);
        let lists_differ = leadership.list_mismatch || names.has_rival.load(Ordering::Relaxed);
        self.set(definition::LIST_MISMATCH, lock, one_if(lists_differ));
        self.set(definition::QUARANTINE, lock, leadership.quarantine.as_secs_f64());
    }

    fn set_node(&mut self, node: &NodeView, now: Moment) {
        let name = &[node.name.as_str()];
        let quarantined = node.quarantined_until.is_some_and(|until| now < until);
        self.set(definition::NODE_UP, name, one_if(node.up));
        self.set(definition::NODE_QUARANTINED, name, one_if(quarantined));
        self.set(definition::NODE_EVICTS, name, one_if(node.evicts));
        let offset = node.clock_offset_us.map(|micros| micros as f64 / 1e6);
        self.set(definition::NODE_CLOCK_OFFSET, name, offset);
        let rate = node.clock_rate_ppm.map(|ppm| 1.0 + ppm as f64 / 1e6);
        self.set(definition::NODE_CLOCK_RATE, name, rate);
    }
}

fn one_if(yes: bool) -> f64 {
    f64::from(u8::from(yes))
}

#[cfg(test)]
mod tests;
