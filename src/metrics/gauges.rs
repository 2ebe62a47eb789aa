//! The gauges that each scrape computes from a leadership snapshot and the current time.

use prometheus::{GaugeVec, Registry};

use super::definition::{self, Definition, gauge};
use crate::clock::Moment;
use crate::clock::wall_clock;
use crate::named_work::WorkStatus;
use redleader_core::backend_kind::BackendKind;
use redleader_core::leadership::{Leadership, NodeView, State};

/// The `holder` label for a holder that is not redleader. Its owner value may be secret, and changes with every lock.
const FOREIGN: &str = "foreign";

/// The gauges of one scrape.
#[derive(Default)]
pub(super) struct Gauges {
    pub(super) registry: Registry,
    created: Vec<(Definition, GaugeVec)>,
}

impl Gauges {
    /// Sets a gauge. A value of `None` omits the series.
    pub(super) fn set(&mut self, of: Definition, labels: &[&str], value: impl Into<Option<f64>>) {
        let Some(value) = value.into() else { return };
        if let Some((_, known)) = self.created.iter().find(|(created, _)| *created == of) {
            known.with_label_values(labels).set(value);
        } else if let Ok(new) = gauge(&self.registry, of) {
            // A test shows that every definition is valid.
            new.with_label_values(labels).set(value);
            self.created.push((of, new));
        }
    }

    /// Sets the gauges of the lock `name`, as the replica `identity` sees it.
    pub(super) fn set_lock(
        &mut self,
        name: &str,
        identity: &str,
        has_rival: bool,
        leadership: &Leadership,
        now: Moment,
    ) {
        let lock = &[name];
        let is_leading = leadership.is_leading(now);
        self.set(definition::IS_LEADER, lock, one_if(is_leading));
        self.set(definition::MASTER_STATUS, lock, one_if(is_leading));

        let current = leadership.state(now);
        for state in State::ALL {
            self.set(definition::STATE, &[name, state.as_str()], one_if(state == current));
        }

        // A token is below 2^53, so it is exact as an `f64`.
        if is_leading {
            self.set(definition::HOLDER_INFO, &[name, identity], 1.0);
            if let Some(belief) = &leadership.belief {
                self.set(definition::FENCING_TOKEN, lock, belief.token as f64);
                self.set(definition::LEASE_EXPIRY, lock, wall_clock::seconds_of(belief.deadline, now));
                self.set(definition::LEADER_SINCE, lock, wall_clock::seconds_of(belief.since, now));
                self.set(definition::LAST_EXTEND, lock, wall_clock::seconds_of(belief.extended_at, now));
            }
        } else if let Some(holder) = leadership.holder(now) {
            self.set(definition::HOLDER_INFO, &[name, holder.owner.identity().unwrap_or(FOREIGN)], 1.0);
            self.set(definition::FENCING_TOKEN, lock, holder.token.map(|token| token as f64));
        }
        if let Some(holder) = leadership.foreign_holder(now) {
            self.set(definition::FOREIGN_HOLDER_INFO, &[name, holder], 1.0);
        }

        self.set(definition::APP_HEALTHY, lock, leadership.app_healthy.map(one_if));
        self.set(definition::QUORUM_REQUIRED, lock, leadership.quorum as f64);
        self.set(definition::QUORUM_REACHABLE, lock, leadership.reachable() as f64);
        let lists_differ = leadership.list_mismatch || has_rival;
        self.set(definition::LIST_MISMATCH, lock, one_if(lists_differ));
        self.set(definition::QUARANTINE, lock, leadership.quarantine.as_secs_f64());
    }

    /// Sets the gauges of a piece of named work, which only a leader has.
    pub(super) fn set_work(&mut self, lock: &str, status: &WorkStatus) {
        let Some(silence) = status.silence else { return };
        let labels = &[lock, &status.name];
        self.set(definition::WORK_RUNNING, labels, one_if(status.is_running));
        self.set(definition::WORK_SILENCE, labels, silence.as_secs_f64());
        self.set(definition::WORK_STALLS_AFTER, labels, status.stalls_after.as_secs_f64());
    }

    pub(super) fn set_node(&mut self, node: &NodeView, backend: BackendKind, now: Moment) {
        let name = &[node.name.as_str()];
        let quarantined = node.quarantined_until.is_some_and(|until| now < until);
        // Such a Redis node answers, but is as useless for a quorum as one that is down.
        let is_void = backend == BackendKind::Redis && (node.error.is_some() || node.no_expiry);
        self.set(definition::NODE_UP, name, one_if(node.up && !is_void));
        self.set(definition::NODE_QUARANTINED, name, one_if(quarantined));
        self.set(definition::NODE_EVICTS, name, one_if(node.evicts));

        let offset = node.clock_offset_us.map(|micros| micros as f64 / 1e6);
        self.set(definition::NODE_CLOCK_OFFSET, name, offset);
        let rate = node.clock_rate_ppm.map(|ppm| 1.0 + ppm as f64 / 1e6);
        self.set(definition::NODE_CLOCK_RATE, name, rate);
    }
}

pub(super) fn one_if(yes: bool) -> f64 {
    f64::from(u8::from(yes))
}
