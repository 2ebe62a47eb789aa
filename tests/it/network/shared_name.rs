//! One host name for a primary and its Redis replicas, as managed services in cluster mode have.

use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value as Json;

use test_support::{
    Checker, LONG, Output, Port, Process, Repeated, Replica, ReplicaOptions, SERVER_LOCALE, TempDir, binary_with_hosts,
    boot_ms, eventually, figure, redleader_at, run, scale, wait_until,
};

/// These share an equally long prefix with the source address, so the resolver keeps their order.
const ADDRESSES: [&str; 3] = ["127.0.0.4", "127.0.0.5", "127.0.0.6"];
const ORDERS: [[usize; 3]; 6] = [[0, 1, 2], [1, 2, 0], [2, 0, 1], [0, 2, 1], [2, 1, 0], [1, 0, 2]];
const ALLOW_REPLICATED: &str = "--allow-replicated-node";
const LOCK: &str = "shared-name";
/// The default quarantine of a single Redis node, plus 5 s.
const LEADER_RETURNS_MS: u64 = 13_200 + 5000;

/// Three servers on one port, and the name `redis.test` for all of them.
struct Group {
    servers: [Process; 3],
    arguments: Vec<String>,
    port: Port,
    directory: TempDir,
    binary: PathBuf,
}

impl Group {
    fn start(arguments: &[&str]) -> Self {
        let directory = TempDir::new();
        let port = Port::claim();
        let arguments = Vec::from_iter(arguments.iter().map(ToString::to_string));
        let servers = [0, 1, 2].map(|at| start_server(at, &port, &directory, &arguments));

        let binary = binary_with_hosts(&directory, &hosts(ORDERS[0]));
        let group = Self { servers, arguments, port, directory, binary };
        wait_until("all servers answer", LONG, || (0..3).all(|at| group.cli(at, "PING") == "PONG"));
        group
    }

    fn cli(&self, at: usize, words: &str) -> String {
        let mut command = Command::new("redis-cli");
        command.args(["-h", ADDRESSES[at], "-p", &self.port.number().to_string()]).args(words.split(' '));
        run("redis-cli", command, LONG).stdout.trim().to_owned()
    }

    fn url(&self) -> String {
        format!("redis://redis.test:{}", self.port.number())
    }

    fn replica(&self, name: &str) -> Replica {
        let options = ReplicaOptions::new(LOCK, name, &[self.url()]).binary(self.binary.clone());
        options.args([ALLOW_REPLICATED]).env("RESOLV_MULTI", "on").start()
    }

    fn ask(&self, command: &str) -> Output {
        let words = [command, "--lock", LOCK, "--redis", &self.url(), ALLOW_REPLICATED, "-o", "json"];
        redleader_at(&self.binary, &words, &[("RESOLV_MULTI", "on"), ("REDLEADER_CONTROL", "off")])
    }

    /// Waits until this server is the primary of a working cluster, and both others replicate it.
    fn wait_for_primary(&self, primary: usize) {
        wait_until("the cluster has settled", LONG, || {
            let follows = format!("master_host:{}", ADDRESSES[primary]);
            let is_in_sync = |info: String| info.contains(&follows) && info.contains("master_link_status:up");
            let mut others = (0..3).filter(|at| *at != primary);
            self.cli(primary, "CLUSTER INFO").contains("cluster_state:ok")
                && others.all(|at| is_in_sync(self.cli(at, "INFO replication")))
        });
    }
}

fn start_server(at: usize, port: &Port, directory: &TempDir, arguments: &[String]) -> Process {
    let address = ADDRESSES[at];
    std::fs::create_dir_all(directory.join(address)).unwrap();

    let mut command = Command::new("redis-server");
    command.envs(SERVER_LOCALE);
    command.args(["--bind", address, "--bind-source-addr", address, "--port", &port.number().to_string()]);
    command.args(["--protected-mode", "no", "--save", "", "--repl-diskless-sync-delay", "0"]).args(arguments);
    command.arg("--dir").arg(directory.join(address));
    Process::start("redis-server", command)
}

fn hosts(order: [usize; 3]) -> String {
    order.map(|at| format!("{} redis.test\n", ADDRESSES[at])).concat()
}

/// Starts a Redis Cluster of one shard, whose primary is the first server.
fn start_cluster(bus: &Port) -> Group {
    let bus = bus.number().to_string();
    let group = Group::start(&["--cluster-enabled", "yes", "--cluster-port", &bus, "--cluster-node-timeout", "5000"]);
    assert_eq!(group.cli(0, "CLUSTER ADDSLOTSRANGE 0 16383"), "OK");

    let id = group.cli(0, "CLUSTER MYID");
    for at in [1, 2] {
        assert_eq!(group.cli(at, &format!("CLUSTER MEET {} {} {bus}", ADDRESSES[0], group.port.number())), "OK");
        wait_until("the server joins the shard", LONG, || group.cli(at, &format!("CLUSTER REPLICATE {id}")) == "OK");
    }
    group.wait_for_primary(0);
    group
}

fn leader_returns_after_each_failover(is_shuffled: bool) {
    let bus = Port::claim();
    let mut group = start_cluster(&bus);

    // The file is a bind mount, and each order has the same length, so it is overwritten in place.
    let file = std::fs::File::options().write(true).open(group.directory.join("hosts")).unwrap();
    let _shuffler = is_shuffled.then(|| {
        Repeated::start(Duration::from_millis(7), move |turn: &mut usize| {
            *turn += 1;
            file.write_all_at(hosts(ORDERS[*turn % ORDERS.len()]).as_bytes(), 0).unwrap();
        })
    });

    let replicas = [group.replica("a"), group.replica("b")];
    let elections = || replicas.iter().map(|replica| replica.logged("elected").len()).sum::<usize>();
    wait_until("a replica leads", LONG, || elections() == 1);

    let mut times = Vec::new();
    for (former, primary, is_crash) in [(0, 2, false), (2, 0, true), (0, 1, false)] {
        let before = elections();
        if is_crash {
            group.servers[former].kill();
        }
        let began = boot_ms();
        assert_eq!(group.cli(primary, if is_crash { "CLUSTER FAILOVER TAKEOVER" } else { "CLUSTER FAILOVER" }), "OK");

        wait_until("a replica is elected on the new primary", LONG, || elections() > before);
        times.push(boot_ms() - began);

        if is_crash {
            group.servers[former] = start_server(former, &group.port, &group.directory, &group.arguments);
        }
        group.wait_for_primary(primary);
    }

    let tries = scale().pick(3, 30);
    figure(&format!("one name for a Redis Cluster, shuffled: {is_shuffled}"), &format!("leaders after {times:?} ms"));
    assert!(times.iter().all(|time| *time <= LEADER_RETURNS_MS), "{times:?}");
    let leader = eventually("a replica leads", LONG, || replicas.iter().find(|replica| replica.leads()));
    assert_commands_are_right(&group, leader, tries);

    // One replica may have won every time, and the checker needs a handover.
    let before = elections();
    leader.term();
    wait_until("the standby is elected", LONG, || elections() > before);
    Checker::check_replicas(&replicas).assert_clean("failovers behind one name");
}

fn assert_commands_are_right(group: &Group, leader: &Replica, tries: usize) {
    wait_until("both replicas have subscribed", LONG, || {
        group.cli(1, "PUBSUB NUMSUB redleader:shared-name").ends_with('2')
    });

    for _ in 0..tries {
        let [doctor, status, listing] = ["doctor", "status", "replicas"].map(|command| group.ask(command));
        assert_eq!([status.code, listing.code], [0; 2], "{status:?} {listing:?}");

        // These two warnings apply to any single Redis node that can fail over.
        let json = |output: &Output| serde_json::from_str::<Json>(&output.stdout).unwrap();
        let findings = json(&doctor)["findings"].as_array().unwrap().clone();
        let problems = Vec::from_iter(findings.iter().map(|finding| &finding["problem"]));
        assert_eq!(problems, ["replicas", "few-nodes"], "{doctor:?}");

        assert_eq!(json(&status)["holder"], leader.identity());
        assert_eq!(json(&listing)["replicas"].as_array().unwrap().len(), 2, "{listing:?}");
    }
}

#[test]
#[ignore = "needs namespaces"]
fn a_leader_returns_after_each_failover_with_a_fixed_order() {
    leader_returns_after_each_failover(false);
}

#[test]
#[ignore = "needs namespaces"]
fn a_leader_returns_after_each_failover_with_a_shuffled_order() {
    leader_returns_after_each_failover(true);
}

/// Returns the error kind that `status` shows for the name.
fn error_of(group: &Group) -> Json {
    serde_json::from_str::<Json>(&group.ask("status").stdout).unwrap()["nodes"][0]["error"].clone()
}

#[test]
#[ignore = "needs namespaces"]
fn only_a_redis_replica_or_a_failed_connection_is_skipped() {
    let group = Group::start(&[]);
    let connections_of_last = || {
        let stats = group.cli(2, "INFO stats");
        stats.lines().find_map(|line| line.strip_prefix("total_connections_received:")?.trim().parse::<u64>().ok())
    };
    let assert_stops_at_second = |kind: Json| {
        let before = connections_of_last().unwrap();
        assert_eq!(error_of(&group), kind);
        assert_eq!(connections_of_last(), Some(before + 1), "only this test has connected to the last server");
    };

    // The second and the third server are both primaries.
    assert_eq!(group.cli(0, "REPLICAOF 127.0.0.1 1"), "OK");
    assert_stops_at_second(Json::Null);

    group.servers[1].freeze();
    assert_stops_at_second("timeout".into());
    group.servers[1].signal(Signal::CONT);

    assert_eq!(group.cli(1, "CONFIG SET requirepass secret"), "OK");
    assert_stops_at_second("auth".into());

    group.servers[1].kill();
    assert_eq!(error_of(&group), Json::Null);

    // Without a primary, the error names the role, whether or not the last address answers.
    assert_eq!(group.cli(2, "REPLICAOF 127.0.0.1 1"), "OK");
    assert_eq!(error_of(&group), "readonly");
    group.servers[2].kill();
    assert_eq!(error_of(&group), "readonly");
}

#[test]
#[ignore = "needs namespaces"]
fn only_a_name_with_several_addresses_costs_another_command() {
    let group = Group::start(&[]);
    let sends_info = |hosts: &str| {
        group.directory.write("hosts", hosts);
        assert_eq!(group.cli(0, "CONFIG RESETSTAT"), "OK");
        // This command needs no INFO otherwise.
        assert_ne!(group.ask("replicas").code, 64);
        group.cli(0, "INFO commandstats").contains("cmdstat_info:")
    };

    assert!(!sends_info(&format!("{} redis.test\n", ADDRESSES[0])));
    assert!(sends_info(&hosts(ORDERS[0])));
}
