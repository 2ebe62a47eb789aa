//! A node's address starts to point to another server: a promoted replica, an older process, or another node. The
//! leadership survives or ends according to the rules, and there is never a second leader.

use test_support::locker::ms;
use test_support::{
    Checker, Flavour, Proxy, Replica, SOON, Server, ServerOptions, Servers, Timers, figure, stays_true, wait_until,
    with_timers,
};

const LOCK: &str = "addresses";

/// A leader and a standby. Proxies in front of the three servers can redirect each address.
struct Fixture {
    servers: Servers,
    proxies: Vec<Proxy>,
    a: Replica,
    b: Replica,
}

impl Fixture {
    fn start(timers: Timers) -> Self {
        let servers = Servers::start(3);
        let proxies: Vec<Proxy> = servers.iter().map(|server| Proxy::start(&server.address())).collect();
        let urls: Vec<String> = proxies.iter().map(Proxy::url).collect();
        let start = |who: &str| timers.replica(LOCK, who, &urls).start();
        let a = start("a");
        a.wait_elected(1, SOON);
        let b = start("b");
        let fixture = Self { servers, proxies, a, b };
        wait_until("b sees a as the holder", SOON, || fixture.b.leader_json()["holder"] == "a");
        fixture.wait_vote(0, "granted");
        fixture
    }

    fn vote(&self, node: usize) -> String {
        self.a.leader_json()["nodes"][node]["vote"].as_str().unwrap_or_default().to_owned()
    }

    fn quarantine_ms(&self, node: usize) -> u64 {
        self.a.leader_json()["nodes"][node]["quarantineMs"].as_u64().unwrap_or(0)
    }

    fn wait_vote(&self, node: usize, vote: &str) {
        wait_until(&format!("the vote of node {node} is {vote}"), SOON, || self.vote(node) == vote);
    }

    /// Redirects an address, and asserts that its vote is suspended for a quarantine while the leader stays.
    fn redirect(&self, node: usize, to: &str) {
        let token = self.a.leader_json()["token"].clone();
        self.proxies[node].redirect(to);
        wait_until("the node is in quarantine", SOON, || self.quarantine_ms(node) > 0);
        wait_until("the node votes again", SOON, || {
            assert!(self.a.leads(), "one node of three ended the leadership");
            self.quarantine_ms(node) == 0 && self.vote(node) == "granted"
        });
        assert_eq!(self.a.leader_json()["token"], token);
        assert!(self.b.logged("elected").is_empty());
    }

    /// Stops the leader, waits for the standby to lead, and checks that they never overlapped.
    fn hand_over(&self, name: &str) {
        self.a.term();
        self.b.wait_elected(1, SOON);
        Checker::check_replicas([&self.a, &self.b]).assert_clean(name);
    }
}

#[test]
#[ignore = "needs redis"]
fn a_replica_that_is_promoted_at_a_nodes_address_waits_a_quarantine() {
    with_timers(|timers| {
        let fixture = Fixture::start(timers);
        let primary = &fixture.servers[0];
        primary.cli(&["CONFIG", "SET", "repl-diskless-sync-delay", "0"]);
        let replica = Server::start(Flavour::Redis70, ServerOptions::new());
        replica.cli(&["REPLICAOF", "127.0.0.1", &primary.port().to_string()]);
        wait_until("the replica has synced", SOON, || !replica.cli(&["GET", LOCK]).is_nil());
        primary.stop();
        replica.cli(&["REPLICAOF", "NO", "ONE"]);
        fixture.redirect(0, &replica.address());
        // The other line is from the start, when the nodes were new to the lock.
        let name = fixture.proxies[0].address();
        let logged = fixture.a.logged("node in quarantine").iter().filter(|line| line.text("node") == name).count();
        assert_eq!(logged, 2);
        figure("a promoted replica", "it had no vote for one quarantine, and the leader stayed");
        fixture.hand_over("a promoted replica");
        primary.cont();
    });
}

#[test]
#[ignore = "needs redis"]
fn an_older_process_back_at_a_nodes_address_has_no_vote_where_the_change_was_seen() {
    with_timers(|timers| {
        let fixture = Fixture::start(timers);
        let newer = Server::start(Flavour::Redis70, ServerOptions::new());
        fixture.redirect(0, &newer.address());
        // The older server never saw the grants of the newer one, and its marker is old enough. Only a replica that saw
        // both servers can detect the change.
        fixture.redirect(0, &fixture.servers[0].address());
        fixture.hand_over("an older process back at its address");
    });
}

#[test]
#[ignore = "needs redis"]
fn a_name_that_comes_to_mean_another_node_gives_no_second_vote() {
    with_timers(|timers| {
        let fixture = Fixture::start(timers);
        let token = fixture.a.leader_json()["token"].clone();
        fixture.proxies[0].redirect(&fixture.servers[1].address());
        let line = fixture.a.wait_for_log("the same-node error", SOON, |line| line.text("kind") == "same-node");
        // The address that was redirected has no vote; the other one keeps it.
        assert_eq!(line.text("node"), fixture.proxies[0].address(), "{:?}", line.json);
        stays_true("a leads with the other two servers", ms(timers.ttl * 2), || fixture.a.leads());
        assert_eq!(fixture.a.leader_json()["token"], token);
        fixture.servers[2].stop();
        fixture.a.wait_for_message("stepped down", 1, SOON);
        stays_true("one server at two names is no quorum", ms(timers.ttl * 2), || {
            !fixture.a.leads() && !fixture.b.leads()
        });
        fixture.servers[2].cont();
        wait_until("there is a leader", SOON, || [&fixture.a, &fixture.b].into_iter().any(Replica::leads));
        let report = Checker::check_replicas([&fixture.a, &fixture.b]);
        figure("two names for one server", &report.to_string());
    });
}
