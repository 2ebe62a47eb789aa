//! The three checks of a wrapped app, each with the role of its probe under the kubelet.

use std::time::Duration;

use test_support::{HttpConnection, ReplicaOptions, SOON, TempDir, boot_ms, figure, stays_true, wait_until};

use crate::callers::{Post, at_fixed_rate};
use crate::diagnosis::{resign_and_wait, wait_for_output};
use crate::journal::Journal;
use crate::nodes::start_nodes;
use crate::pod::{Pod, Ports, Template};
use crate::programs::program;

/// The start budget of the probes below, and `--app-grace`.
const BUDGET: u64 = 3000;
const QUICK: Template =
    Template { args: &["--app-grace", "3s", "--routing-delay", "0s"], ttl: 3000, ..Template::DEFAULT };

/// Starts a wrapper whose checks are probes of the app's port: `tcpSocket` for these flags, and `httpGet` of `/` for
/// readiness.
fn start_probed(template: Template, replica: ReplicaOptions, tcp_checks: &[&str]) -> Pod {
    let ports = Ports::claim();
    let port = ports.app.number();
    let tcp = format!(r#"{{"tcpSocket": {{"port": {port}}}, "periodSeconds": 1}}"#);
    let readiness = format!(r#"{{"httpGet": {{"port": {port}}}, "periodSeconds": 1}}"#);
    let replica = tcp_checks.iter().fold(replica, |replica, flag| replica.args([flag, tcp.as_str()]));
    let replica = template.app_env.iter().fold(replica, |replica, (name, value)| replica.env(name, value));
    let app = program(template.app);
    let replica = replica.args(["--readiness-check", &readiness]);
    template.start_sidecar(replica.child([app.get_program().to_str().unwrap(), &ports.app.address()]), ports)
}

/// The app answers 503 while it loads, as Prometheus does while it replays its log.
#[test]
#[ignore = "needs go"]
fn an_app_that_is_alive_but_not_ready_for_three_start_budgets_is_started_once() {
    let nodes = start_nodes();
    let template = Template { app_env: &[("LOAD_MS", "12000")], ..QUICK };
    let a = start_probed(template, template.replica("a", &nodes.urls()), &["--liveness-check"]);
    let cause = "--readiness-check has not passed: status 503";
    a.sidecar.wait_for_log("the start", SOON, |line| line.message() == "app starting" && line.text("reason") == cause);
    let warning = a.sidecar.wait_for_message("app not serving", 1, SOON);
    assert_eq!(warning.text("reason"), cause);
    wait_for_output(&a, &nodes, &["status"], 1, &[cause]);

    let serving = a.sidecar.wait_for_message("app serving", 1, SOON);
    assert!(serving.number("elapsed_ms").unwrap() >= 3 * BUDGET, "{serving:?}");
    Post::send(&a).assert_served_by(&a);
    assert_eq!(a.sidecar.logged("program started").len(), 1);
}

#[test]
#[ignore = "needs go"]
fn with_all_three_probes_no_request_reaches_an_app_that_is_not_ready() {
    let template = Template { app_env: &[("LOAD_MS", "3000")], ..Template::LONG_TTL };
    let (_nodes, [a, b]) = template.pair_of(|template, identity, nodes| {
        start_probed(template, template.replica(identity, nodes), &["--proxy-startup-check", "--liveness-check"])
    });
    let callers = at_fixed_rate(&[a.address(), b.address()], 20);
    a.resign();
    callers.first_success_after(b.sidecar.wait_elected(1, SOON).at());
    let calls = callers.finish_without_failure();
    assert!(calls.longest_wait() >= 3000, "no request has waited for the app: {} ms", calls.longest_wait());
    figure("three probes and an app that loads for 3 s", &format!("0 of {} requests failed", calls.0.len()));
    Journal::check_no_overlap([&a, &b]);
}

#[test]
#[ignore = "needs go"]
fn without_the_proxy_status_on_the_leaders_host_shows_the_readiness_check() {
    let nodes = start_nodes();
    let template = Template { app_env: &[("LOAD_MS", "600000")], protocol: None, ..QUICK };
    let a = start_probed(template, template.replica("a", &nodes.urls()), &[]);
    a.sidecar.wait_for_message("app not serving", 1, SOON);
    let status = a.inspect(&["status", "--control", &a.sidecar.control()], &nodes);
    assert!(status.code == 1 && status.stdout.contains("--readiness-check has not passed"), "{status:?}");
}

#[test]
#[ignore = "needs go"]
fn an_app_that_hangs_before_it_is_ready_fails_its_liveness_check() {
    let nodes = start_nodes();
    let ports = Ports::claim();
    let liveness =
        format!(r#"{{"httpGet": {{"port": {}, "path": "/healthz"}}, "periodSeconds": 1}}"#, ports.app.number());
    let template = Template::LONG_TTL;
    let app = program("unreliable.go");
    let replica = template.replica("a", &nodes.urls()).args(["--liveness-check", &liveness]);
    let replica = replica.args(["--readiness-check", "file:/nonexistent"]);
    let a = template.start_sidecar(replica.child([app.get_program().to_str().unwrap(), &ports.app.address()]), ports);
    wait_until("the app is checked twice", SOON, || a.sidecar.process().stdout().len() >= 2);
    HttpConnection::connect(&a.app_address(), SOON).unwrap().get("/deadlock").unwrap();
    let warning = a.sidecar.wait_for_message("app not serving: stepping down", 1, SOON);
    assert_eq!(warning.text("reason"), "--liveness-check fails: no answer within 1s");
}

#[test]
#[ignore = "needs redis"]
fn a_worker_that_passes_its_checks_is_not_stopped_for_a_port_that_it_never_opens() {
    let passing = r#"{"exec": {"command": ["true"]}, "periodSeconds": 1, "timeoutSeconds": 20}"#;
    let nodes = start_nodes();
    let checks = ["--proxy-startup-check", "--readiness-check", "--liveness-check"].map(|flag| [flag, passing]);
    let replica = QUICK.replica("a", &nodes.urls()).args(checks.into_iter().flatten());
    let a = QUICK.start_around(replica, |_| vec!["sleep".into(), "600".into()]);
    let warning = a.sidecar.wait_for_message("app not serving", 1, SOON);
    assert!(warning.text("hint").contains("--app-grace"), "{warning:?}");
    stays_true("the worker runs", Duration::from_millis(BUDGET), || a.sidecar.logged("stopping program").is_empty());
}

#[test]
#[ignore = "needs redis"]
fn checks_slow_down_during_a_start_and_liveness_waits_for_its_initial_delay() {
    const DELAY: u64 = 6000;
    let nodes = start_nodes();
    let directory = TempDir::new();
    let logging = |file: &str, code: u8, timing: &str| {
        let script = format!("echo >>{}; exit {code}", directory.join(file).display());
        format!(r#"{{"exec": {{"command": ["sh", "-c", {script:?}]}}, "timeoutSeconds": 20{timing}}}"#)
    };
    let count = |file| std::fs::read_to_string(directory.join(file)).unwrap_or_default().lines().count();
    let template = Template { protocol: None, ..Template::LONG_TTL };
    let readiness = logging("readiness", 1, "");
    let liveness = logging("liveness", 0, r#", "initialDelaySeconds": 6"#);
    let replica = template.replica("a", &nodes.urls());
    let replica = replica.args(["--readiness-check", &readiness, "--liveness-check", &liveness]);
    let a = template.start_around(replica, |_| vec!["sleep".into(), "600".into()]);
    let elected = a.sidecar.wait_elected(1, SOON).at();
    wait_until("the liveness check runs", SOON, || count("liveness") > 0);
    let checks = count("readiness");
    let elapsed = boot_ms() - elected;
    assert!(elapsed >= DELAY, "the liveness check ran after {elapsed} ms");
    // Ten pauses of 20 ms, and then each is a tenth of the time spent.
    let most = 11.0 + (elapsed as f64 / 200.0).log(1.1).ceil();
    assert!((2..=most as usize).contains(&checks), "{checks} checks in {elapsed} ms");
}

/// The successor's check has no result for longer than the second in which a CMD without one may still fail.
#[test]
#[ignore = "needs go"]
fn without_the_proxy_resign_waits_for_the_successors_startup_check() {
    let nodes = start_nodes();
    let template = Template { protocol: None, ..QUICK };
    let a = template.start_wrapper("a", &nodes.urls());
    a.sidecar.wait_elected(1, SOON);
    let probe = r#"{"exec": {"command": ["sleep", "600"]}, "timeoutSeconds": 4, "periodSeconds": 1}"#;
    let b = template.start_wrapper_with(template.replica("b", &nodes.urls()).args(["--proxy-startup-check", probe]));
    b.wait_for_holder(&a);
    let output = resign_and_wait(&a, &["--to", "b", "--timeout", "15s"]);
    assert!(output.code == 1 && output.stdout.contains("--proxy-startup-check has not passed"), "{output:?}");
}
