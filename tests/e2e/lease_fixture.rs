//! Runs redleader and real client-go on one Lease of a real API server. The contenders are host processes whose work is
//! recorded, and each has its own fault proxy.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use serde_json::{Value, json};

use crate::api_proxy::{API_PORT, ApiProxy};
use crate::cluster::{Cluster, HOST, cache};
use crate::release::LONG;
use test_support::wait::{boot_micros, eventually};
use test_support::witness::{Witness, Written, interleaved};
use test_support::{Account, Output, Replica, ReplicaOptions, binary, run, scale};

static PORTS: AtomicU16 = AtomicU16::new(7500);

/// Returns an unused port for a fault proxy.
pub fn next_port() -> u16 {
    PORTS.fetch_add(1, Ordering::Relaxed)
}

/// The leader election implementation that a contender uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Redleader,
    ClientGo,
}

/// One Lease, and the record of its leaders' work.
pub struct LeaseFixture<'a> {
    pub cluster: &'a Cluster,
    pub namespace: String,
    pub account: Account,
    pub work: Witness,
    /// The Lease duration for both sides: a third of the default, unless SCALE=soak.
    pub ttl: Duration,
    /// The API server's port.
    pub server: u16,
    /// True if contenders bypass their fault proxies, so that client-go uses HTTP/2 as it does in a cluster.
    pub is_direct: bool,
    launchers: [PathBuf; 2],
}

/// A process that takes part in the election.
pub struct Contender {
    pub replica: Replica,
    pub proxy: ApiProxy,
}

impl<'a> LeaseFixture<'a> {
    /// Creates the fixture in a new namespace.
    pub fn new(cluster: &'a Cluster, namespace: &str) -> Self {
        let account = Account::new(cluster.root(), namespace);
        let launchers = [binary(), cache().join("client-go")].map(|program| account.launcher(&program));
        let ttl = Duration::from_secs(scale().pick(5, 15));
        Self {
            cluster,
            namespace: namespace.to_owned(),
            account,
            work: Witness::new(),
            ttl,
            server: API_PORT,
            is_direct: false,
            launchers,
        }
    }

    /// Returns the options for a replica that does no work, and uses the API server on this port.
    pub fn options(&self, side: Side, name: &str, port: u16) -> ReplicaOptions {
        let ttl = format!("{}s", self.ttl.as_secs());
        Account::replica(&self.launchers[side as usize], name, HOST, port).args(["--ttl", &ttl])
    }

    /// Starts a contender.
    pub fn start(&self, side: Side, name: &str, flags: &[&str]) -> Contender {
        let port = next_port();
        let proxy = ApiProxy::with_upstream(self.cluster, port, self.server);
        let port = if self.is_direct { self.server } else { port };
        let (options, [witness, lines]) =
            (self.options(side, name, port).args(flags.iter().copied()), self.work.words());
        let options = match side {
            Side::Redleader => options.child([witness.as_str(), &lines]),
            Side::ClientGo => options.args(["--lines", &lines]),
        };
        Contender { replica: options.start(), proxy }
    }

    /// Starts a contender and waits until it has seen a holder.
    #[track_caller]
    pub fn join(&self, side: Side, name: &str, flags: &[&str]) -> Contender {
        let contender = self.start(side, name, flags);
        contender.replica.wait_for_message("holder changed", 1, LONG);
        contender
    }

    /// Runs a redleader subcommand with the service account's credentials.
    pub fn command(&self, words: &[&str]) -> Output {
        run(words[0], self.in_pod(words), LONG)
    }

    /// Returns the command that [`Self::command`] runs.
    pub fn in_pod(&self, words: &[&str]) -> Command {
        let mut command = Command::new(&self.launchers[Side::Redleader as usize]);
        command.args(words).args(["--lease", Account::LEASE]).envs(Account::variables(HOST, self.server));
        command
    }

    /// Waits until a leader does new work.
    #[track_caller]
    pub fn working(&self) -> Written {
        let now = boot_micros();
        eventually("a leader does work", LONG, || self.work.lines().pop().filter(|line| line.at_us > now))
    }

    /// Returns the API path of the namespace's Leases.
    pub fn leases(&self) -> String {
        format!("/apis/coordination.k8s.io/v1/namespaces/{}/leases", self.namespace)
    }

    /// Returns the API path of the Lease.
    pub fn path(&self) -> String {
        format!("{}/{}", self.leases(), Account::LEASE)
    }

    /// Creates an object as the admin, and returns it.
    #[track_caller]
    pub fn create(&self, collection: &str, object: &Value) -> Value {
        let (status, body) = self.cluster.request("POST", collection, &object.to_string()).expect("a response");
        assert_eq!(status, 201, "{collection}: {body}");
        serde_json::from_str(&body).expect("an object")
    }

    /// Creates the Lease as if a leader had just released it, so that the first election needs no quarantine.
    pub fn create_released(&self) {
        let lease = self.create(&self.leases(), &json!({"metadata": {"name": Account::LEASE}}));
        let created = lease["metadata"]["creationTimestamp"].as_str().expect("a timestamp");
        self.replace(&json!({"renewTime": created.replace('Z', ".000000Z"), "leaseDurationSeconds": 1}));
    }

    /// Returns the path of one of the service account's files, such as `token`.
    pub fn account_file(&self, name: &str) -> PathBuf {
        self.launchers[0].with_file_name(name)
    }

    /// Replaces the CA in the service account's files in one step, as the kubelet does.
    pub fn trust(&self, ca: &Path) {
        std::fs::copy(ca, self.account_file("ca.new")).expect("the directory is writable");
        std::fs::rename(self.account_file("ca.new"), self.account_file("ca.crt")).expect("the directory is writable");
    }

    /// Returns the API path of the namespace's ConfigMaps.
    pub fn configmaps(&self) -> String {
        format!("/api/v1/namespaces/{}/configmaps", self.namespace)
    }

    /// Grants the service account these comma-separated verbs on ConfigMaps.
    pub fn allow_configmaps(&self, verbs: &str) {
        let account = format!("--serviceaccount={}:{}", self.namespace, Account::LEASE);
        self.account.kubectl(&["create", "role", "configmaps", "--verb", verbs, "--resource=configmaps"]);
        self.account.kubectl(&["create", "rolebinding", "configmaps", "--role=configmaps", &account]);
    }

    /// Removes the `watch` permission from the Role.
    pub fn forbid_watch(&self) {
        let patch = json!([{"op": "replace", "path": "/rules/0/verbs", "value": ["get", "update"]}]);
        self.account.kubectl(&["patch", "role", Account::LEASE, "--type=json", "-p", &patch.to_string()]);
    }

    /// Deletes the Lease.
    pub fn delete(&self) {
        let path = self.path();
        assert!(matches!(self.cluster.request("DELETE", &path, ""), Some((200, _))), "{path}");
    }

    /// Replaces the Lease in one step, as `kubectl replace` does. A standby would win the race after a deletion.
    pub fn replace(&self, spec: &Value) {
        let path = self.path();
        eventually("the Lease is replaced", LONG, || {
            let mut lease: Value = serde_json::from_str(&self.cluster.request("GET", &path, "")?.1).ok()?;
            (lease["spec"], lease["metadata"]["annotations"]) = (spec.clone(), Value::Null);
            self.cluster.request("PUT", &path, &lease.to_string()).filter(|(status, _)| *status == 200)
        });
    }

    /// Returns the longest time that a leader kept working after its successor had started, or `None` without an
    /// overlap.
    pub fn overlap(&self) -> Option<Duration> {
        let lines = self.work.lines();
        let since = |late: &Written| {
            lines.iter().find(|line| line.token > late.token).expect("a line with a higher token").at_us
        };
        interleaved(&lines).iter().map(|late| Duration::from_micros(late.at_us.saturating_sub(since(late)))).max()
    }

    /// Returns the longest time without work since this boot clock time.
    pub fn gap(&self, since_us: u64) -> Duration {
        let lines = self.work.lines();
        let pairs = lines.windows(2).filter(|pair| pair[1].at_us > since_us);
        Duration::from_micros(pairs.map(|pair| pair[1].at_us.saturating_sub(pair[0].at_us)).max().unwrap_or(0))
    }
}
