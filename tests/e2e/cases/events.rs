//! Takes every mode through every pod lifecycle event. A caller outside the pods opens a new connection to the Service
//! for each call, and measures gaps and overlaps. Two more callers keep their connections open.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use super::gated::app::PROBE;
use super::unreachable::shared;
use crate::caller::{CallLog, Caller, call};
use crate::case::{Case, Stage, sample};
use crate::cluster::{Cluster, WEB, WEB_2, must_succeed};
use crate::pod::{condition, name, process};
use crate::release::{LONG, ONE_NODE, Release};
use crate::witness::Witness;
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, let_time_pass, wait_until};

pub const CASES: &[Case] = &[
    Case::new(
        "events-readiness",
        |cluster| all_events(cluster, &READINESS),
        "mode readiness recovers from every event, and only the leader answers",
    ),
    // Reported against another project: https://github.com/llm-d/llm-d-router/issues/2568
    Case::new(
        "events-label",
        |cluster| all_events(cluster, &LABEL),
        "mode label recovers from every event, only the leader answers, and `helm --wait` returns",
    ),
    Case::new(
        "events-gate",
        |cluster| all_events(cluster, &GATE),
        "mode gate recovers from every event, and only the leader answers",
    ),
    Case::new(
        "events-readme-gated",
        |cluster| all_events(cluster, &GATED),
        "the README's gated values recover from every event without the proxy, and only the leader answers",
    )
    .soak_only(),
    Case::new(
        "events-wrap",
        |cluster| all_events(cluster, &WRAP),
        "the wrapper recovers from every event, and only the leader answers",
    ),
    Case::new(
        "events-lease",
        |cluster| all_events(cluster, &LEASE),
        "mode label on a Lease recovers from every event, and only the leader answers",
    )
    .soak_only(),
    Case::new("events-node-lost", node_lost, "every mode fails over when the leader's Kubernetes node dies")
        .in_stage(Stage::Node),
];

/// A routing mode and the values that select it.
#[derive(Clone, Copy)]
pub struct Mode {
    pub name: &'static str,
    pub values: &'static [&'static str],
    /// The container that runs redleader.
    pub container: &'static str,
    pub binary: &'static str,
    /// True if all replicas become Ready, so that `helm --wait` returns.
    helm_waits: bool,
    /// The events that SCALE=ci injects. The default mode gets all, and the others those that they handle differently.
    events_in_ci: &'static [&'static str],
}

pub const READINESS: Mode = Mode {
    name: "readiness",
    values: &["mode=readiness", "app.port=8080"],
    container: "redleader",
    binary: "/redleader",
    helm_waits: false,
    events_in_ci: &[RESIGN, ROLLOUT],
};

pub const LABEL: Mode = Mode {
    name: "label",
    values: &["mode=label", "app.port=8080"],
    helm_waits: true,
    events_in_ci: &[RESIGN, DELETE, KILL, KILL_APP, EVICT, ROLLOUT, SCALE],
    ..READINESS
};
pub const LEASE: Mode =
    Mode { name: "lease", values: &["lease.enabled=true", "app.port=8080"], events_in_ci: &[DELETE, KILL], ..LABEL };
pub const GATE: Mode =
    Mode { name: "gate", values: &["mode=gate", "app.port=8080"], events_in_ci: &[RESIGN, DELETE], ..READINESS };
pub const GATED: Mode = Mode { name: "gated", values: &[shared::GATED, PROBE], ..READINESS };
pub const STAYS_READY: Mode = Mode { values: &[shared::STAYS_READY, PROBE], ..GATED };
pub const WRAP: Mode = Mode {
    name: "wrap",
    values: &["mode=label", "wrap.enabled=true", "app.port=8080", "app.command={/web}"],
    container: "app",
    binary: "/run/redleader/bin/redleader",
    helm_waits: true,
    events_in_ci: &[DELETE, KILL, KILL_APP],
};

/// An event that affects a release's leader. If it kills redleader, it returns a time by which the process was dead.
pub type Event = fn(&Mode, &mut Release<'_>, &str) -> Option<u64>;

pub const RESIGN: &str = "resign";
pub const DELETE: &str = "delete of the leader's pod";
pub const KILL: &str = "kill -9 of redleader";
pub const KILL_APP: &str = "kill -9 of the app";
pub const EVICT: &str = "eviction of the leader";
pub const ROLLOUT: &str = "rollout of a new image";
pub const SCALE: &str = "scale 3 to 1 to 3";

pub const EVENTS: [(&str, Event); 7] = [
    (RESIGN, resign),
    (DELETE, delete),
    (KILL, |_, release, leader| Some(release.kill(leader, "redleader"))),
    (KILL_APP, kill_app),
    (EVICT, evict),
    (ROLLOUT, roll_out),
    (SCALE, scale),
];

fn all_events(cluster: &Cluster, mode: &Mode) {
    let mut release = Release::new(cluster, &format!("events-{}", mode.name), mode.values);
    let mut witness = Witness::start(cluster, &release.name, mode.container);
    release.install();
    release.settle(3);
    let mut problems = Vec::new();
    let left_out = "events-readiness, events-gate, events-wrap and events-lease with all seven events";
    for (event, inject) in sample(left_out, EVENTS, |(event, _)| mode.events_in_ci.contains(event)) {
        let seen = one_event(mode, &mut release, &mut witness, inject);
        let (gap, overlap) = (Duration::from_millis(seen.new.gap()), seen.new.overlap());
        let names = seen.new.names().len();
        let text = format!("nobody answered for {:.1} s, two for {overlap} ms, {names} answered", gap.as_secs_f64());
        figure(&format!("{} x {event}", mode.name), &text);
        record(event, mode, &seen);
        if gap > max_gap(mode, event) {
            problems.push(format!("{event}: nobody answered for {gap:?}, more than {:?}", max_gap(mode, event)));
        }
        problems.extend(seen.problems(mode, event));
    }
    release.uninstall();
    witness.finish().assert_clean(&format!("{} by the logs", mode.name));
    assert!(problems.is_empty(), "{}: {}", mode.name, problems.join("\n"));
}

/// Returns the longest allowed gap. If the lock is released, the gap must be shorter than the 8 s TTL. After a kill, it
/// may include the TTL, a standby's next lock check and a process start. If new pods must start, the limit is a minute.
fn max_gap(mode: &Mode, event: &str) -> Duration {
    Duration::from_secs(match event {
        KILL if mode.name == LEASE.name => 25,
        KILL => 15,
        // If the app is not back within 3 s, its replica hands over, with a delay of up to 3 s.
        KILL_APP => 14,
        ROLLOUT if ![LABEL.name, GATED.name, LEASE.name].contains(&mode.name) => 60,
        _ => 8,
    })
}

/// The three callers of one event, or their results.
struct Callers<T> {
    /// Makes a new connection for each call.
    new: T,
    /// Keeps its connection to an app that is unaware of leadership.
    kept: T,
    /// Keeps its connection to an app that closes it when its replica stops leading.
    closed: T,
}

impl Callers<Caller> {
    fn start(address: &str) -> Self {
        Self {
            new: Caller::start(address),
            kept: Caller::keep_alive(address, "/"),
            closed: Caller::keep_alive(address, "/leader-only"),
        }
    }

    fn finish(self) -> Callers<CallLog> {
        // The reference caller must outlast the callers that are compared with it.
        let (kept, closed) = (self.kept.finish(), self.closed.finish());
        Callers { new: self.new.finish(), kept, closed }
    }
}

impl Callers<CallLog> {
    /// Returns the time during which open connections reached a former leader: first for the app that is unaware of
    /// leadership, then for the one that closes connections.
    fn stale_time(&self) -> [Option<u64>; 2] {
        [self.kept.stale_time(&self.new), self.closed.stale_time(&self.new)]
    }

    fn problems(&self, mode: &Mode, event: &str) -> Vec<String> {
        let mut problems = Vec::new();
        let [kept, closed] = self.stale_time();
        if closed != Some(0) {
            problems
                .push(format!("{event}: an app that closes its connections answers as a former leader: {closed:?} ms"));
        }
        // Sanity check: this caller must be able to detect a former leader.
        if event == RESIGN && mode.container != "app" && kept.is_some() {
            problems.push(format!("{event}: a keep-alive connection left the former leader"));
        }
        problems
    }
}

/// Seconds by event and mode: the gap, and the times during which a former leader answered on open connections.
static TABLE: Mutex<BTreeMap<(&str, &str), [String; 3]>> = Mutex::new(BTreeMap::new());

fn record(event: &'static str, mode: &Mode, seen: &Callers<CallLog>) {
    let seconds = |millis: u64| format!("{:.1}", Duration::from_millis(millis).as_secs_f64());
    let [kept, closed] = seen.stale_time().map(|millis| millis.map_or_else(|| "for good".to_owned(), seconds));
    let cells = [seconds(seen.new.gap()), kept, closed];
    TABLE.lock().unwrap_or_else(PoisonError::into_inner).insert((event, mode.name), cells);
}

/// Prints the outages of each mode as tables. Only SCALE=soak fills every cell.
fn print_tables() {
    let table = TABLE.lock().unwrap_or_else(PoisonError::into_inner);
    let modes = [LABEL.name, GATED.name, READINESS.name, GATE.name, WRAP.name, LEASE.name];
    let is_known = |event: &&str| modes.iter().any(|mode| table.contains_key(&(*event, mode)));
    let events: Vec<&str> = EVENTS.iter().map(|(event, _)| *event).chain([NODE_LOST]).filter(is_known).collect();
    for (at, what) in ["nobody answers", "keep-alive reaches a former leader", "the same if the app closes it"]
        .into_iter()
        .enumerate()
    {
        for event in &events {
            let cell = |mode| table.get(&(*event, mode)).map_or("?", |cells| &cells[at]);
            figure(&format!("table of events, {what}"), &format!("| {event} | {} |", modes.map(cell).join(" | ")));
        }
    }
}

fn one_event(mode: &Mode, release: &mut Release<'_>, witness: &mut Witness, inject: Event) -> Callers<CallLog> {
    let before = release.wait_serving(&release.service());
    let callers = Callers::start(&release.service());
    let_time_pass("baseline calls", Duration::from_millis(500));
    if let Some(dead) = inject(mode, release, &before) {
        witness.killed(&before, dead);
    }
    release.settle(3);
    release.wait_serving(&release.service());
    let_time_pass("calls after the recovery", Duration::from_secs(1));
    callers.finish()
}

fn resign(mode: &Mode, release: &mut Release<'_>, leader: &str) -> Option<u64> {
    // The cooldown is long enough for the handover, and ends before the next event.
    let report = release.exec(leader, mode.container, &[mode.binary, "resign", "--for", "5s"]);
    must_succeed("resign", report);
    release.next_leader(&[leader]);
    None
}

fn delete(_: &Mode, release: &mut Release<'_>, leader: &str) -> Option<u64> {
    release.cluster.kubectl(&["delete", "pod", "-n", &release.name, leader, "--wait=false"]);
    release.next_leader(&[leader]);
    None
}

/// Evicts the pod like `kubectl drain`, retrying while a PodDisruptionBudget forbids it.
fn evict(_: &Mode, release: &mut Release<'_>, leader: &str) -> Option<u64> {
    wait_until("the eviction is allowed", LONG, || release.evict(leader) == 201);
    release.next_leader(&[leader]);
    None
}

fn kill_app(mode: &Mode, release: &mut Release<'_>, leader: &str) -> Option<u64> {
    let old = process(leader, "web");
    release.kill(leader, "web");
    // With the wrapper, the next app process may start in another pod.
    let is_new = || mode.container == "app" || process(leader, "web").is_some_and(|pid| Some(pid) != old);
    wait_until("the app runs again", LONG, is_new);
    None
}

fn roll_out(mode: &Mode, release: &mut Release<'_>, _: &str) -> Option<u64> {
    let old: Vec<String> = release.pods().iter().map(name).collect();
    let current = release.values.iter().rev().find_map(|value| value.strip_prefix("app.image="));
    let image = if current == Some(WEB_2) { WEB } else { WEB_2 };
    let flags: &[&str] = if mode.helm_waits { &["--wait"] } else { &[] };
    must_succeed("helm upgrade", release.upgrade(&[&format!("app.image={image}")], flags));
    wait_until("all pods are replaced", LONG, || release.pods().iter().all(|pod| !old.contains(&name(pod))));
    None
}

fn scale(_: &Mode, release: &mut Release<'_>, _: &str) -> Option<u64> {
    for count in [1, 3] {
        release.scale(count);
        release.settle(count);
        release.wait_serving(&release.service());
    }
    None
}

/// The last event, which affects all modes at once.
const NODE_LOST: &str = "loss of the leader's node";

/// The Kubernetes node that fails, and the surviving one, which runs everything that the releases depend on.
pub const LOST: &str = "node2";
pub const SURVIVOR: &str = "node1";
pub const ON_SURVIVOR: &str = "nodes.nodeSelector.kubernetes\\.io/hostname=node1";

/// Places one replica on each Kubernetes node.
pub const ANTI_AFFINITY_KEY: &str = "affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].\
                     topologyKey=kubernetes.io/hostname";
pub const ANTI_AFFINITY_SELECTOR: &str = "affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].\
                          labelSelector.matchLabels.app\\.kubernetes\\.io/component=replica";

/// The longest allowed gap in a mode whose Service drops a lost pod immediately: five TTLs.
const LABEL_MAX_GAP: Duration = Duration::from_secs(40);

/// One mode's release, with its leader on the Kubernetes node that will fail.
struct NodeLossRelease<'a> {
    mode: Mode,
    release: Release<'a>,
    witness: Witness,
}

impl<'a> NodeLossRelease<'a> {
    fn new(cluster: &'a Cluster, mode: Mode) -> Self {
        let mut values = mode.values.to_vec();
        values.extend([ONE_NODE, ON_SURVIVOR, "replicas=2", ANTI_AFFINITY_KEY, ANTI_AFFINITY_SELECTOR]);
        let release = Release::new(cluster, &format!("events-lost-{}", mode.name), &values);
        let witness = Witness::start(cluster, &release.name, mode.container);
        release.install();
        Self { mode, release, witness }
    }

    /// Makes the replica on the surviving Kubernetes node resign, if it leads.
    fn move_leader(&self) {
        self.release.settle(2);
        eventually("the leader is on the node", LONG, || {
            let leader = self.release.leading()?;
            if leader["spec"]["nodeName"] == LOST {
                return Some(());
            }
            // The resign may fail, because the replica may have lost leadership in the meantime.
            self.release.exec(&name(&leader), self.mode.container, &[self.mode.binary, "resign", "--for", "10s"]);
            None
        });
        self.release.wait_serving(&self.release.service());
    }

    fn pods_on(&self, node: &str) -> Vec<String> {
        self.release.pods().iter().filter(|pod| pod["spec"]["nodeName"] == node).map(name).collect()
    }
}

/// Moves the leaders of all modes to one Kubernetes node, and then simulates a power failure there.
fn node_lost(cluster: &Cluster) {
    let prepare = |mode| {
        let setup = NodeLossRelease::new(cluster, mode);
        setup.move_leader();
        setup
    };
    let modes = sample(
        "events-node-lost in the modes readiness and gate, and with the wrapper",
        [READINESS, LABEL, GATED, GATE, WRAP, LEASE],
        |mode| [LABEL.name, LEASE.name].contains(&mode.name),
    );
    let mut all: Vec<_> = thread::scope(|scope| {
        let threads: Vec<_> = modes.into_iter().map(|mode| scope.spawn(move || prepare(mode))).collect();
        threads.into_iter().map(|setup| setup.join().expect("a release is installed")).collect()
    });
    let_time_pass("the cooldown after a resign ends", Duration::from_secs(10));
    let lost: Vec<Vec<String>> = all.iter().map(|setup| setup.pods_on(LOST)).collect();
    let callers: Vec<Callers<Caller>> = all.iter().map(|setup| Callers::start(&setup.release.service())).collect();
    cluster.part("lose", LOST);
    let dead = boot_ms();
    for (setup, pods) in all.iter_mut().zip(&lost) {
        pods.iter().for_each(|pod| setup.witness.killed(pod, dead));
    }
    // The surviving pods notice the failure long before the API server does.
    let after: Vec<String> = all
        .iter()
        .zip(&lost)
        .map(|(setup, pods)| {
            let words: Vec<&str> = pods.iter().map(String::as_str).collect();
            setup.release.next_leader(&words)
        })
        .collect();
    wait_for_node(cluster, "Unknown");
    for (setup, leader) in all.iter().zip(&after) {
        let service = setup.release.service();
        wait_until("the Service reaches only the new leader", LONG, || {
            let answers = (0..10).map(|_| call(&service));
            answers.into_iter().all(|name| name.as_ref() == Some(leader))
        });
    }
    for ((setup, callers), leader) in all.into_iter().zip(callers).zip(after) {
        check_node_loss(setup, &callers.finish(), &leader);
    }
    print_tables();
}

/// Waits until the condition `Ready` of the failing Kubernetes node has this status.
pub fn wait_for_node(cluster: &Cluster, status: &str) {
    eventually(&format!("the node's condition Ready is {status}"), LONG, || {
        let node = cluster.get(&format!("/api/v1/nodes/{LOST}"))?;
        (condition(&node, "Ready") == Some(status)).then_some(())
    });
}

fn check_node_loss(setup: NodeLossRelease<'_>, callers: &Callers<CallLog>, leader: &str) {
    let (mode, seen) = (setup.mode.name, &callers.new);
    let (gap, waited) = (Duration::from_millis(seen.gap()), Duration::from_millis(seen.calls_failed()));
    let text = format!(
        "nobody answered for {:.1} s, two for {} ms, failed calls took {:.1} s in total",
        gap.as_secs_f64(),
        seen.overlap(),
        waited.as_secs_f64()
    );
    figure(&format!("{mode} x {NODE_LOST}"), &text);
    record(NODE_LOST, &setup.mode, callers);
    assert_eq!(seen.names().last().map(String::as_str), Some(leader), "{mode}");
    assert!(mode != LABEL.name || waited < LABEL_MAX_GAP, "{mode}: callers waited for {waited:?}");
    setup.witness.finish().assert_clean(&format!("{mode} with its leader's node lost, by the logs"));
    setup.release.uninstall();
}
