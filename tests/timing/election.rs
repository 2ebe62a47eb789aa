//! The time from a replica's start until it leads.

use std::process::Command;

use test_support::candidates::{LOCK, PATIENCE};
use test_support::{
    Flavour, ReplicaOptions, Servers, assert_safe, binary, boot_ms, eventually, run, wait_until, with_timers,
};

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn the_first_replica_leads_after_one_quarantine_and_a_later_one_at_once() {
    for flavour in Flavour::ALL {
        with_timers(|timers| {
            let servers = Servers::of(flavour, 3);
            let first = timers.replica(LOCK, "first", &servers.urls()).start();
            let connected = first.wait_for_message("node in quarantine", 3, PATIENCE).at();
            let elected = first.wait_elected(1, PATIENCE).at();
            assert_safe!(elected >= first.started_at() + timers.quarantine, "elected in quarantine");
            timers.assert_within(
                "the first election",
                elected.saturating_sub(connected),
                timers.quarantine + timers.acquisition,
            );
            first.term();
            assert_eq!(first.wait_exit(PATIENCE), 0);

            let later = timers.replica(LOCK, "later", &servers.urls()).start();
            let started = later.wait_for_message("started", 1, PATIENCE).at();
            let elected = later.wait_elected(1, PATIENCE).at();
            // The handshake is one more round.
            timers.assert_within(
                "the election",
                elected.saturating_sub(started),
                timers.node_timeout + timers.acquisition,
            );
        });
    }
}

#[test]
#[ignore = "needs redis"]
fn log_readyz_and_status_report_the_remaining_quarantine() {
    const TIMING: [&str; 4] = ["--ttl", "50s", "--node-timeout", "5s"];
    const QUARANTINE: f64 = 55.0;
    let servers = Servers::start(3);
    let replica = ReplicaOptions::new(LOCK, "a", &servers.urls()).args(TIMING).start();
    let assert_left = |seconds: f64| {
        let passed = (boot_ms() - replica.started_at()) as f64 / 1000.0;
        // The texts are rounded.
        assert!((QUARANTINE - passed - 1.0..=QUARANTINE + 1.0).contains(&seconds), "{seconds} s after {passed} s");
    };
    let number_after =
        |text: &str, words: &str| -> Option<f64> { text.split_once(words)?.1.split_whitespace().next()?.parse().ok() };
    for address in servers.addresses() {
        let line = replica.wait_for_log("the node's quarantine", PATIENCE, |line| {
            line.message() == "node in quarantine" && line.text("node") == address
        });
        assert_left(line.number("left_ms").unwrap() as f64 / 1000.0);
        assert!(line.text("reason").contains("new to this lock"), "{}", line.json);
    }

    let reason = eventually("/readyz gives the reason", PATIENCE, || {
        let (status, reason) = replica.readyz();
        (status == 503 && reason.contains("new to this lock")).then_some(reason)
    });
    assert_left(number_after(&reason, "in quarantine for ").expect(&reason));

    let mut status = Command::new(binary());
    status.args(["status", "--control", "off", "--lock", LOCK, "--redis", &servers.urls().join(",")]).args(TIMING);
    let output = run("status", status, PATIENCE);
    let text = &output.stdout;
    assert!(output.code == 1 && text.contains("none: Redis nodes in quarantine for "), "{output:?}");
    assert_eq!(text.matches("new to this lock or restarted: it may have forgotten a grant").count(), 3, "{text}");
    for address in servers.addresses() {
        let row = text.lines().find(|line| line.starts_with(&address)).expect(text);
        assert_left(number_after(row, "quarantined").expect(text));
    }
}

#[test]
#[ignore = "needs redis"]
fn log_readyz_and_status_report_the_wait_after_a_stray_key_was_flushed() {
    const REASON: &str = "a lock with a longer TTL was deleted or lost";
    // Ten TTLs of 4 s, plus the clock margin.
    const WAIT_MS: u64 = 44_000;
    let servers = Servers::start(3);
    servers.iter().for_each(|server| _ = server.cli(&["SET", LOCK, "x", "EX", "3600"]));
    let timing = ["--ttl", "4s", "--node-timeout", "800ms"];
    let replica = ReplicaOptions::new(LOCK, "a", &servers.urls()).args(timing).start();
    replica.wait_for_message("node in quarantine", 3, PATIENCE);
    // A flush at the very start of a quarantine cannot be told from an unlock.
    eventually("the first quarantine is under way", PATIENCE, || {
        let left = replica.leader_json()["nodes"][0]["quarantineMs"].as_u64()?;
        (left < 3000).then_some(())
    });
    let flushed = boot_ms();
    servers.iter().for_each(|server| _ = server.cli(&["FLUSHALL"]));
    for address in servers.addresses() {
        let line = replica.wait_for_log("the long wait", PATIENCE, |line| {
            line.text("node") == address && line.text("reason").contains(REASON)
        });
        assert_eq!((line.message(), line.number("left_ms")), ("node in quarantine", Some(WAIT_MS)));
    }
    let assert_left = |text: &str| {
        let (_, rest) = text.split_once("in quarantine for ").expect(text);
        let seconds: f64 = rest.split_whitespace().next().unwrap().parse().expect(text);
        let passed = (boot_ms() - flushed) as f64 / 1000.0;
        assert!((44.0 - passed - 0.1..=44.1).contains(&seconds) && text.contains(REASON), "after {passed} s: {text}");
    };
    assert_left(&eventually("/readyz gives the reason", PATIENCE, || {
        Some(replica.readyz().1).filter(|reason| reason.contains(REASON))
    }));

    // The nodes consider the lock free when their own quarantine has ended.
    let urls = servers.urls().join(",");
    let status = |control: &str| {
        let mut status = Command::new(binary());
        status.args(["status", "--control", control, "--lock", LOCK, "--redis", &urls]).args(timing);
        run("status", status, PATIENCE).stdout
    };
    wait_until("the nodes' quarantine ends", PATIENCE, || status("off").contains("the lock is free"));
    let text = status(&replica.control()).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(text.contains("leader none: Redis nodes in quarantine for "), "{text}");
    assert_left(&text);
}
