//! Faults of a replica's own clocks. Its monotonic clock stops while the host is suspended, and its wall clock may have
//! any value.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::{Duration, Instant};

use redleader::clock;

use test_support::witness::{Witness, deadline_ms, exists, watchdog};
use test_support::{
    Certificates, Checker, Flavour, HttpConnection, Mode, Process, Proxy, ReplicaOptions, Server, ServerOptions,
    Servers, ShiftedClock, assert_safe, boot_ms, eventually, figure, let_time_pass, setting, stays_true, wait_until,
};

const PATIENCE: Duration = Duration::from_secs(15);
const READYZ: &[u8] = b"GET /readyz HTTP/1.1\r\nHost: replica\r\n\r\n";

/// Prints how far the monotonic clock advances in one second of boot time.
#[expect(clippy::disallowed_methods, reason = "the test measures the monotonic clock")]
fn print_monotonic_ms() {
    let (boot, monotonic) = (clock::now(), Instant::now());
    println!("begins");
    wait_until("a second of boot time", PATIENCE, || clock::now().since(boot) >= Duration::from_secs(1));
    println!("monotonic {}", monotonic.elapsed().as_millis());
}

/// Runs the current test in a child with shifted clocks, and returns the milliseconds that its monotonic clock counted
/// in one second.
fn monotonic_ms_in_one_second(shift: impl Fn(&ShiftedClock)) -> u64 {
    let clocks = ShiftedClock::new(0, 0);
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args([std::thread::current().name().unwrap(), "--exact", "--ignored", "--nocapture"]).envs(clocks.env());
    let process = Process::start("clocks", command);
    let printed =
        |what: &str| process.stdout().into_iter().find_map(|line| line.text.strip_prefix(what).map(str::to_owned));
    eventually("the child starts", PATIENCE, || printed("begins"));
    shift(&clocks);
    eventually("the child prints its result", PATIENCE, || printed("monotonic ")).parse().unwrap()
}

#[test]
#[ignore = "needs clock-shim"]
fn the_monotonic_clock_stands_still_and_the_boot_clock_runs_on() {
    if setting("CLOCK_SHIM").is_some() {
        return print_monotonic_ms();
    }
    let passed = monotonic_ms_in_one_second(|clocks| clocks.stood_still(Duration::from_millis(600)));
    assert!((350..=450).contains(&passed), "{passed} ms of a second in which the clock stood still for 600 ms");
    let passed = monotonic_ms_in_one_second(ShiftedClock::stand_still);
    assert!(passed < 500, "{passed} ms of a second in which the clock stood still");
}

/// A leadership ends at its deadline even if the host is suspended, because the boot clock continues (rule 10).
///
/// Reported against another project: <https://github.com/rust-lang/rust/issues/87906>
#[test]
#[ignore = "needs clock-shim"]
fn a_leader_that_resumes_from_a_suspend_reports_at_once_that_it_does_not_lead() {
    const TTL: Duration = Duration::from_secs(1);
    let servers = Servers::start(3);
    let clocks = ShiftedClock::new(0, 0);
    let args = ["--ttl", "1s", "--node-timeout", "200ms"];
    let a = ReplicaOptions::new("job", "a", &servers.urls()).args(args).clock(&clocks).start();
    let token = a.wait_elected(1, PATIENCE).number("token");
    let b = ReplicaOptions::new("job", "b", &servers.urls()).args(args).start();
    wait_until("b sees a as the holder", PATIENCE, || b.leader_json()["holder"] == "a");
    let mut open = a.connect().expect("a response");
    assert_eq!(open.get("/readyz").expect("a response").status, 200);

    // Simulate a suspend of the host: both the process and its monotonic clock stop.
    a.stop();
    let asleep = boot_ms();
    let other = b.wait_elected(1, PATIENCE);
    assert_safe!(other.number("token") > token);
    let_time_pass("a suspend of three TTLs", (TTL * 3).saturating_sub(Duration::from_millis(boot_ms() - asleep)));

    // Both requests are queued before the process resumes, so they get its first responses.
    open.send(READYZ).expect("the connection is open");
    let mut new = HttpConnection::connect(&a.address(), PATIENCE).expect("a connection");
    new.send(READYZ).expect("the connection is open");

    // By the monotonic clock no time has passed, so only the boot clock shows that the deadline is over.
    let slept = Duration::from_millis(boot_ms() - asleep);
    clocks.stood_still(slept);
    a.cont();
    for connection in [&mut open, &mut new] {
        let first = connection.read_response(false).expect("a response");
        assert_safe!(first.status == 503, "first response after resuming: {}", first.body);
    }
    stays_true("a stays not ready", TTL * 2, || a.readyz().0 == 503);

    // The log dates the end of the leadership by its deadline, and not by the end of the suspend.
    let end = a.wait_for_message("stepped down", 1, PATIENCE);
    assert_eq!((end.text("reason"), end.number("token")), ("expired", token));
    let led_for = end.number("boot_ms").unwrap() - asleep;
    figure(
        "suspended leader",
        &format!("suspended for {} ms, leader for {led_for} ms of them; ttl 1 s", slept.as_millis()),
    );
    assert!(led_for <= 900, "led for {led_for} ms, but the validity is 900 ms");

    // The suspend does not keep the replica from winning a later election.
    b.term();
    a.wait_elected(2, PATIENCE);
    Checker::check_replicas([&a, &b]).assert_clean("suspended leader");
}

/// Returns true if a process has loaded the library that shifts its clocks.
fn has_shifted_clocks(pid: u32) -> bool {
    std::fs::read_to_string(format!("/proc/{pid}/maps")).unwrap_or_default().contains("clock_shim.so")
}

/// A partitioned wrapper's child is killed before the deadline, which is a time on the boot clock (rule 10).
#[test]
#[ignore = "needs clock-shim"]
fn a_child_is_dead_before_the_deadline_although_the_monotonic_clock_stands_still() {
    const SETTINGS: [&str; 8] = ["--ttl", "2s", "--grace", "600ms", "--node-timeout", "300ms", "--log-level", "debug"];
    let nodes = Servers::start(3);
    std::thread::scope(|scope| {
        for wrapper_stops in [false, true] {
            let nodes = &nodes;
            scope.spawn(move || {
                let name = if wrapper_stops { "clock and wrapper stand still" } else { "clock stands still" };
                let lock = format!("job-{wrapper_stops}");
                let proxies: Vec<Proxy> = nodes.iter().map(|node| Proxy::start(&node.address())).collect();
                let urls: Vec<String> = proxies.iter().map(Proxy::url).collect();
                let witness = Witness::new();
                let clocks = ShiftedClock::new(0, 0);
                let words = witness.words();
                let options = |who, urls: &[String]| {
                    let options = ReplicaOptions::new(&lock, who, urls).args(SETTINGS);
                    options.child(words.iter().map(String::as_str))
                };

                // Only a has the shifted clocks and the proxies, so the faults do not affect its successor.
                let a = options("a", &urls).clock(&clocks).start();
                let token = a.wait_elected(1, PATIENCE).number("token").unwrap();
                let child = witness.wait_written(0, PATIENCE).pid;
                let b = options("b", &nodes.urls()).start();
                wait_until("b sees a as the holder", PATIENCE, || b.leader_json()["holder"] == "a");
                assert!(
                    has_shifted_clocks(a.pid()) && has_shifted_clocks(watchdog(&a)),
                    "{name}: the clock shim is missing"
                );

                // No extend succeeds from now on. If the wrapper is stopped too, its watchdog has to kill the child.
                clocks.stand_still();
                proxies.iter().for_each(|proxy| proxy.set(Mode::Blackhole));
                if wrapper_stops {
                    a.stop();
                }
                let cut = boot_ms();

                // The old child must be gone by the time that the successor's child writes.
                let first = witness.wait_written(token, PATIENCE);
                assert_eq!(first.identity, "b", "{name}");
                assert_safe!(!exists(child), "{name}: the old job runs alongside the new one");
                assert!(b.leads(), "{name}");

                // The deadline separates the old child's last write from the new child's first.
                let lines = witness.lines();
                witness.assert_exclusive();
                let last = lines.iter().rfind(|line| line.token == token).unwrap().at_us / 1000;
                let deadline = deadline_ms(&a, token).unwrap();
                assert!(last < deadline, "{name}: {} ms after the deadline", last - deadline);
                assert_safe!(deadline < first.at_us / 1000, "{name}: another wrote before the deadline");
                figure(
                    name,
                    &format!(
                        "last line {} ms after the partition, {} ms before the deadline",
                        last - cut,
                        deadline - last
                    ),
                );

                // Heal all faults, so that both replicas can exit gracefully.
                if wrapper_stops {
                    a.cont();
                }
                clocks.set(0, 0);
                proxies.iter().for_each(|proxy| proxy.set(Mode::Pass));
                for replica in [&a, &b] {
                    replica.term();
                    assert_eq!(replica.wait_exit(PATIENCE), 0, "{name}");
                }
            });
        }
    });
}

/// Returns the IDs of a node's client connections.
fn connections(server: &Server) -> BTreeSet<String> {
    let list = server.cli(&["CLIENT", "LIST"]).text();
    let ours = list.lines().filter(|line| !line.contains("cmd=client"));
    ours.filter_map(|line| line.split(' ').next().map(str::to_owned)).collect()
}

/// A step of the leader's wall clock changes neither its deadline nor its schedule of extends (rules 10 and 13).
///
/// Reported against another project: <https://github.com/kubernetes/kubernetes/issues/125761>
#[test]
#[ignore = "needs clock-shim"]
fn setting_the_wall_clock_of_a_leader_has_no_effect() {
    const SECOND: i64 = 1_000_000;
    const HOUR: i64 = 3600 * SECOND;

    // With TLS, a new connection would check the certificates against the wrong date.
    let certificates = Certificates::generate();
    let servers: Vec<Server> =
        (0..3).map(|_| Server::start(Flavour::Redis70, ServerOptions::new().tls(&certificates))).collect();
    let urls: Vec<String> = servers.iter().map(Server::url).collect();
    let clocks = ShiftedClock::new(0, 0);
    let ca = certificates.ca();

    // The node timeout allows for a busy host, because a timeout would close a connection.
    let args = ["--ttl", "2s", "--node-timeout", "450ms", "--redis-ca-file", ca.to_str().unwrap()];
    let start = |who: &str| ReplicaOptions::new("job", who, &urls).args(args);
    let a = start("a").clock(&clocks).start();
    let token = a.wait_elected(1, PATIENCE).number("token");
    let b = start("b").start();
    wait_until("b sees a as the holder", PATIENCE, || b.leader_json()["holder"] == "a");

    // The connection IDs reveal any later reconnect.
    let before: Vec<_> = eventually("each replica has two connections to each node", PATIENCE, || {
        let all: Vec<_> = servers.iter().map(connections).collect();
        all.iter().all(|ids| ids.len() == 4).then_some(all)
    });

    let expiry = || a.metric("lease_expiry_timestamp_seconds", &[]);
    let extends = || a.metric("extend_attempts_total", &[("outcome", "ok")]);
    let real = expiry();
    let back_to_1970 = -(real as i64 - 86_400) * SECOND;
    for (what, offset) in [
        ("an hour ahead", HOUR),
        ("an hour back", -HOUR),
        ("ten years ahead", 10 * 365 * 24 * HOUR),
        ("back to 1970", back_to_1970),
    ] {
        // The expiry metric is a wall clock time, so it shows when the step has reached the process.
        clocks.set(offset, 0);
        wait_until("it has the new wall clock", PATIENCE, || {
            let moved = expiry() - real;
            (moved - offset as f64 / 1e6).abs() < 60.0
        });

        // A timer on the wall clock would now fire at once, or not for an hour or more.
        let from = extends();
        let at = boot_ms();
        stays_true("it leads", Duration::from_millis(1600), || a.leads());
        let count = extends() - from;
        let passed = boot_ms() - at;
        figure("wall clock step", &format!("{what}: {count} extends in {passed} ms, one each 500 ms"));
        // There must be no extra extends. A scheduled one may be late on a busy host.
        assert!(count >= 1.0 && count <= passed as f64 / 500.0 + 1.5, "{what}: {count} extends in {passed} ms");
        assert!(a.leader_json()["since"].is_string(), "{what}: {}", a.leader_json());
    }

    // No step has cost a connection, a round or the leadership.
    let after: Vec<_> = servers.iter().map(connections).collect();
    assert_eq!(after, before, "a replica reconnected");
    assert_eq!(a.leader_json()["token"].as_u64(), token);
    assert!(a.logged("stepped down").is_empty() && b.logged("elected").is_empty());
    assert_eq!(a.metric("extend_attempts_total", &[("outcome", "no-quorum")]), 0.0);
}
