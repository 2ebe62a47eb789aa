//! A leader that won with a bare majority of five nodes sets its key on the others as soon as it can.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use test_support::{
    BRIEF, Data, Mode, Monitor, OverlapMeter, Proxy, Replica, ReplicaOptions, Server, Servers, figure, let_time_pass,
    stays_true, wait_until,
};

const TTL: [&str; 2] = ["--ttl", "2s"];
const RENEW: Duration = Duration::from_millis(500);

/// Five nodes that are past the initial quarantine. The last two are behind proxies that rejected connections while `a`
/// won with the other three.
struct Fixture {
    nodes: Servers,
    proxies: Vec<Proxy>,
    leader: Replica,
    owner: String,
}

impl Fixture {
    fn start(lock: &str) -> Self {
        let nodes = Servers::start(5);
        let first = ReplicaOptions::new(lock, "first", &nodes.urls()).args(TTL).start();
        first.wait_elected(1, BRIEF);
        first.term();
        assert_eq!(first.wait_exit(BRIEF), 0);
        let proxies: Vec<Proxy> = nodes[3..].iter().map(|node| Proxy::start(&node.address())).collect();
        for proxy in &proxies {
            proxy.set(Mode::Refuse);
        }
        let mut urls = nodes.urls();
        urls.truncate(3);
        urls.extend(proxies.iter().map(Proxy::url));
        let leader = ReplicaOptions::new(lock, "a", &urls).args(TTL).start();
        leader.wait_elected(1, BRIEF);
        let owner = nodes.values(lock)[0].clone().expect("the first node holds the lock");
        assert_eq!(nodes.holding(lock, &owner), 3, "a bare majority");
        Self { nodes, proxies, leader, owner }
    }

    fn unblock(&self) {
        for proxy in &self.proxies {
            proxy.set(Mode::Pass);
        }
    }
}

/// Counts the extends that a node has received.
fn rounds(monitor: &Monitor) -> usize {
    monitor.requests().iter().filter(|line| line.name == "EVALSHA" && line.args.len() == 11).count()
}

/// A thread that wakes every standby of a lock every 50 ms, which triggers a lock check.
struct WakeUpPublisher(Arc<AtomicBool>, Option<JoinHandle<()>>);

impl WakeUpPublisher {
    fn start(node: &Server, lock: &str) -> Self {
        let ended = Arc::new(AtomicBool::new(false));
        let (stop, channel) = (Arc::clone(&ended), format!("redleader:{lock}"));
        let mut client = node.client().expect("a running server");
        let publish = move || {
            while !stop.load(Ordering::SeqCst) {
                let _ = client.call(&["PUBLISH", &channel, "1"]);
                let_time_pass("the interval between wake-ups", Duration::from_millis(50));
            }
        };
        Self(ended, Some(std::thread::spawn(publish)))
    }
}

impl Drop for WakeUpPublisher {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
        let _ = self.1.take().map(JoinHandle::join);
    }
}

/// Reported against another project: <https://github.com/go-redsync/redsync/issues/186>
#[test]
#[ignore = "needs redis"]
fn a_bare_majority_is_widened_within_two_extends() {
    let fixture = Fixture::start("job");
    let monitor = fixture.nodes[0].monitor();
    fixture.unblock();
    wait_until("all five nodes hold the key", BRIEF, || fixture.nodes.holding("job", &fixture.owner) == 5);
    let rounds = rounds(&monitor);
    figure("bare majority", &format!("all five nodes held the key after {rounds} extends"));
    assert!((1..=2).contains(&rounds), "widened after {rounds} extends");
    assert_eq!(fixture.leader.logged("elected").len(), 1);
}

/// A leader that won with a bare majority survives the data loss of one of those nodes, because its extends have
/// refilled the others (rules 5 and 13).
#[test]
#[ignore = "needs redis"]
fn an_empty_node_makes_no_second_leader() {
    let mut fixture = Fixture::start("job");
    fixture.unblock();
    wait_until("all five nodes hold the key", BRIEF, || fixture.nodes.holding("job", &fixture.owner) == 5);

    // Frequent wake-ups make the rival check the lock often, so that it would notice even a briefly free quorum.
    let rival = ReplicaOptions::new("job", "b", &fixture.nodes.urls()).args(TTL).start();
    wait_until("the rival sees the leader", BRIEF, || rival.leader_json()["holder"] == "a");
    let publisher = WakeUpPublisher::start(&fixture.nodes[0], "job");
    let meter = OverlapMeter::of([&fixture.leader, &rival]);
    let monitor = fixture.nodes[0].monitor();

    // Without the refills, this node and the last two would be a free quorum after the quarantine.
    fixture.nodes[2].restart(Data::Lost);
    let is_steady = || rival.logged("elected").is_empty() && fixture.leader.leads();
    stays_true("the leader leads and the rival does not", RENEW * 12, is_steady);
    drop(publisher);

    // The result proves something only if the rival kept trying. A lock check has six arguments.
    let requests = monitor.requests();
    let is_rival = |arg: &String| arg.starts_with("b:");
    let scripts = requests.iter().filter(|line| line.name == "EVALSHA");
    let rival_requests = scripts.filter(|line| line.args.len() == 6 || line.args.iter().any(is_rival)).count();
    figure("bare majority", &format!("the rival sent {rival_requests} requests in {} ms", (RENEW * 12).as_millis()));
    assert!(rival_requests >= 40, "the rival sent only {rival_requests} requests");

    // The data loss has caused neither an overlap nor a step-down.
    assert!(meter.finish() > 0, "no replica was ever ready");
    assert_eq!(fixture.nodes.holding("job", &fixture.owner), 5, "the empty node must be refilled");
    for word in ["stepping down", "stepped down"] {
        assert!(fixture.leader.logged(word).is_empty(), "the leader flapped");
    }
}

#[test]
#[ignore = "needs redis"]
fn a_foreign_value_is_never_overwritten() {
    let fixture = Fixture::start("job");
    assert_eq!(fixture.nodes[4].cli(&["SET", "job", "another", "PX", "60000"]).text(), "OK");
    let monitor = fixture.nodes[4].monitor();
    fixture.unblock();
    wait_until("the node has received four extends", BRIEF, || rounds(&monitor) >= 4);
    assert_eq!(fixture.nodes[4].cli(&["GET", "job"]).text(), "another");
    let left = fixture.nodes[4].cli(&["PTTL", "job"]).int();
    assert!(left.is_some_and(|left| (50_000..60_000).contains(&left)), "its expiry was changed: {left:?}");
    assert_eq!(fixture.nodes.holding("job", &fixture.owner), 4);
    assert!(fixture.leader.leads());
    fixture.nodes[4].cli(&["DEL", "job"]);
    wait_until("the leader refills the free node", BRIEF, || fixture.nodes.holding("job", &fixture.owner) == 5);
    assert_eq!(fixture.leader.logged("elected").len(), 1);
}
