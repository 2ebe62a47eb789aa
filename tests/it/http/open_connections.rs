//! The behaviour of `examples/open_connections.rs` when a client keeps its connection open across a handover.

use test_support::{
    HttpConnection, Port, Process, Replica, ReplicaOptions, SOON, Servers, boot_ms, eventually, example, figure,
    wait_until,
};

/// The example app and its replica.
struct App {
    replica: Replica,
    port: Port,
    _process: Process,
}

impl App {
    fn start(identity: &str, nodes: &Servers) -> Self {
        let timing = ["--ttl", "1s", "--node-timeout", "200ms"];
        let replica = ReplicaOptions::new("open", identity, &nodes.urls()).args(timing).start();
        let port = Port::claim();
        let mut command = example("open_connections");
        command.args([port.address(), format!("http://{}", replica.address())]);
        Self { replica, _process: Process::start(identity, command), port }
    }

    fn connect(&self) -> HttpConnection {
        eventually("it listens", SOON, || HttpConnection::connect(&self.port.address(), SOON).ok())
    }
}

#[test]
#[ignore = "needs redis"]
fn a_kept_connection_ends_with_the_leadership() {
    let nodes = Servers::start(1);
    let [a, b] = ["a", "b"].map(|identity| App::start(identity, &nodes));
    let (leader, other) =
        eventually("a replica leads", SOON, || [(&a, &b), (&b, &a)].into_iter().find(|(app, _)| app.replica.leads()));
    let status_of = |app: &App| app.connect().get("/").map_or(0, |answer| answer.status);
    wait_until("the leader's app serves", SOON, || status_of(leader) == 200);
    assert_eq!(status_of(other), 503);

    let mut kept = leader.connect();
    assert_eq!(kept.get("/").unwrap().body, "done by the leader\n");
    assert_eq!(leader.replica.command(&["resign", "--for", "60s"]).code, 0);
    let stepped = leader.replica.wait_for_message("stepped down", 1, SOON).number("boot_ms").unwrap();
    // The client sees the connection close, or gets a 503 on it.
    eventually("the keep-alive connection ends", SOON, || {
        kept.get("/").map_or(Some(()), |answer| (answer.status == 503).then_some(()))
    });
    figure("a keep-alive connection at a step-down", &format!("ended {} ms after", boot_ms() - stepped));
    wait_until("the next leader's app serves", SOON, || status_of(other) == 200);
    assert_eq!(status_of(leader), 503);
}
