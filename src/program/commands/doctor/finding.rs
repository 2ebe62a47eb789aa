//! The table of problems that `doctor` can detect, and the findings that report them.

use serde::{Serialize, Serializer};

use crate::program::commands::observe::UNUSED_REMEDY;
use redleader_core::reply::Kind;

/// The severity of a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Severity {
    /// The election works, but not as well as it could.
    Warning,
    /// A node cannot vote, or the configuration is unsafe.
    Refused,
}

/// Defines [`Problem`] from the table below. Each row has the finding ID, the severity, the effect and the fix.
macro_rules! problems {
    ($($(#[$doc:meta])* $name:ident $word:literal $severity:ident $cost:literal $remedy:literal;)*) => {
        /// A kind of problem.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(super) enum Problem {
            /// The node cannot vote, for this reason.
            Void(Kind),
            $($(#[$doc])* $name,)*
        }

        impl Problem {
            /// Returns the finding ID, which appears in JSON output.
            pub(super) const fn as_str(self) -> &'static str {
                match self {
                    Self::Void(kind) => kind.as_str(),
                    $(Self::$name => $word,)*
                }
            }

            pub(super) const fn severity(self) -> Severity {
                match self {
                    Self::Void(_) => Severity::Refused,
                    $(Self::$name => Severity::$severity,)*
                }
            }

            /// Returns the effect.
            pub(super) const fn cost(self) -> &'static str {
                match self {
                    Self::Void(Kind::SameNode) => "one server has one vote, since two votes could elect two leaders",
                    Self::Void(Kind::Clock) => "it has no vote, or fencing tokens could decrease after a loss of data",
                    Self::Void(Kind::Replicated) => "a failover can cause two leaders, so a new replica does not campaign",
                    Self::Void(_) => "no vote from there, so fewer of the other Redis nodes may fail",
                    $(Self::$name => $cost,)*
                }
            }

            /// Returns the fix.
            pub(super) const fn remedy(self) -> &'static str {
                match self {
                    Self::Void(kind) => kind.remedy(),
                    $(Self::$name => $remedy,)*
                }
            }
        }
    };
}

problems! {
    /// Memory is full.
    Memory "oom" Warning
        "it has no vote for a new leader; the current leader can still extend"
        "raise maxmemory if the host has room, or use a separate server for locks";
    /// The quarantine is too short for the current holder's TTL.
    Quarantine "quarantine-short" Refused
        "there can be two leaders after nodes restart"
        "raise --quarantine on all replicas first";
    /// The planned list differs by more than one node.
    Next "next" Refused
        "there can be two leaders while both lists are in use"
        "change one node at a time, or stop all replicas for one quarantine";
    /// The server may evict the lock's keys.
    Eviction "eviction" Warning
        "the server may evict the lock's keys, and on a quorum that can end the leadership"
        "use a separate server for locks, with maxmemory-policy noeviction; on a shared server, that policy rejects \
         every application's writes when memory is full";
    /// A Redis replica can be promoted without the latest grants.
    Replicas "replicas" Warning
        "after a failover, as by Sentinel, there can be two leaders while this address still reaches the old primary"
        "use independent Redis nodes without failover, or check fencing tokens in your data store";
    /// The evidence of a promotion may disappear before any script has seen it.
    BacklogTtl "backlog-ttl" Warning
        "a promotion can go unnoticed, and then there can be two leaders"
        "set repl-backlog-ttl to 0, or to at least the quarantine";
    /// Databases were swapped.
    Swapdb "swapdb" Warning
        "if an older copy of the lock's database comes back, there can be two leaders"
        "keep the lock in a database that is never swapped or restored";
    /// A lock of this name is held in another database.
    OtherDatabase "other-database" Warning
        "each database has a lock and a leader of its own"
        "use the same database in --redis on all replicas, or another --lock for another workload";
    /// Some replies, but not all, took longer than the node timeout.
    LateReply "late-reply" Warning
        "a late reply is no vote, so an extend or an election may have to be repeated"
        "check the server's load and the network for packet loss, or raise --node-timeout on all replicas";
    /// The clock stepped.
    ClockStep "clock-step" Warning
        "the lock can expire too early or too late, so the node has no vote for one quarantine"
        "configure NTP there to slew the clock and not to step it";
    /// The clock differs from those of the other nodes.
    ClockOffset "clock-offset" Warning
        "beyond half a quarantine, the node has no vote"
        "check NTP there";
    /// The clock is fast or slow.
    ClockRate "clock-rate" Warning
        "beyond the clock margin, there can be two leaders"
        "check the clock of that host, or raise --clock-margin on all replicas";
    /// There is only one node. INFO need not show that its address can fail over.
    OneNode "few-nodes" Warning
        "if it fails, there is no leader; if its address fails over in a network partition, there can be two leaders"
        "use 3 independent Redis nodes, adding one in each rollout, or check fencing tokens in your data store";
    /// There are only two nodes.
    FewNodes "few-nodes" Warning
        "if one Redis node fails, there is no leader"
        "use 3 Redis nodes to tolerate 1 failure, 5 to tolerate 2";
    /// The number of nodes is even.
    EvenNodes "even-nodes" Warning
        "the last node adds cost, but no tolerance for failures"
        "use 3 Redis nodes to tolerate 1 failure, 5 to tolerate 2";
    /// All nodes are on one host.
    OneHost "one-host" Warning
        "if the host fails, there is no leader"
        "run the Redis nodes on different hosts";
    /// Replicas cannot publish or receive releases.
    Channel "channel" Warning
        "a handover takes up to ttl/2 instead of milliseconds"
        "allow the lock's channel, with PUBLISH and SUBSCRIBE";
    /// Scripts may not call INFO.
    ScriptInfo "script-info" Warning
        "each vote takes four more requests, to check that the server has not changed"
        "none needed; allow INFO in scripts to save the requests";
    /// TIME is not available, but the scripts get the time from INFO.
    Time "time" Warning
        "if the target of a handover is gone, there is no leader for up to one TTL; doctor cannot measure the clock"
        "allow TIME, with +time in the ACL";
    /// EVALSHA is not available.
    Evalsha "evalsha" Warning
        "safe, but each request carries a whole script"
        "allow EVALSHA, or connect without the proxy";
    /// The lock's key has no expiry.
    NoExpiry "no-expiry" Warning
        "the key never expires, so the node has no vote"
        "DEL the key if no other application needs it, or stop all replicas and choose another --lock";
    /// Another client holds the lock.
    Foreign "foreign" Warning
        "with other clients, a restart that loses data can lead to two holders"
        "use redleader for all contenders, or stop all replicas and choose another --lock";
    /// The holder uses a different node list.
    List "list" Warning
        "there can be two leaders if the lists differ by more than one node"
        "use the same --redis on all replicas, in the same spelling";
    /// The holder uses a different TTL.
    Ttl "ttl" Warning
        "the quarantine follows the longer TTL"
        "use the same --ttl on all replicas";
    /// The node is in quarantine.
    Quarantined "quarantined" Warning
        "its vote does not count yet, since it may have forgotten a grant"
        "wait, and restart Redis nodes one at a time";
    /// The service account lacks RBAC permissions on the Lease.
    LeasePermissions "lease-rights" Refused
        "no leader can be elected"
        "add them to the Role of the service account or user";
    /// The service account may not watch the Lease.
    LeaseWatch "lease-rights" Warning
        "a handover takes seconds instead of milliseconds"
        "add them to the Role of the service account or user";
    /// The API server rejects or alters a write of the Lease.
    LeaseWrite "lease-write" Refused
        "no leader can be elected, and a current leader may lose the lock"
        "exempt the Lease from the quota, policy or webhook that the message names, or repair its namespace or etcd";
    /// The API server is too slow for the TTL.
    SlowApi "slow-api" Warning
        "extends can time out, and then the leader steps down"
        "raise --ttl on all replicas";
    /// Another client holds the Lease with a shorter duration.
    ShortDuration "short-duration" Warning
        "client-go up to v0.26 waits only for its own duration, so there can be two leaders"
        "lower --ttl to that duration until those replicas are gone";
    /// The leader does not admit calls from this replica's proxy.
    Proxy "proxy" Warning
        "requests to that port are held, and then fail"
        "use the same --proxy on all replicas, and allow their peer ports in network policies";
    /// The app behind the leader's proxy does not serve.
    ProxiedApp "proxy" Warning
        "requests are held, and then fail"
        "read the app's log on the leader, with `kubectl logs --previous` if its container has restarted";
    /// The app fails on a leader without the proxy, or on a replica while none leads.
    App "app" Warning
        "the app's work is not done"
        "read the app's log on that replica, with `kubectl logs --previous` if its container has restarted";
    /// The app has failed on a standby.
    StandbyApp "standby-app" Warning
        "a failover to that replica may fail"
        "read the app's log on that replica, with `kubectl logs --previous` if its container has restarted";
    /// The leader's named work makes no progress.
    StalledWork "stalled-work" Warning
        "no other replica does this work"
        "read the app's log on the leader, and follow docs/runbooks/RedleaderWorkStalled.md";
    /// The Kubernetes API is unavailable.
    Kubernetes "kubernetes" Warning
        "leadership works, but is not published in Kubernetes"
        "check the API server, the service account or kubeconfig, and --kube-proxy";
    /// The service account lacks RBAC permissions for publishing leadership.
    Permissions "rights" Warning
        "leadership works, but is not published in Kubernetes"
        "add them to the Role of the service account or user";
}

impl Problem {
    /// Returns true if the node cannot vote for a new leader until the problem is fixed.
    pub(super) const fn prevents_vote(self) -> bool {
        matches!(self, Self::Void(_) | Self::Memory | Self::NoExpiry)
    }
}

impl Serialize for Problem {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

/// A detected problem, with the affected nodes, its effect and its fix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Finding {
    pub(super) severity: Severity,
    pub(super) problem: Problem,
    /// The affected nodes. Empty if the problem concerns the setup as a whole.
    pub(super) nodes: Vec<String>,
    pub(super) what: String,
    pub(super) cost: &'static str,
    pub(super) remedy: String,
    /// The command that grants the missing ACL permissions, if any.
    pub(super) acl: Option<Vec<String>>,
}

impl Finding {
    /// Creates a finding for one node.
    pub(super) fn at(node: &str, problem: Problem, what: impl Into<String>) -> Self {
        let what = what.into();
        // A connection error starts with the address, which often repeats the node's name.
        let what = what.trim_prefix(&format!("{node}: "));
        Self { nodes: vec![node.to_owned()], ..Self::of_all(problem, what) }
    }

    /// Updates the effect of a lost vote for the case that no quorum remains.
    pub(super) const fn without_quorum(&mut self) {
        // Replicas that started before the Redis replicas attached can still be elected.
        if self.problem.prevents_vote() && !matches!(self.problem, Problem::Void(Kind::Replicated)) {
            self.cost = "no vote from there, and too few are left: no leader can be elected";
        }
    }

    /// Updates the fix of a quarantine for the case that no replica has begun it.
    pub(super) fn without_replicas(&mut self) {
        if self.problem == Problem::Quarantined {
            UNUSED_REMEDY.clone_into(&mut self.remedy);
        }
    }

    /// Creates a finding for the setup as a whole.
    pub(super) fn of_all(problem: Problem, what: impl Into<String>) -> Self {
        Self {
            severity: problem.severity(),
            problem,
            nodes: Vec::new(),
            what: what.into(),
            cost: problem.cost(),
            remedy: problem.remedy().to_owned(),
            acl: None,
        }
    }
}

/// Combines equal findings of several nodes into one, and sorts them by severity.
pub(super) fn merge(findings: Vec<Finding>) -> Vec<Finding> {
    let mut merged: Vec<Finding> = Vec::new();
    for finding in findings {
        let is_same = |known: &&mut Finding| {
            let alone = Finding { nodes: Vec::new(), ..(**known).clone() };
            !finding.nodes.is_empty() && alone == Finding { nodes: Vec::new(), ..finding.clone() }
        };
        match merged.iter_mut().find(is_same) {
            Some(known) => known.nodes.extend(finding.nodes),
            None => merged.push(finding),
        }
    }
    merged.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    merged
}
