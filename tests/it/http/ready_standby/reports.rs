//! The gauge, the status page and `replicas` agree on which replicas are unready.

use super::*;

fn is_unready(replica: &Replica) -> bool {
    replica.metric("unready", &[]) == 1.0
}

fn listing(nodes: &Servers) -> String {
    redleader(&["replicas", "--lock=probed", "--redis", &nodes.urls().join(",")], &[]).stdout
}

fn page(replica: &Replica) -> String {
    replica.connect().unwrap().request("GET", "/", "Accept: text/html\r\n").unwrap().body
}

#[test]
#[ignore = "needs redis"]
fn a_failing_app_shows_in_the_gauge_the_page_and_the_count() {
    let nodes = Servers::start(1);
    let own = App::start(&["/ready"]);
    let other = App::start(&[]);
    let a = own.sidecar(&nodes, "a").start();
    a.wait_elected(1, SLOW);
    let b = other.sidecar(&nodes, "b").start();

    let reason = "the app's probe has not passed";
    wait_until("the standby is listed", SLOW, || listing(&nodes).contains(reason));
    assert!(listing(&nodes).contains("2 replicas answered; 0 standbys can take over"), "{}", listing(&nodes));
    assert_eq!(row_by(&test_support::binary(), &nodes, "b")["unready"], reason);
    assert!(page(&b).contains("Standby, not ready to take over") && page(&b).contains("probe has not passed"));
    assert!(is_unready(&b) && !is_unready(&a));

    own.pass(&[]);
    wait_until("the leader is unready", SLOW, || is_unready(&a));
    assert!(page(&a).contains("Holds the lock, but is not ready"));

    a.command(&["drain"]);
    other.pass(&["/ready"]);
    wait_until("neither is unready", SLOW, || !is_unready(&a) && !is_unready(&b));
    assert!(page(&b).contains("Standby, ready to take over"));
}

#[test]
#[ignore = "needs redis"]
fn healthy_wrappers_are_not_unready_even_in_a_cooldown() {
    let nodes = Servers::start(1);
    let wrapper = |name| ReplicaOptions::new("probed", name, &nodes.urls()).args(["--ttl=3s"]).child(["sleep", "600"]);
    let a = wrapper("a").start();
    a.wait_elected(1, SLOW);
    let b = wrapper("b").start();
    wait_until("the standby counts", SLOW, || listing(&nodes).contains("1 standby can take over"));

    a.command(&["resign", "--for=10m"]);
    b.wait_elected(1, SLOW);
    assert!(!is_unready(&a) && !is_unready(&b));
}
