//! The leader keeps leading while its connections are reset in every phase.

use std::time::Duration;

use test_support::{
    Checker, Direction, Proxy, ReplicaOptions, Rng, SOON, Servers, boot_ms, figure, let_time_pass, scale, wait_until,
    with_timers_from,
};

const TTL: Duration = Duration::from_secs(2);

/// Reported against another project: <https://github.com/sidekiq/sidekiq/issues/4950>
#[test]
#[ignore = "needs redis"]
fn resets_in_every_phase_stop_no_extends() {
    with_timers_from(2000, |timers| {
        let mut rng = Rng::seeded("resets_in_every_phase_stop_no_extends");
        let ttl = Duration::from_millis(timers.ttl);
        let nodes = Servers::start(3);
        let proxies: Vec<Proxy> = nodes.iter().map(|node| Proxy::start(&node.address())).collect();
        // Another database, so that the client also sends SELECT.
        let urls: Vec<String> = proxies.iter().map(|proxy| format!("{}/1", proxy.url())).collect();
        let start = |who: &str| timers.replica("job", who, &urls).start();
        let leader = start("a");
        leader.wait_elected(1, SOON);
        let standby = start("b");
        wait_until("b sees that a leads", SOON, || standby.leader_json()["holder"] == "a");
        let extends = || leader.metric("extend_attempts_total", &[("outcome", "ok")]);
        let connections = || proxies.iter().map(Proxy::connections).sum::<u64>();
        let (before, mut seen, mut at) = (connections(), extends(), boot_ms());
        let (resets, mut longest) = (scale().pick(200, 5000), 0);
        for n in 0..resets {
            match n % 10 {
                0 => proxies.iter().for_each(Proxy::reset),
                1 => rng.pick(&proxies).half_close(),
                2 => rng.pick(&proxies).truncate_next_reply(5),
                _ => rng.pick(&proxies).reset(),
            }
            let_time_pass("a random phase of handshake, check or extend", rng.duration(Duration::ZERO, ttl / 80));
            let now = extends();
            if now > seen {
                longest = longest.max(boot_ms() - at);
                (seen, at) = (now, boot_ms());
            }
            assert!(leader.leads(), "the leader no longer leads after {n} resets");
            let silence = Duration::from_millis(boot_ms() - at);
            assert!(silence < ttl, "still ready without an extend for {} ms", silence.as_millis());
        }
        let replaced = connections() - before;
        let renewed = extends();
        // An extend is due four times per TTL. The bound has a margin for a busy host.
        wait_until("it extends again on time", ttl * 3 / 4, || extends() >= renewed + 1.0);
        wait_until("all nodes are up again", SOON, || {
            let is_up = leader.metric("node_up", &[]) == 3.0 && standby.metric("node_up", &[]) == 3.0;
            is_up && standby.leader_json()["holder"] == "a"
        });
        let report = Checker::check_replicas([&leader, &standby]);
        figure(
            "connection resets",
            &format!("{resets} resets, {replaced} new connections, longest between extends {longest} ms; {report}"),
        );
        assert!(replaced > resets / 5, "{replaced} connections were replaced");
        assert_eq!(report.terms.len(), 1, "a reset changed the leader: {:#?}", report.terms);
    });
}

/// Resets before and after AUTH, after SELECT, in each query of the handshake, and in the request and the reply of an
/// extend.
#[test]
#[ignore = "needs redis"]
fn a_connection_is_replaced_after_a_reset_at_each_step_of_handshake_and_extend() {
    let nodes = Servers::start(3);
    for node in nodes.iter() {
        assert_eq!(node.cli(&["ACL", "SETUSER", "u", "on", "nopass", "~*", "&*", "+@all"]).text(), "OK");
    }
    let proxy = Proxy::start(&nodes[0].address());
    let with_login = |url: String| format!("{}/1", url.replace("://", "://u@"));
    let urls = [with_login(proxy.url()), with_login(nodes[1].url()), with_login(nodes[2].url())];
    let leader = ReplicaOptions::new("job", "a", &urls).args(["--ttl", "2s"]).start();
    leader.wait_elected(1, SOON);
    let node = format!("{}/1", proxy.address());
    let is_up = || leader.metric("node_up", &[("node", &node)]) == 1.0;
    let extends = || leader.metric("extend_attempts_total", &[("outcome", "ok")]);
    let (request, reply) = (Direction::Request, Direction::Reply);
    for (direction, word) in [
        (request, "AUTH"),
        (reply, "OK"),
        (request, "SELECT"),
        (request, "INFO"),
        (reply, "run_id"),
        (request, "EVAL"),
        (request, "EVALSHA"),
        (reply, "extended"),
    ] {
        wait_until("the node is up", SOON, is_up);
        let (before, extends_before) = (proxy.connections(), extends());
        let hold = proxy.hold(direction, word.as_bytes());
        // Extends are sent all the time, and a handshake only after a connection has ended.
        if !matches!(word, "EVALSHA" | "extended") {
            proxy.reset();
        }
        hold.caught(SOON);
        proxy.reset();
        hold.release();
        wait_until("the connection is replaced", SOON, || {
            assert!(leader.leads(), "a reset of one node at {word} ended the leadership");
            proxy.connections() > before && is_up()
        });
        wait_until("it extends", TTL, || extends() > extends_before);
    }
    assert_eq!(leader.logged("elected").len(), 1);
}
