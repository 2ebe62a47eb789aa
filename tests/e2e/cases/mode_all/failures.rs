//! Failures that stop the background work: those of the leader's app, and a wrong password.

use std::time::Duration;

use serde_json::{Value, json};

use super::site::{Site, install_locks};
use super::ticks::next_tick;
use super::traffic::Traffic;
use crate::caller::get_within;
use crate::cases::gated::app::GRACE;
use crate::cases::unreachable::shared::{APP_STAYS_DOWN, Leader};
use crate::cluster::{Cluster, fails_with, package, seconds_since};
use crate::pod::{self, SLOW_TIMEOUT};
use crate::release::{LONG, ONE_NODE, Release};
use test_support::wait::{boot_ms, eventually, wait_until, wall_micros};
use test_support::{Prometheus, TempDir, figure};

pub fn app_fails(cluster: &Cluster) {
    // A site uses the first environment variable itself.
    let stays_down = APP_STAYS_DOWN.replace("env[0]", "env[1]");
    let site = Site::new(cluster, "all-app-fails", 2, &[ONE_NODE, &stays_down]);
    site.release.install();

    // A leader hands over for a failing probe only after its first minute.
    let faults = [
        ("the app stays down", "crashed", Duration::ZERO, GRACE),
        ("a new leader's app hangs", "hung", Duration::ZERO, 2 * GRACE),
        ("the app hangs after a minute", "hung", GRACE, GRACE),
    ];
    let periods = faults.map(|(fault, state, age, bound)| {
        site.at_work();
        let leader = Leader::among(&site.release.pods(), &[]);
        leader.assert_stays(age);

        let began = wall_micros();
        get_within(&format!("{}:8080", pod::address(&leader.pod)), SLOW_TIMEOUT, &format!("/set/{state}"));
        site.release.next_leader(&[&leader.name]);
        assert_ne!(next_tick(&site.release), leader.name);
        let ended = wall_micros();

        site.run(&format!("kubectl delete pod {}", leader.name));
        (fault, began, ended, bound)
    });

    let (ticks, _) = site.finish();
    for (fault, began, ended, bound) in periods {
        let pause = ticks.longest_pause(began, ended);
        figure(&format!("mode all, {fault}"), &format!("the work paused for {pause:.1?}"));
        assert!(pause < bound, "{fault}: {pause:?}");
    }
}

pub fn wrong_password(cluster: &Cluster) {
    let redis = "redis.addresses={locks-redleader-node-0},redis.existingSecret=locks-redleader-nodes";
    let mut site = Site::new(cluster, "all-password", 2, &[redis]);
    install_locks(&site.release, 1);
    site.run("kubectl create secret generic wrong --from-literal=password=wrong");
    site.release.install();
    site.at_work();

    let alerts = Alerts::start();
    wait_until("Prometheus has seen the leader", LONG, || {
        alerts.discover(&site.release);
        alerts.prometheus.value("namespace_lock:redleader_leaders:count") == Some(1.0)
    });
    let old_pods = site.all_ready();
    let traffic = Traffic::start(&site.release.service());

    let began = boot_ms();
    let upgrade = site.release.upgrade(&[], &["--set=redis.existingSecret=wrong,wait.timeout=20s"]);
    fails_with(&upgrade, &["auth", "password"]);
    eventually("RedleaderNoLeader fires", 2 * LONG, || {
        alerts.discover(&site.release);
        alerts.prometheus.value(r#"ALERTS{alertname="RedleaderNoLeader",alertstate="firing"}"#)
    });
    let fired = seconds_since(began);

    // The rollout has passed, and the work has stopped.
    let new_pods = site.all_ready();
    assert!(new_pods.iter().all(|pod| !old_pods.contains(pod)), "{old_pods:?} became {new_pods:?}");
    traffic.wait_for_answers_from(&new_pods);
    assert_eq!(site.release.leader(), None);

    site.run("helm rollback my-app");
    site.at_work();
    let calls = traffic.finish();
    figure("mode all, a wrong password", &format!("{calls}; RedleaderNoLeader fired {fired:.0} s after the upgrade"));
    site.finish();
    assert_eq!(calls.failed(), 0, "{calls}");
}

/// A Prometheus with the chart's rules. Debian builds it without Kubernetes service discovery, so a file lists the pods.
struct Alerts {
    prometheus: Prometheus,
    directory: TempDir,
}

impl Alerts {
    fn start() -> Self {
        let directory = TempDir::new();
        let discovery = json!({"files": [directory.write("pods.json", "[]")]});
        let job = json!({"job_name": "pods", "file_sd_configs": [discovery]});

        let rules = package().join("charts/redleader-monitoring/files/rules.yaml");
        let configuration = format!("- {job}\nrule_files: {}\n", json!([rules]));
        Self { prometheus: Prometheus::start(Duration::from_secs(15), &configuration, &[]), directory }
    }

    /// Makes the release's current pods the targets.
    fn discover(&self, release: &Release<'_>) {
        let target = |pod: &Value| {
            let labels = json!({"namespace": release.name, "pod": pod::name(pod)});
            json!({"targets": [pod::endpoints(pod)], "labels": labels})
        };
        let pods = release.all_pods();
        let targets: Vec<Value> = pods.iter().filter(|pod| pod["status"]["podIP"].is_string()).map(target).collect();

        // Prometheus must not read half a file.
        let new = self.directory.write("pods.new", &json!(targets).to_string());
        std::fs::rename(new, self.directory.join("pods.json")).expect("a writable directory");
    }
}
