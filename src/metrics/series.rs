//! Limits the cardinality of histograms. Each bucket is a series per replica, and a fleet has hundreds of replicas.

use prometheus::proto::{Histogram, Metric, MetricFamily};

use super::definition;
use redleader_core::event::AcquireOutcome;
use redleader_core::reply::Op;

/// Keeps buckets only for the periodic node commands and for successful attempts. Other commands and attempts are rare,
/// and keep only their count and sum.
pub(super) fn drop_rare_buckets(families: &mut [MetricFamily]) {
    for family in families {
        let with_buckets: &[&str] = if family.name() == definition::NODE_COMMAND.name {
            &[Op::Extend.as_str(), Op::Check.as_str()]
        } else if family.name() == definition::ACQUIRE_DURATION.name {
            &[AcquireOutcome::Won.as_str()]
        } else {
            continue;
        };

        for metric in family.mut_metric().iter_mut().filter(|metric| !has_label(metric, with_buckets)) {
            // If an application enables the feature `protobuf`, the getter returns a wrapper around the histogram.
            let mut histogram = Histogram::clone(metric.get_histogram());
            histogram.set_bucket(Vec::new());
            metric.set_histogram(histogram);
        }
    }
}

fn has_label(metric: &Metric, values: &[&str]) -> bool {
    metric.get_label().iter().any(|label| matches!(label.name(), "op" | "outcome") && values.contains(&label.value()))
}
