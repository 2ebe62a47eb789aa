//! Two addresses lead to one server: for a moment, as with a stale endpoint, or because the list names it twice.

use std::time::Duration;

use test_support::{Proxy, Replica, ReplicaOptions, SLOW, Servers, boot_ms, figure, scale, stays_true, wait_until};

/// The time for both connections to be replaced, and for a quarantine and two extends with the default timers.
const VOTE_RETURNS: Duration = Duration::from_secs(40);

fn start_leader(urls: &[String]) -> Replica {
    let leader = ReplicaOptions::new("misrouted", "a", urls).start();
    leader.wait_elected(1, SLOW);
    leader
}

fn nodes_up(replica: &Replica, proxies: &[Proxy]) -> Vec<f64> {
    proxies.iter().map(|proxy| replica.metric("node_up", &[("node", &proxy.address())])).collect()
}

/// Lets one of the first two addresses lead to the other's server until the replica has connected.
fn assert_vote_returns(misrouted: usize, is_from_start: bool) {
    let servers = Servers::start(3);
    let (proxies, urls) = Proxy::before(&servers);
    let misroute = || proxies[misrouted].redirect(&servers[1 - misrouted].address());

    if is_from_start {
        misroute();
    }
    let leader = start_leader(&urls);
    if !is_from_start {
        misroute();
    }

    // A replica that has seen no change voids the later address, even if that one is correct.
    let mut expected = [1.0; 3];
    expected[if is_from_start { 1 } else { misrouted }] = 0.0;
    leader.wait_for_log("the same-node error", SLOW, |line| line.text("kind") == "same-node");
    wait_until("the metrics show the void vote", SLOW, || nodes_up(&leader, &proxies) == expected);

    proxies[misrouted].route(&servers[misrouted].address());
    let began = boot_ms();
    wait_until("all nodes vote", VOTE_RETURNS, || {
        let report = leader.leader_json();
        let votes = |node: &serde_json::Value| node["vote"] == "granted" && node["quarantineMs"].as_u64() < Some(1);
        report["nodes"].as_array().is_some_and(|nodes| nodes.iter().all(votes))
    });
    let case = format!("address {misrouted} is misrouted {}", if is_from_start { "at the start" } else { "later" });
    figure(&case, &format!("its vote returned after {} ms", boot_ms() - began));

    assert_eq!(nodes_up(&leader, &proxies), [1.0; 3]);
    assert_eq!(servers.listening("misrouted"), [1; 3], "the subscription follows the connection");
    assert!(leader.logged("stepped down").is_empty());
}

#[test]
#[ignore = "needs redis"]
fn the_vote_of_a_misrouted_address_returns_by_itself() {
    std::thread::scope(|scope| {
        for misrouted in [0, 1] {
            for is_from_start in [false, true] {
                scope.spawn(move || assert_vote_returns(misrouted, is_from_start));
            }
        }
    });
}

#[test]
#[ignore = "needs redis"]
fn a_list_that_names_one_server_twice_keeps_its_leader_even_if_new_connections_fail() {
    let servers = Servers::start(2);
    let proxies = [0, 0, 1].map(|server| Proxy::start(&servers[server].address()));
    let leader = start_leader(&proxies.each_ref().map(Proxy::url));
    leader.wait_for_extend(SLOW);

    let lines = leader.log().len();
    let before = proxies.each_ref().map(Proxy::connections);
    let dials = |node: usize| proxies[node].connections() - before[node];
    let seconds = scale().pick(20, 300);
    stays_true("it leads", Duration::from_secs(seconds), || leader.leads());
    wait_until("both addresses have had their turn", SLOW, || dials(0) > 0 && dials(1) > 0);
    assert!(dials(0) + dials(1) <= seconds / 10 + 1, "{} and {} dials", dials(0), dials(1));
    assert_eq!(dials(2), 0);

    // The server is full, so only the open connections work.
    servers[0].cli(&["CONFIG", "SET", "maxclients", "1"]);
    let dialled = dials(0) + dials(1);
    wait_until("another dial", SLOW, || dials(0) + dials(1) > dialled);
    leader.wait_for_extend(SLOW);

    assert_eq!(nodes_up(&leader, &proxies), [1.0, 0.0, 1.0]);
    let log = leader.log_from(lines);
    let logged = Vec::from_iter(log.iter().filter(|line| line.text("level") != "DEBUG").map(|line| &line.json));
    assert!(logged.is_empty(), "{logged:?}");
}
