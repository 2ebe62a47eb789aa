//! Connections that silently drop packets, and network paths with high latency.

use std::collections::BTreeSet;
use std::time::Duration;

use redleader_core::reply::{Kind, Outcome};

use crate::lock_client::{LockClient, lock_check, settings};
use test_support::{
    Certificates, Data, Direction, Flavour, Hold, Mode, Network, Proxy, Replica, ReplicaOptions, SOON, Server,
    ServerOptions, Servers, boot_ms, figure, let_time_pass, stays_true, wait_until,
};

/// Three servers that act as hosts on another network, and a leader that uses them.
struct PowerCut {
    network: Network,
    servers: Vec<Server>,
    leader: Replica,
}

impl PowerCut {
    /// With a TTL of 6 s, the defaults are 1.5 s for the renew interval, the reconnect interval and the connect
    /// timeout, and 300 ms for the node timeout. The reported outage of 60 s is longer than all of our timeouts and
    /// shorter than the kernel's 15 minutes of retransmission. The same is true of 7 s.
    const SETTINGS: [&'static str; 2] = ["--ttl", "6s"];
    const RETRY: Duration = Duration::from_millis(1500);
    const SILENCE: Duration = Duration::from_secs(7);

    fn start() -> Self {
        let network = Network::start();
        let bind = network.ours();
        let options = || ServerOptions::new().args(["--bind", "127.0.0.1", &bind, "--protected-mode", "no"]);
        let servers: Vec<Server> = (0..3).map(|_| Server::start(Flavour::Redis70, options())).collect();
        let urls: Vec<String> = servers.iter().map(|server| format!("redis://{bind}:{}", server.port())).collect();
        let leader = ReplicaOptions::new("job", "a", &urls).args(Self::SETTINGS).network(&network).start();
        leader.wait_elected(1, SOON);
        let power_cut = Self { network, servers, leader };
        power_cut.wait_up(&[0, 1, 2], SOON);
        power_cut
    }

    fn node(&self, server: usize) -> String {
        format!("{}:{}", self.network.ours(), self.servers[server].port())
    }

    fn is_up(&self, server: usize) -> bool {
        self.leader.metric("node_up", &[("node", &self.node(server))]) == 1.0
    }

    fn wait_up(&self, servers: &[usize], deadline: Duration) {
        wait_until("the nodes are up", deadline, || servers.iter().all(|server| self.is_up(*server)));
    }

    /// Returns the local ports of the open connections to a server, as the replica's kernel lists them.
    fn ports(&self, server: usize) -> BTreeSet<u16> {
        let all = self.network.connections(self.servers[server].port());
        all.into_iter().filter(|(_, state)| state == "01").map(|(port, _)| port).collect()
    }

    /// Simulates a power cut of these nodes, restarts them after a while, and checks the replica's reaction.
    fn cut(&mut self, nodes: &[usize]) {
        let before: Vec<_> = nodes.iter().map(|node| self.ports(*node)).collect();
        let cut_at = boot_ms();
        for node in nodes {
            self.network.drop_port(self.servers[*node].port());
        }
        for node in nodes {
            let address = self.node(*node);
            let line = self.leader.wait_for_log("the command timeout", SOON, |line| {
                let is_match = line.message() == "node has no vote" && line.text("node") == address;
                is_match && line.read_boot_ms >= cut_at
            });
            assert_eq!(line.text("kind"), "timeout", "{:?}", line.json);
            let after = line.read_boot_ms - cut_at;
            // The next extend is due within 1.5 s, and a node may take 300 ms.
            assert!(after < 5 * 1800, "logged after {after} ms");
        }
        wait_until("the dead connections are closed", Self::SILENCE, || {
            // The subscription's connection is closed only when the node is reachable again. Nothing depends on it
            // until then.
            let is_gone = |(node, ports): (&usize, &BTreeSet<u16>)| self.ports(*node).intersection(ports).count() <= 1;
            nodes.iter().zip(&before).all(is_gone)
        });
        let silent = Duration::from_millis(boot_ms() - cut_at);
        let_time_pass("the outage outlasts every timeout", Self::SILENCE.saturating_sub(silent));
        for node in nodes {
            assert!(!self.is_up(*node));
            self.servers[*node].restart(Data::Lost);
            self.network.pass_port(self.servers[*node].port());
        }
        let restored_at = boot_ms();
        self.wait_up(nodes, SOON);
        let took = boot_ms() - restored_at;
        wait_until("the subscriptions have reconnected too", SOON, || {
            nodes.iter().zip(&before).all(|(node, ports)| self.ports(*node).is_disjoint(ports))
        });
        figure("power cut", &format!("{} of 3 nodes without power for 7 s; up again {took} ms after it", nodes.len()));
        // A node is up once it has answered, which takes a reconnect and the leader's next extend.
        let bound = Self::RETRY * 2;
        assert!(u128::from(took) <= bound.as_millis(), "{took} ms, {bound:?} at most");
        for (node, ports) in nodes.iter().zip(&before) {
            let new = self.ports(*node);
            assert!(!new.is_empty() && new.is_disjoint(ports), "{ports:?} before, {new:?} after");
        }
    }
}

/// Reported against another project: <https://github.com/redis/lettuce/issues/2082>
#[test]
#[ignore = "needs firewall, root"]
fn a_node_is_reconnected_after_a_power_cut_as_root_with_iptables() {
    let mut power_cut = PowerCut::start();
    power_cut.cut(&[2]);
    assert_eq!(power_cut.leader.logged("elected").len(), 1);
    assert!(power_cut.leader.leads(), "one node of three ended the leadership");
    power_cut.cut(&[0, 1]);
    let end = power_cut.leader.wait_for_message("stepped down", 1, SOON);
    assert_eq!(end.text("reason"), "renew-timeout");
    power_cut.leader.wait_elected(2, SOON);
}

/// Reported against another project: <https://github.com/redis-rs/redis-rs/issues/1442>
#[test]
#[ignore = "needs openssl"]
fn a_connect_may_take_longer_than_the_node_timeout() {
    const ONE_WAY: Duration = Duration::from_millis(350);
    let certificates = Certificates::generate();
    let options = || ServerOptions::new().tls(&certificates).password("S3cr3t");
    let servers: Vec<Server> = (0..3).map(|_| Server::start(Flavour::Redis70, options())).collect();
    let proxies: Vec<Proxy> = servers.iter().map(|server| Proxy::start(&server.address())).collect();
    proxies.iter().for_each(|proxy| proxy.delay(ONE_WAY));
    let port = |proxy: &Proxy| proxy.address().rsplit(':').next().unwrap().to_owned();
    let urls: Vec<String> = proxies.iter().map(|proxy| format!("rediss://localhost:{}", port(proxy))).collect();
    let ca = certificates.ca();
    let limits = ["--ttl", "6s", "--node-timeout", "500ms", "--connect-timeout", "5s"];
    let replica = ReplicaOptions::new("job", "a", &urls).args(limits).args(["--log-level", "debug"]);
    let replica = replica.args(["--redis-ca-file", ca.to_str().unwrap()]).env("REDLEADER_REDIS_PASSWORD", "S3cr3t");
    let replica = replica.start();
    for proxy in &proxies {
        let node = format!("localhost:{}", port(proxy));
        let line = replica.wait_for_log("the connection to the node", SOON, |line| {
            line.message() == "connected" && line.text("node") == node
        });
        let took = line.number("elapsed_ms").unwrap();
        figure("slow connect", &format!("connected after {took} ms; a command may take 500 ms"));
        // TLS takes one round trip. AUTH and the first queries take another.
        assert!(took >= 4 * 350, "{took} ms");
    }
    // Commands have their own timeout, so all of them fail until the latency drops.
    replica.wait_for_log("a request timeout", SOON, |line| line.text("kind") == "timeout");
    assert!(replica.logged("elected").is_empty());
    proxies.iter().for_each(|proxy| proxy.delay(Duration::from_millis(50)));
    replica.wait_elected(1, SOON);
}

/// Reported against another project: <https://github.com/redis-rs/redis-rs/issues/404>
#[test]
#[ignore = "needs redis"]
fn a_standby_with_silent_subscriptions_takes_over_at_its_next_lock_check() {
    const TTL: u64 = 2000;
    let servers = Servers::start(3);
    let proxies: Vec<Proxy> = servers.iter().map(|server| Proxy::start(&server.address())).collect();
    let start = |who: &str, urls: &[String]| {
        ReplicaOptions::new("job", who, urls).args(["--ttl", "2s", "--node-timeout", "450ms"]).start()
    };
    let leader = start("a", &servers.urls());
    leader.wait_elected(1, SOON);
    let urls: Vec<String> = proxies.iter().map(Proxy::url).collect();
    let standby = start("b", &urls);
    wait_until("b subscribes and sees a as the holder", SOON, || {
        let is_subscribed = servers.listening("job").iter().all(|count| *count == 2);
        is_subscribed && standby.leader_json()["holder"] == "a"
    });
    // A node publishes a release only if it had the key, and the leader may have won while one was in quarantine.
    wait_until("every node has the key", SOON, || servers.values("job").iter().all(Option::is_some));

    // Drop the first message to each subscriber, and everything that follows it.
    let lost: Vec<Hold> = proxies.iter().map(|proxy| proxy.hold(Direction::Reply, b"redleader:job")).collect();
    leader.term();
    let released = leader.wait_for_message("stepped down", 1, SOON).number("boot_ms").unwrap();
    let won = standby.wait_elected(1, SOON).number("boot_ms").unwrap();
    // The standby needs only two nodes, so it can win before the third has published.
    wait_until("every release message is caught", SOON, || lost.iter().all(Hold::is_caught));
    let gap = won.saturating_sub(released);
    figure("silent subscriptions", &format!("the standby leads {gap} ms after a missed release message; ttl 2 s"));
    // The standby checks the lock every TTL/2, with a jitter of 20 %.
    assert!(gap <= TTL * 6 / 10 + 1000, "{gap} ms");
}

/// Reported against another project: <https://github.com/redis/hiredis/issues/593>
#[test]
#[ignore = "needs redis"]
fn a_second_connection_times_out_exactly_as_the_first() {
    const NODE_TIMEOUT: Duration = Duration::from_millis(300);
    const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
    let server = Server::start(Flavour::Redis70, ServerOptions::new());
    let proxy = Proxy::start(&server.address());
    let mut lock_client = LockClient::connected("job", settings(&proxy.url()));
    let mut measured = Vec::new();
    for connection in ["first", "second", "third"] {
        assert!(matches!(lock_client.ask(lock_check()), Outcome::Answer(_)));
        proxy.set(Mode::Blackhole);
        let round = lock_client.send(0, lock_check());
        let reply = lock_client.reply(round);
        assert_eq!(reply.outcome, Outcome::Failed(Kind::Timeout));
        let command = reply.received.since(reply.sent);
        // The reconnect that follows also times out.
        assert_eq!(lock_client.down(), Kind::Timeout);
        let dialling = boot_ms();
        assert_eq!(lock_client.down(), Kind::Timeout);
        let dial = Duration::from_millis(boot_ms() - dialling);
        measured.push((command, dial));
        figure(
            "timeouts after a reconnect",
            &format!("{connection} connection: a command times out after {command:?}, a dial after {dial:?}"),
        );
        proxy.set(Mode::Pass);
        lock_client.wait_up();
        // The next iteration uses a connection that was made after a reset.
        proxy.reset();
        lock_client.wait_up();
    }
    let late = Duration::from_millis(200);
    for (command, dial) in measured {
        assert!(command >= NODE_TIMEOUT - Duration::from_millis(5) && command < NODE_TIMEOUT + late, "{command:?}");
        assert!(dial >= CONNECT_TIMEOUT - Duration::from_millis(50) && dial < CONNECT_TIMEOUT + late, "{dial:?}");
    }
    assert!(matches!(lock_client.ask(lock_check()), Outcome::Answer(_)));
    stays_true("at most two connections are open", Duration::from_millis(100), || proxy.open().len() <= 2);
}
