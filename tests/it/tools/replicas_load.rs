//! `replicas` and the roll call of `resign --to` never cost a leadership, however often they run.

use std::process::Command;
use std::time::Duration;

use serde_json::Value as Json;

use test_support::resp::Client;
use test_support::{
    Certificates, Flavour, ReplicaOptions, SOON, Server, ServerOptions, Servers, binary, boot_ms, eventually, figure,
    run, scale, wait_until,
};

const LOCK: &str = "my-job";

fn wait_for_subscribers(server: &Server, count: usize) {
    wait_until("every replica has subscribed", SOON * 6, || {
        let subscribers = server.cli(&["PUBSUB", "NUMSUB", "redleader:my-job"]).list()[1].int();
        subscribers == i64::try_from(count).ok()
    });
}

fn subscriber(server: &Server) -> Client {
    let mut client = Client::tcp(&server.address(), SOON).unwrap();
    client.call(&["SUBSCRIBE", "redleader:my-job"]).unwrap();
    client
}

/// Reads messages until one starts with `prefix`.
fn wait_for_answer(subscriber: &mut Client, prefix: &str) {
    while !subscriber.read().unwrap().list()[2].text().starts_with(prefix) {}
}

#[test]
#[ignore = "needs redis"]
fn answers_open_no_connection() {
    let servers = Servers::start(1);
    let _replica = ReplicaOptions::new(LOCK, "a", &servers.urls()).start();
    wait_for_subscribers(&servers[0], 1);
    let mut answers = subscriber(&servers[0]);
    let mut caller = servers[0].client().unwrap();
    let connections = |caller: &mut Client| {
        let info = caller.call(&["INFO", "stats"]).unwrap().text();
        info.lines().find(|line| line.starts_with("total_connections_received:")).unwrap().to_owned()
    };
    let before = connections(&mut caller);
    for (request, answer) in [("call 7", "here 7 a"), ("here list 8", "here replicas 8\na\t")] {
        caller.call(&["PUBLISH", "redleader:my-job", request]).unwrap();
        wait_for_answer(&mut answers, answer);
    }
    assert_eq!(connections(&mut caller), before);
}

#[test]
#[ignore = "needs redis"]
fn lists_are_answered_in_turn_at_a_limited_rate_and_do_not_hold_up_a_roll_call() {
    let servers = Servers::start(1);
    let _replica = ReplicaOptions::new(LOCK, "a", &servers.urls()).start();
    wait_for_subscribers(&servers[0], 1);
    // With 100 subscribers, each answer is followed by a pause of one second.
    let mut subscribers = Vec::from_iter((1..100).map(|_| subscriber(&servers[0])));
    let began = boot_ms();
    for request in ["here list 1", "here list 2", "here list 3", "call 4"] {
        servers[0].cli(&["PUBLISH", "redleader:my-job", request]);
    }
    for answer in ["here 4 a", "here replicas 3\n"] {
        wait_for_answer(&mut subscribers[0], answer);
    }
    let took = boot_ms() - began;
    assert!(took >= 2000, "three answers took only {took} ms");
}

#[test]
#[ignore = "needs openssl"]
fn five_loops_of_the_command_get_complete_lists_and_cost_no_leadership() {
    let count = scale().pick(12, 120);
    let duration = Duration::from_secs(scale().pick(3, 60));
    let certificates = Certificates::generate();
    let ca = certificates.ca().display().to_string();
    let server = Server::start(Flavour::Redis70, ServerOptions::new().tls(&certificates));
    let start = |name: &str| ReplicaOptions::new(LOCK, name, &[server.url()]).args(["--redis-ca-file", &ca]).start();
    let mut replicas = Vec::new();
    // On a busy host, simultaneous TLS handshakes would all time out and be repeated.
    for number in 1..=count {
        replicas.push(start(&format!("app-{number}")));
        wait_for_subscribers(&server, number);
    }
    let leader = eventually("a replica leads", SOON * 3, || replicas.iter().find(|replica| replica.leads()));
    let token = leader.leader_json()["token"].clone();

    let began = boot_ms();
    let list_repeatedly = || {
        let mut lengths = Vec::new();
        while Duration::from_millis(boot_ms() - began) < duration {
            let mut command = Command::new(binary());
            command.args(["replicas", LOCK, "--redis", &server.url(), "--redis-ca-file", &ca, "-o", "json"]);
            let listing: Json = serde_json::from_str(&run("replicas", command, SOON).stdout).unwrap();
            lengths.push(listing["replicas"].as_array().map_or(0, Vec::len));
        }
        lengths
    };
    let lengths = std::thread::scope(|scope| {
        let loops = [(); 5].map(|()| scope.spawn(list_repeatedly));
        Vec::from_iter(loops.into_iter().flat_map(|running| running.join().unwrap()))
    });
    let failed = leader.logged("extend failed").len();
    figure("five loops of `replicas`", &format!("{count} replicas, {} lists, {failed} failed extends", lengths.len()));
    assert_eq!(leader.leader_json()["token"], token, "the leader has lost the lock");
    assert!(lengths.iter().all(|length| *length == count), "incomplete lists: {lengths:?}");
}
