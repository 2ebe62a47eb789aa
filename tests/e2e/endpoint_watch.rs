//! A watch on a Service's EndpointSlices. It sees every version, including those that kube-proxy skips.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use crate::release::{LONG, Release};
use test_support::Process;
use test_support::wait::eventually;

/// A running watch.
pub struct EndpointWatch(Process);

impl EndpointWatch {
    /// Starts watching a release's Service, and returns when the current state has arrived.
    pub fn start(release: &Release<'_>) -> Self {
        let mut command = release.cluster.command("kubectl");
        command.args(["get", "--raw", &format!("{}&watch=true", release.endpoint_slices_path())]);
        let watch = Process::start("kubectl get --raw", command);
        eventually("the watch reports the EndpointSlice", LONG, || watch.stdout().into_iter().next());
        Self(watch)
    }

    /// Returns the duration of each period in which no endpoint had this condition: `ready` or `serving`.
    pub fn periods_without(&self, condition: &str) -> Vec<Duration> {
        let mut periods = Vec::new();
        let mut since = None;
        for (boot_ms, count) in self.counts(condition) {
            if count > 0 {
                periods.extend(since.take().map(|since| Duration::from_millis(boot_ms - since)));
            } else {
                since.get_or_insert(boot_ms);
            }
        }
        periods.extend(since.map(|_| Duration::MAX));
        periods
    }

    /// Returns the largest number of pods that were Ready together, including those that terminate.
    pub fn most_ready(&self) -> usize {
        self.most_with("serving")
    }

    /// Returns the largest number of endpoints that had this condition together.
    pub fn most_with(&self, condition: &str) -> usize {
        self.counts(condition).into_iter().map(|(_, count)| count).max().unwrap_or_default()
    }

    /// Returns the time of each change, and the number of endpoints that then had this condition.
    fn counts(&self, condition: &str) -> Vec<(u64, usize)> {
        assert!(self.0.ended().is_none(), "the watch has ended");
        let mut slices = BTreeMap::new();
        let mut counts = Vec::new();
        for line in self.0.stdout() {
            let event: Value = serde_json::from_str(&line.text).expect("a watch event");
            let endpoints = event["object"]["endpoints"].as_array().into_iter().flatten();
            let count = endpoints.filter(|endpoint| endpoint["conditions"][condition] == true).count();
            let count = if event["type"] == "DELETED" { 0 } else { count };
            slices.insert(event["object"]["metadata"]["name"].to_string(), count);
            counts.push((line.boot_ms, slices.values().sum()));
        }
        counts
    }
}
