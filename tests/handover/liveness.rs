//! A wrapped app that hangs or fails its checks.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use test_support::{
    HttpConnection, Process, ReplicaOptions, SOON, Servers, TempDir, boot_ms, eventually, figure, redleader,
    stays_true, wait_until,
};

use crate::callers::connect;
use crate::diagnosis::{assert_every_tool_names, wait_for_output};
use crate::nodes::start_nodes;
use crate::pod::{Pod, Ports, Template};
use crate::programs::program;

const UNRELIABLE: Template = Template { app: "unreliable.go", args: &["--stop-timeout", "1s"], ..Template::LONG_TTL };
/// Three periods, and the timeout of the last check.
const PROBE_TIME_MS: u64 = 4000;
/// The drain timeout, which is the stop timeout, and the stop timeout itself.
const STOP_TIME_MS: u64 = 2000;

fn start(template: Template, replica: ReplicaOptions, ports: Ports) -> Pod {
    let app = program(template.app);
    template.start_sidecar(replica.child([app.get_program().to_str().unwrap(), &ports.app.address()]), ports)
}

/// Starts a wrapper whose liveness check runs every second.
fn start_probed(template: Template, identity: &str, nodes: &[String]) -> Pod {
    let ports = Ports::claim();
    let probe = format!(r#"{{"httpGet": {{"port": {}, "path": "/healthz"}}, "periodSeconds": 1}}"#, ports.app.number());
    start(template, template.replica(identity, nodes).args(["--liveness-check", &probe]), ports)
}

fn get(address: &str, path: &str) -> Option<u16> {
    Some(HttpConnection::connect(address, SOON).ok()?.get(path).ok()?.status)
}

fn checks(pod: &Pod) -> usize {
    pod.sidecar.process().stdout().iter().filter(|line| line.text == "check").count()
}

fn wait_for_checks(pod: &Pod, more: usize) {
    let wanted = checks(pod) + more;
    wait_until("the app is checked", SOON, || checks(pod) >= wanted);
}

fn deadlock(pod: &Pod) {
    assert_eq!(get(&pod.app_address(), "/deadlock"), Some(200));
}

fn suspend(pod: &Pod) {
    let pid = pod.sidecar.logged("program started")[0].number("pid").unwrap();
    kill_process(Pid::from_raw(pid.try_into().unwrap()).unwrap(), Signal::STOP).unwrap();
}

fn fail_checks(pod: &Pod) {
    assert_eq!(get(&pod.app_address(), "/fail?times=1000"), Some(200));
}

fn assert_replaced(what: &str, template: Template, inject: fn(&Pod)) -> (Servers, [Pod; 2]) {
    let (nodes, [a, b]) = template.pair_of(start_probed);
    wait_for_checks(&a, 2);
    inject(&a);
    let injected = boot_ms();
    let elected = b.sidecar.wait_elected(1, SOON).at();
    eventually("the standby's app serves", SOON, || get(&b.address(), "/login").filter(|status| *status == 200));
    assert_eq!(a.sidecar.wait_for_message("stepping down", 1, SOON).text("reason"), "app-unhealthy");
    assert_eq!(a.sidecar.logged("liveness check failed").len(), 3);
    assert!(elected - injected <= PROBE_TIME_MS + STOP_TIME_MS, "replaced after {} ms", elected - injected);
    figure(&format!("a wrapped app that {what}"), &format!("replaced after {} ms", elected - injected));
    (nodes, [a, b])
}

#[test]
#[ignore = "needs go"]
fn an_app_that_deadlocks_is_replaced_and_every_tool_says_why() {
    let (nodes, [a, _b]) = assert_replaced("deadlocks", UNRELIABLE, deadlock);
    assert_every_tool_names(&a, &nodes, &["--liveness-check fails: no answer within 1s", "timeoutSeconds"]);
}

#[test]
#[ignore = "needs go"]
fn a_suspended_app_is_replaced() {
    assert_replaced("gets SIGSTOP", UNRELIABLE, suspend);
}

#[test]
#[ignore = "needs go"]
fn an_app_that_answers_500_is_replaced_without_the_proxy_too() {
    let (nodes, [a, _b]) = assert_replaced("answers 500", Template { protocol: None, ..UNRELIABLE }, fail_checks);
    assert_every_tool_names(&a, &nodes, &["--liveness-check fails: status 500", "failureThreshold"]);
}

#[test]
#[ignore = "needs go"]
fn an_app_that_fails_one_check_fewer_than_the_threshold_keeps_leading() {
    let (_nodes, [a, _b]) = UNRELIABLE.pair_of(start_probed);
    wait_for_checks(&a, 2);
    for _ in 0..2 {
        assert_eq!(get(&a.app_address(), "/fail?times=2"), Some(200));
        wait_for_checks(&a, 4);
    }
    assert_eq!(a.sidecar.logged("liveness check failed").len(), 4);
    assert!(a.sidecar.leads() && a.sidecar.logged("stepping down").is_empty());
}

#[test]
#[ignore = "needs go"]
fn a_lone_replica_starts_its_hung_app_again() {
    let nodes = start_nodes();
    let a = start_probed(Template { ttl: 2000, ..UNRELIABLE }, "a", &nodes.urls());
    wait_for_checks(&a, 2);
    deadlock(&a);
    a.sidecar.wait_for_message("program started", 2, SOON);
    assert_eq!(get(&a.address(), "/login"), Some(200));
}

#[test]
#[ignore = "needs go"]
fn a_hung_check_delays_no_extend_gets_no_settings_and_is_killed_at_the_step_down() {
    let directory = TempDir::new();
    let script = directory.write("check", "env >\"$0.env\"; sleep 600 & echo $! >\"$0.pid\"; wait");
    let probe = format!(r#"{{"exec": {{"command": ["sh", {script:?}]}}, "timeoutSeconds": 600}}"#);
    let nodes = start_nodes();
    let template = Template { ttl: 2000, ..UNRELIABLE };
    let replica = template.replica("a", &nodes.urls()).env("REDLEADER_LIVENESS_CHECK", &probe).env("OWN", "kept");
    let a = start(template, replica, Ports::claim());
    let read = |name| std::fs::read_to_string(directory.join(name)).ok().filter(|text| text.ends_with('\n'));
    let process = Path::new("/proc").join(eventually("the check runs", SOON, || read("check.pid")).trim());
    let environment = read("check.env").unwrap();
    assert!(environment.contains("OWN=kept") && !environment.contains("REDLEADER_"), "{environment}");

    let extends = || a.sidecar.metric("extend_attempts_total", &[("outcome", "ok")]);
    let before = extends();
    stays_true("the replica leads", Duration::from_millis(2 * template.ttl), || a.sidecar.leads() && process.exists());
    // Eight extends are due in two TTLs. Each is scheduled from the one before, so their delays add up.
    let count = extends() - before;
    assert!(count >= 7.0, "only {count} extends while the check hung");
    a.resign();
    wait_until("the check's processes are gone", SOON, || !process.exists());
}

/// The kubelet discards the result of a probe that it cannot run.
#[test]
#[ignore = "needs go"]
fn a_check_that_cannot_be_run_is_logged_and_stops_no_app() {
    let nodes = start_nodes();
    let probe = r#"{"exec": {"command": ["/nonexistent/curl"]}, "periodSeconds": 1, "failureThreshold": 1}"#;
    let replica = UNRELIABLE.replica("a", &nodes.urls()).args(["--liveness-check", probe]);
    let a = start(UNRELIABLE, replica.args(["--proxy-startup-check", "/login"]), Ports::claim());
    a.sidecar.wait_for_message("liveness check not run", 3, SOON);
    assert!(a.sidecar.leads() && a.sidecar.logged("stepping down").is_empty());
}

/// A TCP connect in its place would pass for a server that is frozen or not serving.
#[test]
fn a_grpc_probe_is_rejected() {
    for flag in ["--liveness-check", "--readiness-check", "--proxy-startup-check"] {
        let run = ["run", "--lock=a", "--redis=unix:///absent", "--listen=off", flag, r#"{"grpc":{"port":1}}"#];
        let output = redleader(&[&run[..], &["--", "true"]].concat(), &[]);
        assert_eq!(output.code, 64, "{output:?}");
        for text in [&format!("{flag}: is a grpc probe"), "exec", "tcpSocket"] {
            assert!(output.stderr.contains(text), "{output:?}");
        }
    }
}

#[test]
#[ignore = "needs go"]
fn a_startup_check_passes_with_a_redirect_and_the_health_check_does_not() {
    let nodes = start_nodes();
    let replica = UNRELIABLE.replica("a", &nodes.urls()).args(["--proxy-startup-check", "/"]);
    let a = start(UNRELIABLE, replica, Ports::claim());
    a.sidecar.wait_for_message("app serving", 1, SOON);
    assert_eq!(get(&a.address(), "/"), Some(302));

    let replica = UNRELIABLE.replica("b", &nodes.urls()).args(["--app-ready", &format!("http://{}/", a.app_address())]);
    let b = Template { protocol: None, ..UNRELIABLE }.start_sidecar(replica, Ports::claim());
    assert_eq!(b.sidecar.wait_for_message("app not healthy", 1, SOON).text("reason"), "status 302");
    assert_every_tool_names(&b, &nodes, &["--app-ready fails: status 302", "correct --app-ready"]);
}

#[test]
#[ignore = "needs go"]
fn an_app_that_closes_its_port_and_then_exits_keeps_its_exit_code() {
    let nodes = start_nodes();
    let template = Template { args: &["--routing-delay", "0s"], ..UNRELIABLE };
    let a = start(template, template.replica("a", &nodes.urls()), Ports::claim());
    a.sidecar.wait_for_message("app serving", 1, SOON);
    assert_eq!(get(&a.app_address(), "/quit"), Some(200));
    assert_eq!(a.sidecar.wait_exit(SOON), 7);
    assert_eq!(a.sidecar.wait_for_message("stepping down", 1, SOON).text("reason"), "child-exited");
}

#[test]
#[ignore = "needs go"]
fn a_hung_app_gets_its_signal_at_once_although_a_request_is_unanswered() {
    let template = Template { args: &["--stop-timeout", "300s"], ..UNRELIABLE };
    let (_nodes, [a, b]) = template.pair_of(start_probed);
    wait_for_checks(&a, 2);
    deadlock(&a);
    let mut unanswered = connect(&a);
    unanswered.send(b"GET /login HTTP/1.1\r\nHost: app\r\n\r\n").unwrap();
    let failed = a.sidecar.wait_for_message("app not serving: stepping down", 1, SOON).at();
    let took = a.sidecar.wait_for_message("stopping program", 1, SOON).at() - failed;
    assert!(took <= 1000, "the signal came {took} ms after the failed check");
    assert_eq!(unanswered.read_response(false).unwrap().header("redleader-error"), Some("connection-lost"));
    assert_eq!(get(&b.address(), "/login"), Some(200));
    figure("a hung app with an unanswered request", &format!("signalled {took} ms after the failed check"));
}

#[test]
#[ignore = "needs redis"]
fn after_a_failed_check_the_probes_shorter_termination_grace_period_applies() {
    let nodes = start_nodes();
    let directory = TempDir::new();
    let trapped = directory.join("trapped");
    let template = Template { args: &["--stop-timeout", "300s"], protocol: None, ..UNRELIABLE };
    let probe = r#"{"exec": {"command": ["false"]}, "failureThreshold": 1, "terminationGracePeriodSeconds": 2}"#;
    let startup = format!("file:{}", trapped.display());
    let replica =
        template.replica("a", &nodes.urls()).args(["--proxy-startup-check", &startup, "--liveness-check", probe]);
    let script = format!("trap '' TERM; touch {}; exec sleep 600", trapped.display());
    let a = template.start_around(replica, |_| ["sh", "-c", &script].map(String::from).to_vec());
    let failed = a.sidecar.wait_for_message("liveness check failed", 1, SOON).at();
    let took = a.sidecar.wait_for_message("program killed", 1, SOON).at() - failed;
    assert!(took > 1000, "the app was killed after {took} ms");
}

#[test]
#[ignore = "needs go"]
fn status_fails_with_the_cause_while_a_liveness_check_fails_and_while_the_app_is_stopped() {
    let nodes = start_nodes();
    let directory = TempDir::new();
    let alive = directory.write("alive", "");
    let template =
        Template { args: &["--stop-timeout", "300s"], app_env: &[("SAVE_MS", "600000")], ..Template::LONG_TTL };
    let probe =
        format!(r#"{{"exec": {{"command": ["test", "-e", {alive:?}]}}, "periodSeconds": 1, "failureThreshold": 8}}"#);
    let replica = template.replica("a", &nodes.urls()).args(["--proxy-startup-check", "/", "--liveness-check", &probe]);
    let a = template.start_wrapper_with(replica);
    a.sidecar.wait_for_message("app serving", 1, SOON);
    wait_for_output(&a, &nodes, &["status"], 0, &[]);

    std::fs::remove_file(&alive).unwrap();
    wait_for_output(&a, &nodes, &["status"], 1, &["--liveness-check fails"]);
    assert_eq!(get(&a.address(), "/"), Some(200), "the app gets requests until the threshold");
    a.sidecar.wait_for_message("stopping program", 1, SOON);
    let status = a.inspect(&["status"], &nodes);
    assert!(status.code == 1 && status.stdout.contains("--liveness-check fails"), "{status:?}");
}

#[test]
#[ignore = "needs go"]
fn replicas_whose_apps_always_fail_their_check_pause_longer_each_time() {
    let probe = r#"{"exec": {"command": ["false"]}, "failureThreshold": 1}"#;
    let nodes = start_nodes();
    let [a, _b] = ["a", "b"].map(|identity| {
        let checks = ["--proxy-startup-check", "/login", "--liveness-check", probe];
        let template = Template { ttl: 2000, ..UNRELIABLE };
        start(template, template.replica(identity, &nodes.urls()).args(checks), Ports::claim())
    });
    let elected = |count| a.sidecar.wait_elected(count, SOON * 2).at();
    for (count, cooldown) in [(1, 1000), (2, 2000), (3, 4000), (4, 8000)] {
        let pause = elected(count + 1) - elected(count);
        assert!(pause >= cooldown, "leadership {count} was followed by the next after {pause} ms");
    }
}

/// A write lease makes every `open` and `exec` of the file wait, as a stalled network file system does.
#[test]
#[ignore = "needs go, python"]
fn a_check_whose_program_cannot_be_loaded_times_out_and_the_app_is_replaced() {
    const HOLD_LEASE: &str = "import fcntl, os, signal, sys; signal.signal(signal.SIGIO, signal.SIG_IGN); \
        fcntl.fcntl(os.open(sys.argv[1], os.O_RDONLY), fcntl.F_SETLEASE, fcntl.F_WRLCK); \
        print('held', flush=True); sys.stdin.read()";
    let directory = TempDir::new();
    let check = directory.join("check");
    std::fs::copy("/bin/true", &check).unwrap();
    let mut command = Command::new("python3");
    command.args(["-c", HOLD_LEASE]).arg(&check);
    let holder = Process::start("python3", command);
    eventually("the lease is held", SOON, || holder.stdout().pop());

    let nodes = start_nodes();
    let probe = format!(r#"{{"exec": {{"command": [{check:?}]}}, "periodSeconds": 1}}"#);
    let checks = ["--proxy-startup-check", "/login", "--liveness-check", &probe];
    let a = start(UNRELIABLE, UNRELIABLE.replica("a", &nodes.urls()).args(checks), Ports::claim());
    a.sidecar.wait_elected(1, SOON);
    let b = start(UNRELIABLE, UNRELIABLE.replica("b", &nodes.urls()), Ports::claim());
    let warning = a.sidecar.wait_for_message("app not serving: stepping down", 1, SOON);
    assert_eq!(warning.text("reason"), "--liveness-check fails: no answer within 1s");
    b.sidecar.wait_elected(1, SOON);
    assert_eq!(get(&a.address(), "/login"), Some(200));
}
