//! App health as a condition of leadership, with every kind of check.

use std::io::Write;
use std::net::{TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use rustix::process::Signal;

use test_support::{
    Checker, Flavour, Port, Replica, ReplicaOptions, Responder, SLOW, Server, ServerOptions, Servers, TempDir, boot_ms,
    eventually, figure, redleader, stays_true, wait_until,
};

const TTL: Duration = Duration::from_secs(2);
const GRACE: Duration = Duration::from_secs(4);
const EVERY: Duration = Duration::from_millis(100);
const FAILURES: u32 = 2;
/// The node timeout is long, so that a busy host does not end a leadership by accident.
const SETTINGS: [&str; 10] = [
    "--ttl",
    "2s",
    "--node-timeout",
    "300ms",
    "--app-ready-every",
    "100ms",
    "--app-ready-failures",
    "2",
    "--app-grace",
    "4s",
];

/// The slowdown to allow for on a host that is busy with other tests.
const FACTOR: u32 = 5;

fn replica(nodes: &Servers, lock: &str, who: &str, check: &str) -> Replica {
    ReplicaOptions::new(lock, who, &nodes.urls()).args(SETTINGS).args(["--app-ready", check]).start()
}

/// An app that is healthy while a file exists.
struct FileApp(PathBuf);

impl FileApp {
    fn new(directory: &TempDir, name: &str, is_healthy: bool) -> Self {
        let app = Self(directory.join(name));
        app.set(is_healthy);
        app
    }

    fn set(&self, is_healthy: bool) {
        if is_healthy {
            std::fs::write(&self.0, "").unwrap();
        } else {
            let _ = std::fs::remove_file(&self.0);
        }
    }

    fn check(&self) -> String {
        format!("file:{}", self.0.display())
    }
}

fn healthy(replica: &Replica) -> f64 {
    replica.metric("app_healthy", &[])
}

fn boot_time(line: &test_support::LogLine) -> u64 {
    line.number("boot_ms").expect("the log event has boot_ms")
}

#[test]
#[ignore = "needs redis"]
fn an_unhealthy_app_never_leads_while_a_peer_is_healthy() {
    let (nodes, directory) = (Servers::start(3), TempDir::new());
    let apps = [("a", false), ("b", true), ("c", true)].map(|(who, is)| FileApp::new(&directory, who, is));
    let [a, b, c] = ["a", "b", "c"];
    let replicas: Vec<Replica> =
        [a, b, c].iter().zip(&apps).map(|(who, app)| replica(&nodes, "sick", who, &app.check())).collect();
    let [a, b, c] = replicas.as_slice() else { panic!() };
    let (first, second) = eventually("a healthy replica leads", SLOW, || match (b.leads(), c.leads()) {
        (true, _) => Some((b, c)),
        (_, true) => Some((c, b)),
        _ => None,
    });
    wait_until("a reports its unhealthy app", SLOW, || {
        let (status, reason) = a.readyz();
        assert_eq!(status, 503);
        let is_reported =
            a.leader_json()["reason"].as_str().unwrap_or_default().starts_with("standby: the app is not healthy");
        is_reported && reason.starts_with("standby: the app is not healthy; held by ")
    });
    assert_eq!(healthy(a).to_bits(), 0_f64.to_bits());
    assert_eq!(healthy(first).to_bits(), 1_f64.to_bits());
    let killed = first.kill9();
    let won = boot_time(&second.wait_elected(1, SLOW));
    figure(
        "app health",
        &format!("kill -9 with one unhealthy standby: the healthy one leads after {} ms", won - killed),
    );
    assert_eq!(a.logged("elected").len(), 0);
    apps[0].set(true);
    wait_until("the app has recovered", SLOW, || healthy(a) > 0.5);
    assert!(!a.readyz().1.contains("not healthy"));
    second.term();
    assert_eq!(second.wait_exit(SLOW), 0);
    a.wait_elected(1, SLOW);
    Checker::check_replicas([a, b, c]).assert_clean("app health, one unhealthy");
}

#[test]
#[ignore = "needs redis"]
fn if_all_apps_are_unhealthy_one_leads_after_the_grace_and_yields_to_one_that_recovers() {
    let (nodes, directory) = (Servers::start(3), TempDir::new());
    let apps = [("a", true), ("b", false)].map(|(who, is)| FileApp::new(&directory, who, is));
    let a = replica(&nodes, "all-sick", "a", &apps[0].check());
    let b = replica(&nodes, "all-sick", "b", &apps[1].check());
    a.wait_elected(1, SLOW);
    let failed_at = boot_ms();
    apps[0].set(false);
    let down = a.wait_for_message("stepped down", 1, SLOW);
    assert_eq!(down.text("reason"), "app-unhealthy");
    assert_eq!(a.logged("app not healthy").len(), 1);
    let noticed = boot_time(&down).saturating_sub(failed_at);
    assert!(noticed <= ((EVERY * (FAILURES + 1)).as_millis() * u128::from(FACTOR)) as u64, "{noticed} ms");
    // Either replica may lead after the grace period.
    let (degraded, other, nth_election, app) = eventually("an unhealthy replica leads", SLOW, || {
        let again = a.logged("elected").len() == 2;
        if again {
            Some((&a, &b, 2, &apps[1]))
        } else {
            (b.logged("elected").len() == 1).then_some((&b, &a, 1, &apps[0]))
        }
    });
    let won = boot_time(&degraded.wait_elected(nth_election, SLOW));
    let waited = won - boot_time(&down);
    figure(
        "all apps unhealthy",
        &format!("noticed after {noticed} ms; nobody led for {waited} ms, with a grace of 4,000 ms"),
    );
    assert!(waited >= GRACE.as_millis() as u64, "{waited} ms");
    assert!(waited <= (GRACE + TTL).as_millis() as u64 * u64::from(FACTOR), "{waited} ms");
    wait_until("/readyz reports the unhealthy app", SLOW, || {
        let (status, reason) = degraded.readyz();
        status == 200 && reason.contains("though the app is not healthy")
    });
    app.set(true);
    let before = other.logged("elected").len();
    let next = boot_time(&other.wait_elected(before + 1, SLOW));
    let degraded_for = next - won;
    figure("all apps unhealthy", &format!("a recovered replica led {degraded_for} ms after the degraded one"));
    assert!(degraded_for >= GRACE.as_millis() as u64 && degraded_for <= (GRACE + TTL).as_millis() as u64 * 5);
    stays_true("the unhealthy replica does not lead", TTL * 2, || !degraded.leads());
    Checker::check_replicas([&a, &b]).assert_clean("app health, all unhealthy");
}

#[test]
#[ignore = "needs redis"]
fn a_flapping_app_leads_less_and_less_often_and_does_not_disturb_a_healthy_leader() {
    let (nodes, directory) = (Servers::start(3), TempDir::new());
    let app = FileApp::new(&directory, "a", true);
    let a = replica(&nodes, "flapping", "a", &app.check());
    a.wait_elected(1, SLOW);
    let began = boot_ms();
    // The worst case: the app is healthy until its replica leads, and unhealthy as soon as it does.
    let flap = |until: &dyn Fn() -> bool| {
        wait_until("the flapping ends", SLOW, || {
            app.set(!a.leads());
            until()
        });
    };
    flap(&|| a.logged("elected").len() >= 4);
    let step_downs: Vec<u64> = a.logged("stepped down").iter().map(boot_time).collect();
    let elections: Vec<u64> = a.logged("elected").iter().skip(1).map(boot_time).collect();
    let cooldowns: Vec<u64> = elections.iter().zip(&step_downs).map(|(up, down)| up - down).collect();
    figure("flapping app", &format!("3 failures in {} ms, cooldowns of {cooldowns:?} ms", boot_ms() - began));
    for (cooldown, least) in cooldowns.iter().zip([1500, 3000, 3500]) {
        assert!(*cooldown >= least - 20, "{cooldowns:?}");
    }
    let healthy_app = FileApp::new(&directory, "b", true);
    let b = replica(&nodes, "flapping", "b", &healthy_app.check());
    flap(&|| b.leads());
    let elected = a.logged("elected").len();
    let until = boot_ms() + 3000;
    flap(&|| boot_ms() > until);
    assert!(b.leads() && a.logged("elected").len() == elected && b.logged("stepped down").is_empty());
    Checker::check_replicas([&a, &b]).assert_clean("app health, flapping");
}

/// An HTTP app whose response the test controls.
struct HttpApp {
    server: Responder,
    mode: Arc<AtomicU8>,
}

const OK: u8 = 0;
const NOT_READY: u8 = 1;
const MOVED: u8 = 2;
const HANGS: u8 = 3;
const ENDLESS: u8 = 4;
const NO_HTTP: u8 = 5;

impl HttpApp {
    fn start() -> Self {
        let mode = Arc::new(AtomicU8::new(OK));
        let set = Arc::clone(&mode);
        let mut hung = Vec::new();
        let server = Responder::start(move |request, mut stream| {
            assert!(request.starts_with("GET /ready?x=1 HTTP/1.1\n"), "{request}");
            let answer: &[u8] = match set.load(Ordering::SeqCst) {
                OK => b"HTTP/1.1 204 No Content\r\n\r\n",
                NOT_READY => b"HTTP/1.1 503 Not Yet\r\nContent-Length: 0\r\n\r\n",
                MOVED => b"HTTP/1.1 302 Found\r\nLocation: /\r\nContent-Length: 0\r\n\r\n",
                NO_HTTP => b"SSH-2.0-x\r\n",
                HANGS => {
                    hung.push(stream);
                    return;
                }
                _ => {
                    // Endless headers, which the client must not read to the end. One write for each line
                    // would be too slow on a busy host to reach the client's limit before its timeout.
                    let lines = b"x-more: and more\r\n".repeat(1000);
                    let _ = stream.write_all(b"HTTP/1.1 200 OK\r\n");
                    while stream.write_all(&lines).is_ok() {}
                    return;
                }
            };
            let _ = stream.write_all(answer);
        });
        Self { server, mode }
    }

    fn set(&self, mode: u8) {
        self.mode.store(mode, Ordering::SeqCst);
    }

    fn check(&self) -> String {
        format!("http://{}/ready?x=1", self.server.address)
    }
}

#[test]
#[ignore = "needs redis"]
fn an_app_that_hangs_or_fails_over_http_costs_its_leadership_but_no_extend() {
    let nodes = Servers::start(3);
    let app = HttpApp::start();
    let a = replica(&nodes, "http-app", "a", &app.check());
    let mut leaderships = 0;
    for (mode, reason) in [
        (HANGS, "no answer within --app-ready-every"),
        (NOT_READY, "status 503"),
        (MOVED, "status 302"),
        (ENDLESS, "no valid HTTP response"),
        (NO_HTTP, "no valid HTTP response"),
    ] {
        app.set(OK);
        leaderships += 1;
        a.wait_elected(leaderships, SLOW);
        let extended = a.metric("extend_attempts_total", &[("outcome", "ok")]);
        wait_until("it extends", SLOW, || a.metric("extend_attempts_total", &[("outcome", "ok")]) > extended);
        app.set(mode);
        assert_eq!(a.wait_for_message("stepped down", leaderships, SLOW).text("reason"), "app-unhealthy");
        let line = a.wait_for_message("app not healthy", leaderships, SLOW);
        assert!(line.text("reason").contains(reason), "{:?}", line.json);
    }
    assert_eq!(a.metric("extend_attempts_total", &[("outcome", "no-quorum")]).to_bits(), 0_f64.to_bits());
    assert_eq!(a.metric("stepdowns_total", &[("reason", "app-unhealthy")]) as usize, leaderships);
    let lag = a.metric("event_loop_lag_seconds", &[]);
    figure("hung app", &format!("{leaderships} failure modes, largest event loop lag {:.1} ms", lag * 1e3));
    // Nothing listens there, and the host name has to be resolved.
    let gone = ReplicaOptions::new("gone-app", "b", &nodes.urls()).args(SETTINGS);
    let gone = gone.args(["--app-ready", "http://localhost:1/"]).start();
    let line = gone.wait_for_message("app not healthy", 1, SLOW);
    assert!(line.text("reason").contains("cannot connect"), "{:?}", line.json);
}

/// Counts the processes that have `word` among their arguments.
fn count_processes(word: &str) -> usize {
    let has_argument = |path: PathBuf| {
        std::fs::read(path.join("cmdline")).is_ok_and(|line| line.split(|b| *b == 0).any(|arg| arg == word.as_bytes()))
    };
    std::fs::read_dir("/proc").unwrap().flatten().filter(|entry| has_argument(entry.path())).count()
}

#[test]
#[ignore = "needs redis"]
fn a_check_command_gets_no_secret_and_is_killed_with_its_descendants() {
    let node = Server::start(Flavour::Redis70, ServerOptions::new().password("S3cr3tT0ken"));
    let (url, directory) = (format!("redis://{}", node.address()), TempDir::new());
    let mark = &format!("98761.{}", std::process::id());
    let script = format!(
        "env > {0}/env.new; mv {0}/env.new {0}/env; [ -e {0}/hang ] || exit 0; sleep {mark} & setsid true; sleep {mark}",
        directory.path().display()
    );
    let script = directory.write("check", &script);
    let check = format!("exec:/bin/sh {} 'two words'", script.display());
    let a = ReplicaOptions::new("exec-app", "a", &[url])
        .args(SETTINGS[..4].iter().copied())
        .args(["--app-ready", &check, "--app-ready-every", "1s", "--app-ready-failures", "2", "--app-grace", "30s"])
        .env("REDLEADER_REDIS_PASSWORD", "S3cr3tT0ken")
        .env("REDLEADER_LOG_LEVEL", "debug")
        .env("NOT_OURS", "here")
        .start();
    a.wait_elected(1, SLOW);
    let seen = std::fs::read_to_string(directory.join("env")).unwrap();
    assert!(seen.contains("NOT_OURS=here"), "{seen}");
    assert!(!seen.contains("REDLEADER_") && !seen.contains("S3cr3t"), "{seen}");
    directory.write("hang", "");
    assert_eq!(a.wait_for_message("stepped down", 1, SLOW).text("reason"), "app-unhealthy");
    // Only one check and its child run at a time. Earlier checks have been killed.
    stays_true("no check is left behind", Duration::from_secs(3), || count_processes(mark) <= 2);
    std::fs::remove_file(directory.join("hang")).unwrap();
    a.wait_elected(2, SLOW);
    wait_until("the last hung check is killed", SLOW, || count_processes(mark) == 0);
    directory.write("hang", "");
    wait_until("the check hangs", SLOW, || count_processes(mark) > 0);
    a.process().signal(Signal::TERM);
    assert_eq!(a.wait_exit(SLOW), 0);
    wait_until("no check survives the exit", SLOW, || count_processes(mark) == 0);
}

#[test]
#[ignore = "needs redis"]
fn an_invalid_check_is_rejected_and_one_that_cannot_run_is_logged() {
    let nodes = Servers::start(1);
    for (check, expected) in [
        ("https://app/ready", "--app-ready: must use plain http://"),
        ("unix:/run/app", "--app-ready: must use plain http://"),
        ("http://user:S3cr3t@app/", "--app-ready: must not contain a user name or password"),
        ("ready", "--app-ready: must be an http:// URL, file:PATH or exec:COMMAND"),
        ("exec:", "--app-ready: needs a command after exec:"),
    ] {
        let rejected = ReplicaOptions::new("refused", "a", &nodes.urls()).args(["--app-ready", check]).start();
        assert_eq!(rejected.wait_exit(SLOW), 64, "{check}");
        let stderr: String = rejected.process().stderr().iter().map(|line| line.text.clone()).collect();
        assert!(stderr.contains(expected) && !stderr.contains("S3cr3t"), "{check}: {stderr}");
    }
    let program = Path::new("/nonexistent/check");
    // A check starts this binary first, which can take longer than the interval of `SETTINGS` on a busy host.
    let check = format!("exec:{}", program.display());
    let a = ReplicaOptions::new("refused", "a", &nodes.urls()).args(["--app-ready", &check]).start();
    let line = a.wait_for_message("app not healthy", 1, SLOW);
    assert!(line.text("reason").contains("cannot run the command"), "{:?}", line.json);
}

/// Returns the options of a sidecar as the charts configure it for an app with this port.
fn detecting(nodes: &Servers, who: &str, port: &Port) -> ReplicaOptions {
    let options = ReplicaOptions::new("detect", who, &nodes.urls()).args(SETTINGS);
    options.env("REDLEADER_APP_DETECT", &port.number().to_string())
}

#[test]
#[ignore = "needs redis"]
fn the_lock_goes_to_a_replica_whose_app_has_its_port_open() {
    let (nodes, ports) = (Servers::start(1), [(); 3].map(|()| Port::claim()));
    // Imitate an app that binds only the pod's address.
    let tcp = TcpListener::bind(("127.0.0.2", ports[0].number())).unwrap();
    let udp = UdpSocket::bind(ports[1].address()).unwrap();
    let a = detecting(&nodes, "a", &ports[0]).start();
    a.wait_elected(1, SLOW);
    let b = detecting(&nodes, "b", &ports[1]).args(["--priority", "low"]).start();
    let without = detecting(&nodes, "c", &ports[2]).start();
    for standby in [&b, &without] {
        wait_until("it sees the holder", SLOW, || standby.leader_json()["holder"] == "a");
    }
    drop(tcp);
    assert_eq!(a.wait_for_message("stepped down", 1, TTL * FACTOR).text("reason"), "app-unhealthy");
    b.wait_elected(1, SLOW);
    assert!(without.logged("elected").is_empty());
    assert_eq!(b.command(&["drain"]).code, 0);
    wait_until("b drains", SLOW, || b.leader_json()["state"] == "draining");
    drop(udp);
    stays_true("an app that shuts down may still work", EVERY * FAILURES * FACTOR, || b.leads());
    Checker::check_replicas([&a, &b, &without]).assert_clean("detection");
}

#[test]
#[ignore = "needs redis"]
fn a_leader_that_is_stopped_keeps_the_lock_while_its_app_has_its_port_open() {
    let (nodes, port) = (Servers::start(1), Port::claim());
    let _app = TcpListener::bind(port.address()).unwrap();
    let leader = detecting(&nodes, "a", &port).start();
    leader.wait_elected(1, SLOW);
    let stopped = boot_ms();
    leader.process().signal(Signal::TERM);
    assert_eq!(leader.wait_for_message("stepped down", 1, SLOW).text("reason"), "shutdown");
    assert!(boot_ms() - stopped >= 3000, "it waits for its app for 3 s");
}

#[test]
#[ignore = "needs redis"]
fn an_app_that_opens_its_port_only_when_it_leads_gets_the_lock_and_keeps_it() {
    let (nodes, port) = (Servers::start(1), Port::claim());
    let a = detecting(&nodes, "a", &port).start();
    a.wait_elected(1, SLOW);
    assert!(a.logged("app not detected")[0].text("reason").contains("--app-detect"));
    let _app = TcpListener::bind(port.address()).unwrap();
    a.wait_for_message("app detected", 1, SLOW);
    stays_true("it leads", GRACE + TTL / 2, || a.leads());
}

#[test]
#[ignore = "needs redis"]
fn a_leader_that_drains_outlasts_its_failing_check_until_the_drain_is_undone() {
    const SPARED: &str = "app not healthy: keeping the lock during the drain";
    let nodes = Servers::start(1);
    let directory = TempDir::new();
    let apps = ["a", "b"].map(|who| FileApp::new(&directory, who, true));
    let check = |app: &FileApp| format!("exec:test -e {}", app.0.display());
    // The period is also the check's timeout, and a busy host needs long to start a process.
    let start = |who: &str, app: &FileApp| {
        let flags = SETTINGS.map(|word| if word == "100ms" { "1s" } else { word });
        ReplicaOptions::new("draining", who, &nodes.urls()).args(flags).args(["--app-ready", &check(app)]).start()
    };
    let a = start("a", &apps[0]);
    a.wait_elected(1, SLOW);
    let b = start("b", &apps[1]);
    b.wait_for_holder(&a, SLOW);

    assert_eq!(a.command(&["drain"]).code, 0);
    apps[0].set(false);
    stays_true("the leader keeps the lock", GRACE + TTL, || a.leads());

    // The failure is visible, but counts neither as unready nor for the exit code.
    a.wait_for_message(SPARED, 1, SLOW);
    assert_eq!(a.logged(SPARED).len(), 1);
    assert_eq!([a.metric("app_healthy", &[]), a.metric("unready", &[])], [0.0, 0.0]);
    let status = redleader(
        &["status", "--lock=draining", "--ttl=2s", "--redis", &nodes.urls()[0], "--control", &a.control()],
        &[],
    );
    assert!(status.code == 0 && status.stdout.contains("--app-ready"), "{status:?}");

    apps[0].set(true);
    wait_until("the gauge recovers", SLOW, || a.metric("app_healthy", &[]) == 1.0);
    assert!(!a.leader_json()["reason"].to_string().contains("--app-ready"));
    apps[0].set(false);
    a.wait_for_message(SPARED, 2, SLOW);

    assert_eq!(a.command(&["drain", "--undo"]).code, 0);
    assert_eq!(a.wait_for_message("stepped down", 1, SLOW).text("reason"), "app-unhealthy");
    b.wait_elected(1, SLOW);
    Checker::check_replicas([&a, &b]).assert_clean("a drain with a failing check");
}
