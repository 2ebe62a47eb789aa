//! Firewall rules between a pod and the API server, its kubelet or Redis, in the cluster's network namespace.

use std::process::{Command, Output};

use crate::cluster::must_succeed;

/// The API server's own port. The rules apply after the Service's address has been translated.
const PORT: &str = "6443";

/// A set of iptables rules, which are removed on drop.
pub struct Firewall(Vec<Vec<String>>);

impl Firewall {
    /// Drops all packets from this pod to the API server.
    pub fn around(address: &str) -> Self {
        Self::new(vec![words(&["INPUT", "-s", address, "-p", "tcp", "--dport", PORT, "-j", "DROP"])])
    }

    /// Drops all packets from this pod to Redis nodes.
    pub fn before_redis(address: &str) -> Self {
        Self::new(vec![words(&["FORWARD", "-s", address, "-p", "tcp", "--dport", "6379", "-j", "DROP"])])
    }

    /// Drops the kubelet's probes of this pod's redleader, and the test's own requests too.
    pub fn against_probes(address: &str) -> Self {
        Self::new(vec![words(&["OUTPUT", "-d", address, "-p", "tcp", "--dport", "9797", "-j", "DROP"])])
    }

    /// Drops packets in both directions on this pod's open connections to the API server, but not on new ones. Also
    /// returns the number of connections.
    pub fn across_open_flows(address: &str) -> (Self, usize) {
        let ports = open_flows(address);
        let mut rules = Vec::new();
        for port in &ports {
            let there = ["INPUT", "-s", address, "-p", "tcp", "--sport", port, "--dport", PORT, "-j", "DROP"];
            let back = ["OUTPUT", "-d", address, "-p", "tcp", "--sport", PORT, "--dport", port, "-j", "DROP"];
            rules.extend([words(&there), words(&back)]);
        }
        (Self::new(rules), ports.len())
    }

    fn new(rules: Vec<Vec<String>>) -> Self {
        for rule in &rules {
            must_succeed("iptables", iptables("-I", rule));
        }
        Self(rules)
    }
}

impl Drop for Firewall {
    fn drop(&mut self) {
        for rule in &self.0 {
            let _ = iptables("-D", rule);
        }
    }
}

fn words(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| (*word).to_owned()).collect()
}

fn iptables(what: &str, rule: &[String]) -> Output {
    Command::new("iptables").args(["-w", what]).args(rule).output().expect("iptables is there")
}

/// Returns the source ports of a pod's connections to the API server, from conntrack.
fn open_flows(address: &str) -> Vec<String> {
    let words = ["-L", "-p", "tcp", "-s", address, "--state", "ESTABLISHED"];
    let output = Command::new("conntrack").args(words).output().expect("conntrack is there");
    let report = must_succeed("conntrack", output);
    let to_api = report.lines().filter(|line| line.contains(&format!("sport={PORT} ")));
    to_api.filter_map(|line| line.split("sport=").nth(1)?.split(' ').next().map(str::to_owned)).collect()
}
