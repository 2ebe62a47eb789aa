//! Connections that are idle, dropped by a firewall, or closed at the wrong moment.

use std::time::Duration;

use test_support::{
    Direction, Flavour, Proxy, ReplicaOptions, Server, ServerOptions, Servers, eventually, stays_true, wait_until,
};

const PATIENCE: Duration = Duration::from_secs(15);
const LOCK: &str = "job";

/// Parses the connection ID from a line of `CLIENT LIST`.
fn client_id(line: &str) -> Option<u64> {
    line.strip_prefix("id=")?.split(' ').next()?.parse().ok()
}

#[test]
#[ignore = "needs redis"]
fn a_subscription_that_a_firewall_dropped_is_replaced_within_a_minute() {
    let servers = Servers::start(1);
    let proxy = Proxy::start(&servers[0].address());
    let standby = ReplicaOptions::new(LOCK, "a", &[proxy.url()]).start();
    let subscribed = || proxy.seen().into_iter().filter(|seen| seen.name == "SUBSCRIBE").collect::<Vec<_>>();
    let first = eventually("the replica subscribes", PATIENCE, || subscribed().pop()).connection;
    // From now on, nothing that is sent on this connection arrives.
    let hold = proxy.hold(Direction::Request, b"SUBSCRIBE");
    let second = eventually("it resubscribes on a new connection", Duration::from_secs(60), || {
        subscribed().into_iter().map(|seen| seen.connection).find(|connection| *connection != first)
    });
    assert!(hold.is_caught() && second > first && standby.is_running());
}

#[test]
#[ignore = "needs redis"]
fn a_server_that_closes_idle_connections_causes_no_error() {
    let closes = ServerOptions::new().args(["--timeout", "1"]);
    let servers: Vec<Server> = (0..3).map(|_| Server::start(Flavour::Redis70, closes.clone())).collect();
    let urls: Vec<String> = servers.iter().map(Server::url).collect();
    // The replica does one lock check, and then sends nothing until the quarantine is over.
    let waiting = ReplicaOptions::new(LOCK, "a", &urls).args(["--ttl", "60s"]).start();
    wait_until("all nodes have answered", PATIENCE, || waiting.metric("node_up", &[]) == 3.0);
    let newest_client = |server: &Server| {
        let clients = server.cli(&["CLIENT", "LIST", "TYPE", "normal"]).text();
        clients.lines().filter(|line| line.contains(" addr=127.0.0.1")).filter_map(client_id).max()
    };
    let before: Vec<Option<u64>> = servers.iter().map(newest_client).collect();
    wait_until("the replica reconnects to each server", PATIENCE, || {
        servers.iter().zip(&before).all(|(server, before)| newest_client(server) > *before)
    });
    assert_eq!(waiting.logged("node has no vote").len(), 0, "{:?}", waiting.logged("node has no vote"));
    stays_true("no node is down", Duration::from_secs(1), || waiting.metric("node_up", &[]) == 3.0);
}

#[test]
#[ignore = "needs redis"]
fn a_release_whose_connection_dies_is_sent_on_another() {
    let servers = Servers::start(1);
    let proxy = Proxy::start(&servers[0].address());
    let leader =
        ReplicaOptions::new(LOCK, "a", &[proxy.url()]).args(["--ttl", "4s", "--node-timeout", "900ms"]).start();
    leader.wait_elected(1, PATIENCE);
    let hold = proxy.hold(Direction::Request, b"released");
    leader.term();
    hold.caught(PATIENCE);
    proxy.reset();
    hold.release();
    assert_eq!(leader.wait_exit(PATIENCE), 0);
    assert!(
        servers[0].cli(&["GET", LOCK]).is_nil(),
        "the lock is left behind: {}",
        servers[0].cli(&["PTTL", LOCK]).text()
    );
}
