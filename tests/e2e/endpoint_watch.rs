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
        let path = format!("/apis/discovery.k8s.io/v1/namespaces/{}/endpointslices", release.name);
        let query = format!("watch=true&labelSelector=kubernetes.io%2Fservice-name%3D{}", release.name);
        let mut command = release.cluster.command("kubectl");
        command.args(["get", "--raw", &format!("{path}?{query}")]);
        let watch = Process::start("kubectl get --raw", command);
        eventually("the watch reports the EndpointSlice", LONG, || watch.stdout().into_iter().next());
        Self(watch)
    }

    /// Returns the duration of each period in which no endpoint had this condition: `ready` or `serving`.
    pub fn periods_without(&self, condition: &str) -> Vec<Duration> {
        assert!(self.0.ended().is_none(), "the watch has ended");
        let (mut slices, mut periods, mut since) = (BTreeMap::new(), Vec::new(), None);
        for line in self.0.stdout() {
            let event: Value = serde_json::from_str(&line.text).expect("a watch event");
            let mut endpoints = event["object"]["endpoints"].as_array().into_iter().flatten();
            let has_one = endpoints.any(|endpoint| endpoint["conditions"][condition] == true);
            slices.insert(event["object"]["metadata"]["name"].to_string(), has_one && event["type"] != "DELETED");
            if slices.values().any(|has_one| *has_one) {
                periods.extend(since.take().map(|since| Duration::from_millis(line.boot_ms - since)));
            } else {
                since.get_or_insert(line.boot_ms);
            }
        }
        periods.extend(since.map(|_| Duration::MAX));
        periods
    }
}
