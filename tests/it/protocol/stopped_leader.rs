//! A leader is stopped until after its deadline, and another replica leads in the meantime. When the old leader
//! resumes, its very first response reports that it does not lead.

use test_support::candidates::{Candidates, LOCK, PATIENCE, sets};
use test_support::locker::ms;
use test_support::{
    Direction, Flavour, HttpConnection, MonitorLine, Proxy, Servers, Timers, assert_safe, stays_true, wait_until,
    with_timers,
};

const READYZ: &[u8] = b"GET /readyz HTTP/1.1\r\nHost: replica\r\n\r\n";

/// A leadership ends at its deadline even if the process is stopped, and no late extend restores it (rules 5 and 12).
#[test]
#[ignore = "needs redis-6.2"]
fn a_stopped_leader_does_not_lead_when_it_continues() {
    for &(flavour, nodes) in sets() {
        with_timers(|timers| stop_and_resume(timers, flavour, nodes));
    }
}

fn stop_and_resume(timers: Timers, flavour: Flavour, nodes: usize) {
    let name = format!("a stopped leader, {}, {nodes} nodes", flavour.as_str());
    let servers = Servers::of(flavour, nodes);
    // Each candidate reaches one node through a proxy, so that an extend can be held back there.
    let proxies: Vec<Proxy> = (0..2).map(|_| Proxy::start(&servers[0].address())).collect();
    let path = |proxy: &Proxy| [vec![proxy.url()], servers.urls()[1..].to_vec()].concat();
    let paths: Vec<Vec<String>> = proxies.iter().map(path).collect();
    let ttl = timers.ttl.to_string();
    let mut candidates = Candidates::start(timers, &paths);
    let led = candidates.wait_leader(0);
    let owner = candidates.wait_owner(led, servers.iter());
    let mut open = candidates.replica(led.slot).connect().expect("a response");
    assert_eq!(open.get("/readyz").expect("a response").status, 200);

    // The leader's next extend is in flight when it is stopped.
    let hold = proxies[led.slot].hold(Direction::Request, owner.as_bytes());
    hold.caught(PATIENCE);
    candidates.replica(led.slot).stop();
    let other = candidates.wait_leader(led.token);
    assert_ne!(other.slot, led.slot, "{name}: a stopped process was elected");
    let other_owner = candidates.wait_owner(other, servers.iter());

    // Both requests are queued before the process resumes, so they get its first responses.
    let mut new = HttpConnection::connect(&candidates.replica(led.slot).address(), PATIENCE).expect("a connection");
    open.send(READYZ).expect("the connection is open");
    new.send(READYZ).expect("the connection is open");
    let monitors: Vec<_> = servers.iter().map(|server| server.monitor()).collect();
    candidates.replica(led.slot).cont();
    for (connection, which) in [(&mut open, "open"), (&mut new, "new")] {
        let first = connection.read_response(false).expect("a response");
        assert_safe!(first.status == 503, "{name}: two leaders: on the {which} connection, {}", first.body);
    }

    // The extend finally arrives, long after its leadership has ended.
    hold.release();
    wait_until("the late extend is executed", PATIENCE, || {
        // A release also contains the owner, but no TTL.
        let ran = |line: &MonitorLine| !line.is_script() && line.args.contains(&owner) && line.args.contains(&ttl);
        monitors[0].lines().iter().any(ran)
    });

    // The monitors also reveal a change to the successor's key that is too brief for polling.
    stays_true(&format!("{name}: all nodes hold the other's key"), ms(timers.ttl), || {
        servers.holding(LOCK, &other_owner) == nodes
    });
    for (node, monitor) in monitors.iter().enumerate() {
        let touched = |name: &str| name == "DEL" || name == "SET";
        let lines = monitor.lines();
        let wrong = lines.iter().find(|line| line.is_script() && touched(&line.name) && line.args[0] == LOCK);
        assert!(wrong.is_none(), "{name}: the key was touched on node {node}: {wrong:?}");
    }

    // The old leader reports the end of its leadership, and the successor keeps its own.
    let replica = candidates.replica(led.slot);
    let end = replica.wait_for_message("stepped down", 1, PATIENCE);
    assert_eq!(end.number("token"), Some(led.token));
    assert_eq!(candidates.leader().map(|leader| leader.token), Some(other.token), "{name}: leadership changed again");
    candidates.report().assert_clean(&name);
}
