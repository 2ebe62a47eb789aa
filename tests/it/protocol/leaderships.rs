//! The start and end of leaderships. A fault in one leadership does not affect the next.

use std::time::Duration;

use test_support::{
    Checker, Data, Flavour, Mode, Proxy, Replica, ReplicaOptions, SOON, Server, ServerOptions, Servers, assert_safe,
    boot_micros, boot_ms, figure, let_time_pass, scale, stays_true, wait_until,
};

/// A leadership ends before the next attempt starts, and leading again takes a larger token (rule 12).
///
/// The leader is partitioned until its deadline, and reconnected within 100 ms. It must report the loss first.
///
/// Reported against another project: <https://github.com/kubernetes/kubernetes/issues/44887>
#[test]
#[ignore = "needs redis"]
fn a_loss_is_reported_before_the_next_acquire() {
    let servers = Servers::start(3);
    let proxies: Vec<Proxy> = servers.iter().map(|server| Proxy::start(&server.address())).collect();
    let urls: Vec<String> = proxies.iter().map(Proxy::url).collect();
    let args = ["--ttl", "1s", "--node-timeout", "100ms", "--log-level", "debug"];
    let a = ReplicaOptions::new("job", "a", &urls).args(args).start();
    a.wait_elected(1, SOON);

    for term in 1..=5 {
        let token = a.wait_elected(term, SOON).number("token").unwrap();
        let before = a.metric("transitions_total", &[("event", "elected")]);

        // No extend reaches a node, so the leader has to step down on its own clock.
        proxies.iter().for_each(|proxy| proxy.set(Mode::Blackhole));
        let stepping_down = a.wait_for_message("stepping down", term, SOON);
        assert_eq!(stepping_down.text("reason"), "renew-timeout");
        assert_eq!(a.readyz().0, 503, "ready while it steps down");

        // Forget the old leadership's requests, and end the partition as soon as the loss is logged.
        proxies.iter().for_each(|proxy| proxy.clear());
        let end = a.wait_for_message("stepped down", term, SOON);
        proxies.iter().for_each(|proxy| proxy.set(Mode::Pass));
        let reconnected = boot_ms();
        assert!(
            reconnected.saturating_sub(end.at()) < 500,
            "reconnected {} ms later",
            reconnected.saturating_sub(end.at())
        );

        // The same replica wins again, but that must be a new leadership.
        let again = a.wait_elected(term + 1, SOON);
        assert!(stepping_down.at() <= end.at() && end.at() < again.at());
        assert_safe!(again.number("token").unwrap() > token, "the old leadership continues");
        assert_eq!(a.metric("transitions_total", &[("event", "elected")]), before + 1.0);

        // Only an acquire and an extend have twelve arguments. The old owner sent its last one before it reported the
        // loss.
        let requests = proxies.iter().flat_map(Proxy::seen).filter(|seen| seen.args.len() == 12);
        let first = requests.map(|seen| seen.boot_ms).min().expect("a new acquire");
        assert!(first >= end.at(), "acquire sent {} ms before the loss was logged", end.at() - first);
    }

    assert_eq!(a.metric("stepdowns_total", &[("reason", "renew-timeout")]), 5.0);
}

/// A replica that starts after the holder's crash waits only until a quorum of the keys has expired (rule 20).
///
/// Reported against another project: <https://github.com/kubernetes-client/csharp/issues/1599>
#[test]
#[ignore = "needs redis"]
fn a_new_replica_leads_as_soon_as_the_lock_has_expired() {
    let servers = Servers::start(3);
    let start = |who: &str| ReplicaOptions::new("job", who, &servers.urls()).args(["--ttl", "2s"]).start();
    let all: Vec<Replica> = ["a", "b", "c"].into_iter().map(start).collect();
    wait_until("there is a leader", SOON, || all.iter().any(Replica::leads));

    for expired in [true, false] {
        // A killed leader releases nothing. The second pass needs a new one, because the first leaves no replica.
        let running: Vec<Replica> = if expired { Vec::new() } else { vec![start("left")] };
        running.iter().for_each(|replica| drop(replica.wait_elected(1, SOON)));
        for replica in all.iter().chain(&running) {
            replica.kill9();
        }

        // The new replica starts after the keys have expired in the first pass, and before that in the second.
        if expired {
            wait_until("the keys are gone", SOON, || servers.values("job").iter().all(Option::is_none));
        }
        let (earliest, free_at) = if expired { (0, boot_micros()) } else { servers.free_between("job") };
        let free_at = free_at / 1000;
        let late = start("late");
        let won = late.wait_elected(1, SOON).at();

        // The delay counts from the first moment at which the replica was running and the lock was free.
        let after = won.saturating_sub(free_at.max(late.started_at()));
        let what = if expired { "after its start, all keys gone" } else { "after the keys expired" };
        figure("expired lock", &format!("a single candidate leads {after} ms {what}; ttl 2 s"));
        assert_safe!(won + 1 >= earliest / 1000, "elected before the keys had expired");
        assert!(won + 1 >= free_at, "elected before the lock was free");
        assert!(after < 1000, "{after} ms {what}");

        // A graceful exit frees the lock for the next pass.
        late.term();
        assert_eq!(late.wait_exit(SOON), 0);
    }
}

/// Starts a server that takes at least two seconds to load its data, and answers clients in the meantime.
fn slow_to_load() -> Server {
    let slow_loading = ["--key-load-delay", "2000", "--loading-process-events-interval-bytes", "1024"];
    let server = Server::start(Flavour::Redis70, ServerOptions::new().args(slow_loading));
    assert_eq!(server.cli(&["DEBUG", "POPULATE", "1500"]).text(), "OK");
    server
}

fn is_loading(server: &Server) -> bool {
    server.try_cli(&["PING"]).is_ok_and(|answer| answer.text().starts_with("LOADING"))
}

/// Reported against another project: <https://github.com/redis/redis/issues/4624>
#[test]
#[ignore = "needs redis"]
fn loading_nodes_have_no_vote_and_do_not_restore_expired_keys() {
    const TTL: u64 = 2000;
    let mut servers = [slow_to_load(), slow_to_load(), Server::start(Flavour::Redis70, ServerOptions::new())];
    let proxies: Vec<Proxy> = servers.iter().map(|server| Proxy::start(&server.address())).collect();
    let urls: Vec<String> = proxies.iter().map(Proxy::url).collect();
    let start = |who: &str| ReplicaOptions::new("job", who, &urls).args(["--ttl", "2s"]).start();
    let a = start("a");
    let token = a.wait_elected(1, SOON).number("token");
    let vote = |node: usize| a.leader_json()["nodes"][node]["vote"].as_str().unwrap_or_default().to_owned();
    wait_until("all nodes hold the key", SOON, || (0..3).all(|node| vote(node) == "granted"));

    // One node loads: the leader stays, and sends no more requests than before.
    assert_eq!(servers[0].cli(&["SAVE"]).text(), "OK");
    servers[0].restart(Data::Kept);
    assert!(is_loading(&servers[0]), "the node loaded too fast");
    let (commands, from) = (proxies[0].seen().len(), boot_ms());
    wait_until("the node has loaded", SOON, || {
        assert!(a.leads(), "one loading node ended the leadership");
        !is_loading(&servers[0])
    });
    let (commands, passed) = (proxies[0].seen().len() - commands, boot_ms() - from);
    let line = a.wait_for_log("the loading error", SOON, |line| line.text("kind") == "loading");
    assert!(line.text("reason").contains("LOADING"), "{:?}", line.json);
    figure(
        "loading nodes",
        &format!("{commands} commands in {passed} ms to a node that loads its data, renewed every 500 ms"),
    );
    // Allow at most two connection attempts of four commands for each extend.
    assert!(commands as u64 <= 8 * (passed / 500 + 2), "{commands} commands in {passed} ms are a tight loop");
    wait_until("the node votes again", SOON, || vote(0) == "granted");
    assert_eq!(a.leader_json()["token"].as_u64(), token);

    // Two nodes load, and the leader dies: the keys from disk expire when they would have expired.
    for server in &servers[..2] {
        assert_eq!(server.cli(&["SAVE"]).text(), "OK");
    }
    let b = start("b");
    wait_until("b sees a as the holder", SOON, || b.leader_json()["holder"] == "a");
    let dead = a.kill9();
    servers[..2].iter_mut().for_each(|server| server.restart(Data::Kept));
    b.wait_for_log("the loading error", SOON, |line| line.text("kind") == "loading");
    assert!(b.is_running() && b.readyz().0 == 503);
    wait_until("both have loaded", SOON, || !servers[..2].iter().any(is_loading));
    let loaded = boot_ms();
    let left = |server: &Server| server.cli(&["PTTL", "job"]).int().expect("PTTL answers a number");
    let most = servers[..2].iter().map(left).max().unwrap();
    let allowed = i64::try_from((dead + TTL).saturating_sub(loaded)).unwrap();
    assert!(most <= allowed.max(-2), "a restored key has {most} ms left, expected at most {allowed} ms");
    let won = b.wait_elected(1, SOON).at();
    let late = won.saturating_sub(loaded);
    figure(
        "loading nodes",
        &format!("two nodes loaded; the next leads {late} ms after they have, one quarantine is 2,200 ms"),
    );
    assert!(late <= 2200 + 2 * 500 + 1000, "{late} ms");
    Checker::check_replicas([&a, &b]).assert_clean("loading nodes");
}

/// Watches the lock's key for a while, and returns the shortest remaining TTL on any node.
fn min_ttl_left(servers: &Servers, lock: &str, window: Duration) -> i64 {
    let mut clients: Vec<_> = servers.iter().map(|server| server.client().expect("a live node")).collect();
    let mut least = i64::MAX;
    stays_true("the keys are renewed", window, || {
        let left = clients.iter_mut().map(|client| client.call(&["PTTL", lock]).expect("a live node").int().unwrap());
        least = least.min(left.min().unwrap());
        let_time_pass("the polling interval", Duration::from_millis(10));
        true
    });
    least
}

/// Returns the best result of up to three windows of `min_ttl_left`. A busy host may delay a round in one window, but
/// the bug would show in all of them. The TTL is 1 s, the renew interval 250 ms and the node timeout 100 ms.
fn best_min_ttl_left(servers: &Servers, lock: &str) -> i64 {
    let mut least = i64::MIN;
    for _ in 0..3 {
        least = least.max(min_ttl_left(servers, lock, Duration::from_secs(scale().pick(3, 60))));
        if least >= MIN_TTL_LEFT - SLACK {
            break;
        }
    }
    least
}

const TIMING: [&str; 6] = ["--ttl", "1s", "--node-timeout", "100ms", "--connect-timeout", "250ms"];
const MIN_TTL_LEFT: i64 = 1000 - 250 - 2 * 100;
const SLACK: i64 = 150;

/// Reported against another project: <https://github.com/redisson/redisson/issues/2515>
#[test]
#[ignore = "needs redis"]
fn a_leadership_after_a_lost_one_is_extended_on_schedule() {
    let mut servers = Servers::start(3);
    let a = ReplicaOptions::new("job", "a", &servers.urls()).args(TIMING).start();
    a.wait_elected(1, SOON);
    servers.iter_mut().for_each(Server::kill);
    a.wait_for_message("stepped down", 1, SOON);
    servers.iter_mut().for_each(|server| server.start_again(Data::Lost));
    a.wait_elected(2, SOON);
    wait_until("all nodes hold the key", SOON, || servers.values("job").iter().all(Option::is_some));
    let least = best_min_ttl_left(&servers, "job");
    figure(
        "extends after a fault",
        &format!("second term: at least {least} ms were left of 1,000, {MIN_TTL_LEFT} by the formula"),
    );
    assert!(least >= MIN_TTL_LEFT - SLACK, "{least} ms");
    assert_eq!(a.logged("elected").len(), 2);
}

#[test]
#[ignore = "needs redis"]
fn a_leadership_with_one_failed_round_is_extended_on_schedule() {
    let servers = Servers::start(3);
    let proxies: Vec<Proxy> = servers.iter().map(|server| Proxy::start(&server.address())).collect();
    let urls: Vec<String> = proxies.iter().map(Proxy::url).collect();
    let a = ReplicaOptions::new("job", "a", &urls).args(TIMING).start();
    a.wait_elected(1, SOON);
    let failed = || a.metric("extend_attempts_total", &[("outcome", "no-quorum")]);
    proxies.iter().for_each(|proxy| proxy.set(Mode::DropReplies));
    wait_until("a round has failed", SOON, || failed() >= 1.0);
    proxies.iter().for_each(|proxy| proxy.set(Mode::Pass));
    let extends = || a.metric("extend_attempts_total", &[("outcome", "ok")]);
    let before = extends();
    wait_until("the next round succeeds", SOON, || extends() > before);
    let least = best_min_ttl_left(&servers, "job");
    figure(
        "extends after a fault",
        &format!("after a failed round: at least {least} ms were left of 1,000, {MIN_TTL_LEFT} by the formula"),
    );
    assert!(least >= MIN_TTL_LEFT - SLACK, "{least} ms");
    assert_eq!(a.logged("elected").len(), 1);
}
