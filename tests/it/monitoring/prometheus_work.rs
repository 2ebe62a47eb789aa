//! `RedleaderWorkStalled` in a real Prometheus, with real sidecars and each client.
//!
//! Each case has a lock of its own, and all run at once. Two jobs scrape every sidecar.

use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::Signal;

use crate::monitoring::dashboards::RULES;
use test_support::go_client::go_app;
use test_support::job_clients::{java_app, node_app};
use test_support::python_client::python;
use test_support::{
    Checker, LONG, Mode, Port, Process, Prometheus, Proxy, Replica, ReplicaOptions, Servers, eventually, wait_until,
};

const SCRAPE: Duration = Duration::from_secs(1);
/// The task's `stalls_after`, and the alert's `for`, in seconds.
const LIMIT: f64 = 6.0;
const FOR: f64 = 2.0;
/// The time within which a stall fires the alert, in seconds. The scrape and the evaluation each add their interval.
const FIRES_WITHIN: f64 = LIMIT + FOR + 2.0 * SCRAPE.as_secs_f64();
/// The number of pods that a case may start.
const PODS: usize = 3;

type Case = fn(&Site<'_>);

/// A sidecar and its app.
struct Pod {
    sidecar: Replica,
    app: Process,
}

/// One lock, and the ports on which Prometheus scrapes its pods.
struct Site<'a> {
    lock: &'a str,
    ports: &'a [Arc<Port>],
    nodes: Vec<String>,
    prometheus: &'a Prometheus,
}

impl Site<'_> {
    /// Starts a pod whose task has this name and one of the behaviours in `monitored_job.py`.
    fn start(&self, index: usize, work: &str, behaviour: &str) -> Pod {
        let mut command = python();
        command.args(["tests/programs/python-client/monitored_job.py", work, behaviour, &LIMIT.to_string()]);
        self.start_app(index, command)
    }

    fn start_app(&self, index: usize, mut command: Command) -> Pod {
        let options = ReplicaOptions::new(self.lock, &format!("app-{index}"), &self.nodes);
        let sidecar = options.args(["--node-timeout", "1s"]).port(&self.ports[index]).start();

        command.env("REDLEADER_URL", format!("http://{}", sidecar.address()));
        Pod { sidecar, app: Process::start(self.lock, command) }
    }

    /// Starts the first pod, and waits until Prometheus has its work `relay`.
    fn start_leader(&self, behaviour: &str) -> Pod {
        let pod = self.start(0, "relay", behaviour);
        self.wait_for_work(&pod, "relay");
        pod
    }

    /// Waits until the only work that Prometheus has is this one, and both jobs report that it runs in this pod.
    fn wait_for_work(&self, pod: &Pod, work: &str) {
        let address = pod.sidecar.address();
        wait_until(&format!("{}: only {work} runs, at {address}", self.lock), LONG, || {
            let series = self.prometheus.query(&self.select("redleader_work_running"));
            let is_expected = series
                .iter()
                .all(|(labels, running)| labels["work"] == work && labels["instance"] == address && *running == 1.0);
            series.len() == 2 && is_expected
        });
    }

    fn wait_for_no_work(&self) {
        wait_until(&format!("{}: the work's series end", self.lock), LONG, || {
            self.prometheus.query(&self.select("redleader_work_silence_seconds")).is_empty()
        });
    }

    /// Waits for one firing alert about `relay`, and returns the value of `redleader_work_running`.
    fn wait_for_alert(&self) -> Option<f64> {
        let alerts = eventually(&format!("{}: the alert fires", self.lock), LONG, || {
            let alerts = self.prometheus.query(&self.alerts());
            alerts.iter().any(|(labels, _)| labels["alertstate"] == "firing").then_some(alerts)
        });
        assert_eq!(Vec::from_iter(alerts.iter().map(|(labels, _)| &labels["work"])), ["relay"], "{}", self.lock);

        let silence = self.highest("redleader_work_silence_seconds").unwrap();
        assert!(silence > LIMIT, "{}: the alert fires after {silence} s", self.lock);
        self.highest("redleader_work_running")
    }

    /// Waits until a stall that began now would have fired, and asserts that the alert has never been even pending.
    fn assert_silent(&self) {
        let end = self.prometheus.value("vector(time())").unwrap() + FIRES_WITHIN;
        wait_until(&format!("{}: the rules evaluate later scrapes", self.lock), LONG, || {
            self.highest("namespace_lock:redleader_scraped:timestamp").is_some_and(|scraped| scraped > end)
        });

        let ever_active = format!("count_over_time({}[1h])", self.alerts());
        assert_eq!(self.prometheus.query(&ever_active), [], "{}", self.lock);
    }

    fn alerts(&self) -> String {
        format!(r#"ALERTS{{alertname="RedleaderWorkStalled", lock="{}"}}"#, self.lock)
    }

    fn select(&self, metric: &str) -> String {
        format!(r#"{metric}{{lock="{}"}}"#, self.lock)
    }

    fn highest(&self, metric: &str) -> Option<f64> {
        self.prometheus.value(&format!("max({})", self.select(metric)))
    }
}

fn a_task_hangs(site: &Site<'_>) {
    let _pod = site.start_leader("hangs");
    assert_eq!(site.wait_for_alert(), Some(1.0));
}

fn an_app_hangs(site: &Site<'_>, app: Command) {
    let pod = site.start_app(0, app);
    site.wait_for_work(&pod, "relay");
    assert_eq!(site.wait_for_alert(), Some(1.0));
}

fn a_task_always_raises(site: &Site<'_>) {
    let pod = site.start_leader("raises");
    assert_eq!(site.wait_for_alert(), Some(1.0));

    let failures = pod.app.stderr().iter().filter(|line| line.text.starts_with("ConnectionError")).count();
    assert!(failures > 1, "the task was called {failures} times");
}

fn a_process_is_frozen(site: &Site<'_>) {
    let pod = site.start_leader("works");
    site.assert_silent();

    pod.app.freeze();
    assert_eq!(site.wait_for_alert(), Some(0.0));
    assert_eq!(pod.sidecar.logged("stepped down").len(), 0, "a stall must not change the election");

    pod.app.signal(Signal::CONT);
    wait_until("the alert resolves", LONG, || site.prometheus.query(&site.alerts()).is_empty());
    site.wait_for_work(&pod, "relay");
}

fn the_leader_hands_over(site: &Site<'_>) {
    let old = site.start_leader("works");
    let new = site.start(1, "relay", "works");
    wait_until("the standby has the work's name", LONG, || {
        let page = new.sidecar.connect().and_then(|mut http| http.request("GET", "/", "Accept: text/html\r\n"));
        page.is_ok_and(|page| page.body.contains(">relay<"))
    });

    // The standby's task makes no progress for longer than its limit.
    site.assert_silent();

    assert_eq!(old.sidecar.command(&["resign", "--for", "1m"]).code, 0);
    site.wait_for_work(&new, "relay");
    site.assert_silent();
    Checker::check_replicas(&[old.sidecar, new.sidecar]).assert_clean("a handover of named work");
}

fn the_quorum_is_lost(site: &Site<'_>) {
    let proxies = Vec::from_iter(site.nodes.iter().map(|url| Proxy::start(url.trim_start_matches("redis://"))));
    let site = Site { nodes: proxies.iter().map(Proxy::url).collect(), ..*site };
    let pod = site.start_leader("works");

    proxies[1..].iter().for_each(|proxy| proxy.set(Mode::Refuse));
    site.wait_for_no_work();
    site.assert_silent();

    // The outage does not count as silence after the same replica's next election either.
    proxies[1..].iter().for_each(|proxy| proxy.set(Mode::Pass));
    site.wait_for_work(&pod, "relay");
    site.assert_silent();
}

fn the_app_stops_gracefully(site: &Site<'_>) {
    let pod = site.start_leader("works");

    stop(&pod.app);
    site.assert_silent();
    site.wait_for_no_work();
    assert!(pod.sidecar.leads(), "only a leader could have raised the alert");
}

fn a_rollout_renames_the_job(site: &Site<'_>) {
    let leader = site.start_leader("works");
    let standby = site.start(1, "relay", "works");
    standby.sidecar.wait_for_holder(&leader.sidecar, LONG);

    // The lock passes through a pod of the old revision.
    terminate(&leader);
    site.wait_for_work(&standby, "relay");
    let new = site.start(2, "outbox", "works");
    terminate(&standby);

    site.wait_for_work(&new, "outbox");
    site.assert_silent();
    Checker::check_replicas(&[leader.sidecar, standby.sidecar, new.sidecar]).assert_clean("a rollout of named work");
}

fn stop(app: &Process) {
    app.signal(Signal::TERM);
    assert_eq!(app.wait_exit(LONG), 0, "{:?}", app.stderr());
}

/// Stops the app and then its sidecar, as the kubelet does.
fn terminate(pod: &Pod) {
    stop(&pod.app);
    pod.sidecar.term();
    assert_eq!(pod.sidecar.wait_exit(LONG), 0);
}

/// Starts a Prometheus with the chart's rules, whose interval and waits of one minute are shortened.
fn start_prometheus(ports: &[Arc<Port>]) -> Prometheus {
    let targets = Vec::from_iter(ports.iter().map(|port| format!("'{}'", port.address()))).join(", ");
    let job = |name| format!("- {{job_name: {name}, static_configs: [{{targets: [{targets}]}}]}}\n");
    let configuration = format!("{}{}rule_files: [rules.yaml]\n", job("pods"), job("services"));

    let rules = RULES.replace("interval: 15s", &format!("interval: {}s", SCRAPE.as_secs()));
    let rules = rules.replace("for: 1m\n", &format!("for: {FOR}s\n"));
    Prometheus::start(SCRAPE, &configuration, &[("rules.yaml", &rules)])
}

#[test]
#[ignore = "needs go, java, node-client, prometheus, python-libraries"]
fn the_alert_fires_for_stalled_work_and_is_silent_otherwise() {
    let cases: [(&str, Case); 10] = [
        ("hang", a_task_hangs),
        ("go-hang", |site| an_app_hangs(site, go_app("hangs"))),
        ("java-hang", |site| an_app_hangs(site, java_app("hangs"))),
        ("node-hang", |site| an_app_hangs(site, node_app("hangs"))),
        ("exceptions", a_task_always_raises),
        ("freeze", a_process_is_frozen),
        ("handover", the_leader_hands_over),
        ("lost-quorum", the_quorum_is_lost),
        ("orderly-stop", the_app_stops_gracefully),
        ("rename", a_rollout_renames_the_job),
    ];
    let servers = Servers::start(3);
    let ports = Vec::from_iter((0..cases.len() * PODS).map(|_| Arc::new(Port::claim())));
    let prometheus = start_prometheus(&ports);

    std::thread::scope(|scope| {
        for ((lock, case), ports) in cases.into_iter().zip(ports.chunks(PODS)) {
            let site = Site { lock, ports, nodes: servers.urls(), prometheus: &prometheus };
            scope.spawn(move || case(&site));
        }
    });
}
