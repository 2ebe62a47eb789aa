//! A replica whose app is down never keeps the lock from a replica whose app works (protocol rule 28).

use std::net::TcpListener;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use test_support::witness::after_setup;

use test_support::{
    Checker, FakeKubernetes, OverlapMeter, Port, Replica, ReplicaOptions, Rng, Servers, TempDir, Timers, Track,
    boot_ms, eventually, figure, let_time_pass, pod_path, scale, terms, wait_until, with_timers_from,
};

const PATIENCE: Duration = Duration::from_secs(90);
/// The shortest TTL that exceeds the delay of a replica that campaigns last, with room for the checks.
const TTL: u64 = 2000;

#[derive(Clone, Copy, Debug)]
enum Check {
    /// `--app-detect PORT`.
    Detect,
    /// `--app-ready file:PATH`.
    File,
}

/// A sidecar, and an app that has both a port and a health file while it runs.
struct Pod {
    options: ReplicaOptions,
    sidecar: Replica,
    app: Option<TcpListener>,
    app_port: Port,
    health_file: PathBuf,
    _directory: TempDir,
}

const fn grace(timers: Timers) -> u64 {
    2 * timers.ttl
}

impl Pod {
    fn start(nodes: &Servers, name: &str, timers: Timers, check: Check) -> Self {
        let (app_port, directory) = (Port::claim(), TempDir::new());
        let health_file = directory.write("healthy", "");
        let app = Some(TcpListener::bind(app_port.address()).unwrap());
        let (flag, value) = match check {
            Check::Detect => ("--app-detect", app_port.number().to_string()),
            Check::File => ("--app-ready", format!("file:{}", health_file.display())),
        };
        let options = timers
            .replica(&format!("apps-{}", nodes[0].port()), name, &nodes.urls())
            .args([flag, &value, "--app-ready-every", "100ms", "--app-grace", &format!("{}ms", grace(timers))])
            .port(&Arc::new(Port::claim()));
        Self { sidecar: options.clone().start(), options, app, app_port, health_file, _directory: directory }
    }

    fn start_app(&mut self) {
        // A child that another test is forking can hold the old socket for a moment.
        let bind = || eventually("the port is free", PATIENCE, || TcpListener::bind(self.app_port.address()).ok());
        self.app.get_or_insert_with(bind);
        std::fs::write(&self.health_file, "").unwrap();
    }

    fn stop_app(&mut self) {
        if self.app.take().is_some() {
            std::fs::remove_file(&self.health_file).unwrap();
        }
    }

    /// Kills the sidecar, starts it again, and returns the leaderships of the dead process.
    fn restart_sidecar(&mut self) -> Track {
        let logged_at = eventually("the log shows the sidecar's state", PATIENCE, || self.log_is_current_at());
        self.sidecar.kill9();
        self.sidecar.wait_exit(PATIENCE);
        let dead = std::mem::replace(&mut self.sidecar, self.options.clone().start());
        // A step-down just before the kill may be missing from the log. A leadership without a logged end therefore
        // counts until the last time at which the sidecar is known to have led.
        Track { terms: terms(dead.identity(), &dead.log(), Some(logged_at)), ..dead.track() }
    }

    /// Returns a time just before now if the log and `/leader` agree on the sidecar's leadership.
    fn log_is_current_at(&self) -> Option<u64> {
        let asked_at = boot_ms();
        let report = self.sidecar.leader_json();
        let reported = report["token"].as_u64().filter(|_| report["leading"] == true);
        let logged = self.sidecar.track().terms.iter().find(|term| term.end.is_none()).map(|term| term.token);
        (reported == logged).then_some(asked_at)
    }

    fn works(&self) -> bool {
        self.app.is_some() && self.sidecar.leads()
    }
}

/// Waits until a replica with a running app leads, and returns the milliseconds since `since`.
fn wait_for_work(pods: &[Pod], since: u64) -> u64 {
    eventually("a replica with a running app leads", PATIENCE, || {
        pods.iter().any(Pod::works).then(|| boot_ms() - since)
    })
}

#[test]
#[ignore = "needs redis"]
fn a_leader_without_its_app_yields_again_and_again() {
    with_timers_from(TTL, |timers| {
        let nodes = Servers::start(1);
        let mut pods = ["a", "b"].map(|name| Pod::start(&nodes, name, timers, Check::Detect));
        wait_for_work(&pods, 0);
        pods.iter_mut().for_each(Pod::stop_app);
        let step_downs = || pods.iter().map(|pod| pod.sidecar.logged("stepped down").len()).sum::<usize>();
        wait_until("there were more step-downs than replicas", PATIENCE, || step_downs() > 2);
        let leader = eventually("a replica leads", PATIENCE, || pods.iter().position(|pod| pod.sidecar.leads()));
        assert_eq!(pods[leader].sidecar.metric("app_healthy", &[]), 0.0);
        let line = pods[leader].sidecar.wait_for_message("app not detected", 1, PATIENCE);
        assert!(line.text("reason").contains(&format!("({})", pods[leader].app_port.number())), "{line:?}");

        pods[1 - leader].start_app();
        timers.assert_within("the recovery", wait_for_work(&pods, boot_ms()), grace(timers) + timers.ttl);
        Checker::check_replicas(pods.iter().map(|pod| &pod.sidecar)).assert_clean("both apps fail");
    });
}

fn a_restarted_sidecar_without_its_app_lets_the_lock_expire(check: Check) {
    with_timers_from(TTL, |timers| {
        let nodes = Servers::start(1);
        let mut leader = Pod::start(&nodes, "a", timers, check);
        leader.sidecar.wait_elected(1, PATIENCE);
        let standby = Pod::start(&nodes, "b", timers, check);
        let_time_pass("the crash loop window of ten TTLs passes", Duration::from_millis(11 * timers.ttl));
        let killed = leader.sidecar.kill9();
        leader.stop_app();
        let_time_pass("the container restarts", Duration::from_millis(timers.ttl / 2));
        leader.restart_sidecar();
        let elected = standby.sidecar.wait_elected(1, PATIENCE).at();
        assert!(leader.sidecar.logged("lock of a dead process").is_empty(), "it recovered the lock");
        timers.assert_within("the failover", elected - killed, timers.ttl + timers.acquisition);
    });
}

#[test]
#[ignore = "needs redis"]
fn a_restarted_sidecar_does_not_recover_its_lock_while_the_port_is_closed() {
    a_restarted_sidecar_without_its_app_lets_the_lock_expire(Check::Detect);
}

#[test]
#[ignore = "needs redis"]
fn a_restarted_sidecar_does_not_recover_its_lock_while_the_check_fails() {
    a_restarted_sidecar_without_its_app_lets_the_lock_expire(Check::File);
}

#[test]
#[ignore = "needs redis"]
fn a_restarted_sidecar_recovers_its_lock_if_its_app_runs() {
    with_timers_from(TTL, |timers| {
        let nodes = Servers::start(1);
        let mut leader = Pod::start(&nodes, "a", timers, Check::Detect);
        leader.sidecar.wait_elected(1, PATIENCE);
        let_time_pass("the crash loop window of ten TTLs passes", Duration::from_millis(11 * timers.ttl));
        leader.restart_sidecar();
        leader.sidecar.wait_elected(1, PATIENCE);
        assert_eq!(leader.sidecar.metric("former_locks_total", &[("outcome", "moved")]), 1.0);
    });
}

fn random_failures(check: Check) {
    with_timers_from(TTL, |timers| {
        let (nodes, mut rng) = (Servers::start(1), Rng::seeded("app-failures"));
        let mut pods = ["a", "b", "c"].map(|name| Pod::start(&nodes, name, timers, check));
        let meter = OverlapMeter::of(pods.iter().map(|pod| &pod.sidecar));
        let mut dead = Vec::new();
        let mut waits = Vec::new();
        for _ in 0..scale().pick(3, 100) {
            for _ in 0..5 {
                let pod = &mut pods[*rng.pick(&[0, 1, 2])];
                match rng.between(0, 3) {
                    0 => dead.push(pod.restart_sidecar()),
                    1 => pod.start_app(),
                    _ => pod.stop_app(),
                }
                let_time_pass("the fault lasts", rng.duration(Duration::ZERO, Duration::from_millis(timers.ttl / 2)));
            }
            // The hardest case: every app is down, one replica leads anyway, and the app of another one recovers.
            pods.iter_mut().for_each(Pod::stop_app);
            let is_degraded =
                |pod: &Pod| matches!(pod.sidecar.readyz(), (200, reason) if reason.contains("not healthy"));
            let_time_pass("the leader notices", Duration::from_millis(timers.ttl / 2));
            let leader = eventually("a replica without its app leads", PATIENCE, || pods.iter().position(is_degraded));
            pods[(leader + 1) % 3].start_app();
            waits.push(wait_for_work(&pods, boot_ms()));
        }
        assert!(meter.finish() > 0, "the meter has seen a leader");
        Checker::check_with(&dead, pods.iter().map(|pod| &pod.sidecar)).assert_clean("random app failures");
        let (longest, bound) = (*waits.iter().max().unwrap(), grace(timers) + timers.ttl);
        figure(
            &format!("random app failures, {check:?}"),
            &format!("{} rounds, at most {longest} of {bound} ms", waits.len()),
        );
        timers.assert_within("the recovery", longest, bound);
    });
}

#[test]
#[ignore = "needs redis"]
fn after_random_failures_a_replica_with_an_open_port_leads() {
    random_failures(Check::Detect);
}

#[test]
#[ignore = "needs redis"]
fn after_random_failures_a_replica_that_passes_its_check_leads() {
    random_failures(Check::File);
}

/// gVisor lacks sock_diag, and lists sockets in random order. Both are imitated, since the tests cannot run it.
#[test]
#[ignore = "needs root, strace"]
fn a_listener_after_a_connection_in_the_socket_table_is_found_with_strace_as_root() {
    let (nodes, tables) = (Servers::start(1), TempDir::new());
    let row = |port: &str, state: &str| format!("0: 0100007F:{port} 00000000:0000 {state} 0:0 0:0 0 0 0 1\n");
    tables.write("tcp", &format!("header\n{}{}", row("9C40", "01"), row("0002", "0A")));
    tables.write("udp", "header\n");
    let mount = format!("mount --bind {} /proc/$$/net && exec \"$0\" \"$@\"", tables.path().display());
    let options = ReplicaOptions::new("unordered", "a", &nodes.urls()).args(["--app-detect", "2"]);
    let replica = after_setup(options, &format!("exec unshare --mount sh -c '{mount}' \"$PROGRAM\" \"$@\"")).start();
    replica.wait_for_message("app not detected", 1, PATIENCE);

    let _tracer = test_support::strace::trace_detection(replica.pid(), Some("EAFNOSUPPORT"));
    replica.wait_for_message("app detected", 1, PATIENCE);
}

#[test]
#[ignore = "needs namespaces"]
fn a_sidecar_container_of_another_name_is_not_taken_for_the_app_on_fake_kubernetes() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    kubernetes.add_pod("a");
    kubernetes.edit(&pod_path("a"), |pod| {
        let sidecar = json!({"name": "elector", "image": "registry.example:5000/redleader:0.17.0"});
        pod["spec"] = json!({"restartPolicy": "Always", "containers": [sidecar, {"name": "app"}]});
        pod["status"]["containerStatuses"] = json!([{"name": "elector", "state": {"running": {}}}]);
    });
    let replica = kubernetes.replica("renamed", "a", &nodes.urls(), &["--kube-label", "--app-detect", "on"]).start();
    let line = replica.wait_for_log("the pod's state", PATIENCE, |line| line.text("reason").contains("container"));
    assert!(line.text("reason").starts_with("no container of the app runs"), "{line:?}");
}

#[test]
#[ignore = "needs redis"]
fn a_boolean_word_is_rejected_where_a_value_is_expected() {
    let nodes = Servers::start(1);
    for (variable, value, expected) in [
        ("REDLEADER_APP_DETECT", "1", "is ambiguous"),
        ("REDLEADER_APP_DETECT", " 0", "is ambiguous"),
        ("REDLEADER_LEADERSHIP_FILE", "False", "must be a path, not on or off"),
        ("REDLEADER_LEASE", "true", "must be the name of a Lease, not on or off"),
    ] {
        let replica = ReplicaOptions::new("switch", "a", &nodes.urls()).env(variable, value).start();
        assert_eq!(replica.wait_exit(Duration::from_secs(20)), 64, "{variable}={value}");
        let stderr: String = replica.process().stderr().into_iter().map(|line| line.text).collect();
        assert!(stderr.contains(expected), "{variable}={value}: {stderr}");
    }
}
