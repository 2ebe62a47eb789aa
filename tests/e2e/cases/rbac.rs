//! Uses the audit log to check the replicas' request rate, and that the chart grants exactly the permissions that they
//! use.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;

use crate::audit::{self, account_requests, as_text};
use crate::bench::Bench;
use crate::case::{Case, sample};
use crate::cluster::Cluster;
use crate::pod::{self, name, redleader, report, signal};
use crate::release::{LONG, PUBLISHED, Release, remaining_problems};
use test_support::figures::figure;
use test_support::scale;
use test_support::wait::{eventually, let_time_pass, wait_until};

pub const CASES: &[Case] = &[
    Case::new(
        "rbac-minimal",
        minimal_permissions,
        "for each combination of publishers, no request is denied and no permission is unused",
    ),
    Case::new(
        "api-requests",
        requests,
        "replicas only read in the steady state, and send few requests during a transition",
    ),
];

/// A set of verbs with their resources, such as `patch pods/status`.
type Permissions = BTreeSet<String>;

fn minimal_permissions(cluster: &Cluster) {
    let bench = Bench::new(cluster, "rbac", &[]);
    // Each bit enables one publisher. SCALE=ci takes none, each one alone, and all.
    let sets =
        sample("rbac-minimal with two or three publishers", 0..16_u8, |bits| bits.count_ones() <= 1 || *bits == 15);
    let combinations: Vec<String> = sets.iter().map(|bits| format!("c{bits}")).collect();
    for (bits, combination) in sets.iter().zip(&combinations) {
        let lease = format!("publish.lease={combination}");
        let published = ["publish.label=true", "publish.condition=true", "publish.events=true", lease.as_str()];
        let chosen = published.into_iter().enumerate().filter(|(bit, _)| bits & (1 << bit) != 0);
        let chosen: Vec<&str> = chosen.map(|(_, value)| value).collect();
        bench.instance(combination, &[&["mode=readiness", "replicas=2", "app.image="], &chosen[..]].concat());
    }
    let leaders: Vec<Value> = combinations.iter().map(|of| leader(&bench, of, "")).collect();
    // A successor patches the Lease only if the first leader has created it.
    for (_, account) in sets.iter().zip(&combinations).filter(|(bits, _)| *bits & 0b1000 != 0) {
        wait_until(&format!("{account} has created its Lease"), LONG, || {
            let requests = account_requests(&audit::log(cluster), "rbac", account);
            requests.iter().any(|(what, code)| what == "create leases" && *code == 201)
        });
    }
    // Leaders that are paused for longer than the TTL are replaced, so the new leaders have a predecessor to clear.
    leaders.iter().for_each(|pod| signal(redleader(&name(pod)), Signal::STOP));
    for (combination, before) in combinations.iter().zip(&leaders) {
        leader(&bench, combination, &name(before));
    }
    leaders.iter().for_each(|pod| signal(redleader(&name(pod)), Signal::CONT));
    // Publishing takes a few seconds, so only persistent mismatches count.
    let faults = remaining_problems(|| {
        let (log, rbac) = (audit::log(cluster), Rbac::read(cluster));
        combinations.iter().flat_map(|account| wrong(&log, &rbac, account)).collect()
    });
    let rbac = Rbac::read(cluster);
    for (&bits, combination) in sets.iter().zip(&combinations) {
        let pods = bench.pods_of(combination);
        assert_eq!(have_token(&pods), bits != 0, "{combination}: only publishers get a token");
        assert_eq!(rbac.granted(combination).is_empty(), bits == 0, "{combination}: only publishers get a Role");
    }
    assert_eq!(
        account_requests(&audit::log(cluster), "rbac", "c0"),
        [],
        "a replica without publishers sends no requests"
    );
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    figure(
        "RBAC permissions",
        &format!(
            "{} combinations: nothing rejected, no unused permission, and no token without a publisher",
            sets.len()
        ),
    );
    bench.remove();
}

fn leader(bench: &Bench<'_>, instance: &str, not: &str) -> Value {
    eventually(&format!("{instance} has a leader"), LONG, || {
        let leads = |pod: &Value| name(pod) != not && report(pod).is_some_and(|report| pod::leads(&report));
        bench.pods_of(instance).into_iter().find(leads)
    })
}

fn wrong(log: &str, rbac: &Rbac, account: &str) -> Vec<String> {
    let mut wrong = Vec::new();
    let requests = account_requests(log, "rbac", account);
    for (what, code) in requests.iter().filter(|(_, code)| matches!(code, 401 | 403)) {
        wrong.push(format!("{account}: {what} was answered with {code}"));
    }
    let used: Permissions = requests.into_iter().map(|(what, _)| what).collect();
    for permission in rbac.granted(account).difference(&used) {
        wrong.push(format!("{account}: the permission to {permission} was never used, but {used:?}"));
    }
    wrong
}

/// All Roles in the namespace, their bindings, and the cluster-wide bindings.
struct Rbac {
    cluster_bindings: Vec<Value>,
    bindings: Vec<Value>,
    roles: Vec<Value>,
}

impl Rbac {
    fn read(cluster: &Cluster) -> Self {
        let read = |path: &str| {
            let list = cluster.get(&format!("/apis/rbac.authorization.k8s.io/v1/{path}"));
            all(&list.expect("the API server answers")["items"])
        };
        Self {
            cluster_bindings: read("clusterrolebindings"),
            bindings: read("namespaces/rbac/rolebindings"),
            roles: read("namespaces/rbac/roles"),
        }
    }

    /// Returns all permissions of a service account, from any role.
    fn granted(&self, account: &str) -> Permissions {
        let is_ours = |binding: &&Value| {
            all(&binding["subjects"]).iter().any(|of| of["name"] == account && of["namespace"] == "rbac")
        };
        assert!(!self.cluster_bindings.iter().any(|binding| is_ours(&binding)), "{account} has a ClusterRoleBinding");
        let mut granted = Permissions::new();
        for binding in self.bindings.iter().filter(is_ours) {
            assert_eq!(binding["roleRef"]["kind"], "Role", "{binding}");
            let role = self.roles.iter().find(|role| role["metadata"]["name"] == binding["roleRef"]["name"]);
            for rule in all(&role.expect("the role that is bound")["rules"]) {
                // The admission policy's marker grants nothing, because no pod can have its name.
                if rule["resourceNames"][0].as_str().is_some_and(|name| name.starts_with("limited-by:")) {
                    continue;
                }
                for resource in all(&rule["resources"]) {
                    let verbs = all(&rule["verbs"]);
                    granted.extend(verbs.iter().map(|verb| format!("{} {}", as_text(verb), as_text(&resource))));
                }
            }
        }
        granted
    }
}

fn all(list: &Value) -> Vec<Value> {
    list.as_array().cloned().unwrap_or_default()
}

/// Returns true if any of these pods mounts a token.
fn have_token(pods: &[Value]) -> bool {
    assert!(!pods.is_empty(), "no pods");
    pods.iter().any(|pod| pod["spec"]["volumes"].to_string().contains("serviceAccountToken"))
}

/// Returns the observation time for the steady state. A replica restarts the watch of its pod every 8 to 13 minutes.
fn observation_time() -> Duration {
    Duration::from_secs(scale().pick(35, 30 * 60))
}

fn requests(cluster: &Cluster) {
    let (release, leader) = Release::up(cluster, "requests", &PUBLISHED, 3);
    release.wait_published(&leader);
    let_time_pass("the publishers finish", Duration::from_secs(5));
    let before = account_requests(&audit::log(cluster), "requests", "requests").len();
    let_time_pass("a steady state", observation_time());
    let at_rest = account_requests(&audit::log(cluster), "requests", "requests").split_off(before);
    let steady = at_rest.len();
    let next = release.hand_over(&leader);
    release.wait_published(&next);
    let_time_pass("the publishers finish", Duration::from_secs(5));
    let transition = &account_requests(&audit::log(cluster), "requests", "requests")[before + steady..];
    let mut counts = BTreeMap::new();
    transition.iter().for_each(|(what, _)| *counts.entry(what.clone()).or_insert(0) += 1);
    let counts: Vec<String> = counts.iter().map(|(what, count)| format!("{count} {what}")).collect();
    let hours = observation_time().as_secs_f64() / 3600.0;
    let hourly = steady as f64 / hours;
    figure(
        "API requests in the steady state",
        &format!(
            "{steady} requests of 3 replicas in {} s, {hourly:.0} an hour, everything on",
            observation_time().as_secs()
        ),
    );
    figure("API requests per handover", &format!("{} requests: {}", transition.len(), counts.join(", ")));

    let mut periodic = 0;
    for (request, senders, every_seconds) in [("get pods", 3, 30), ("watch pods", 3, 450), ("get leases", 1, 32)] {
        let sent = at_rest.iter().filter(|(what, _)| what == request).count();
        let max = senders * (observation_time().as_secs() / every_seconds + 1);
        assert!(sent as u64 <= max, "{sent} times {request} in a steady state, more than {max}");
        periodic += sent;
    }
    assert_eq!(periodic, steady, "other requests in a steady state: {at_rest:?}");

    // Each replica's routine read can fall into the handover.
    assert!(transition.len() <= 22 + 3, "too many requests for a handover: {}", transition.len());
    release.uninstall();
}
