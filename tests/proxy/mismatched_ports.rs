//! Ports that differ between the replicas, as in a rollout, or that the app does not open. The hold limit of these
//! replicas exceeds every timeout of the tests.

use std::io::ErrorKind;
use std::net::TcpListener;

use serde_json::json;
use test_support::connection::{Connection, ask, request};
use test_support::{Port, ReplicaOptions, SOON, Servers, leader_and_standby};

use crate::apps::App;
use crate::pods::{Pair, Pod, options};

fn pair(leader: &str, standby: &str) -> Pair {
    let nodes = Servers::start(3);
    let protocol_of = |name| if name == "a" { leader } else { standby };
    let [a, b] = leader_and_standby(|name| Pod::start(options(name, &nodes), protocol_of(name), App::http(name)));
    Pair { a, b, nodes }
}

/// Sends requests through the standby on one connection, and asserts that the app gets them with the leader's token.
#[track_caller]
fn assert_served_through_standby(pair: &Pair) {
    let mut connection = Connection::open(&pair.b.address());
    for _ in 0..3 {
        let post = request("POST /", "Redleader-Token: 0\r\nContent-Length: 5\r\n") + "order";
        let echo = connection.exchange(&post).unwrap().echo();
        assert_eq!(echo["length"], 5);
        assert_eq!(echo["headers"]["Redleader-Token"], json!([pair.a.token().to_string()]));
    }
    pair.a.app.wait_for("request POST /");
    assert!(!pair.a.app.report().iter().any(|line| line.contains("OPTIONS")), "{:?}", pair.a.app.report());
}

#[test]
#[ignore = "needs go"]
fn a_tcp_port_is_served_by_a_leader_whose_port_is_http() {
    let pair = pair("http", "tcp");
    assert_served_through_standby(&pair);
    // A connection without a request must not make the step-down wait.
    let _unused = Connection::open(&pair.b.address());
    pair.b.wait_for_metric("proxy_requests_total", &[("outcome", "forwarded")], 2);
    pair.hand_over();
}

#[test]
#[ignore = "needs go"]
fn an_http_port_is_served_by_a_leader_whose_port_is_tcp() {
    assert_served_through_standby(&pair("tcp", "http"));
}

/// A further proxy port of a replica.
struct ExtraPort(Port);

impl ExtraPort {
    fn add_to(&self, options: ReplicaOptions, protocol: &str, app: &Port) -> ReplicaOptions {
        options.args(["--proxy", &format!("{protocol}:{}={}", self.0.address(), app.address())])
    }
}

/// Asserts that a request fails with this cause, and that a connection to the `tcp` port is reset.
#[track_caller]
fn assert_fail(http: &ExtraPort, tcp: &ExtraPort, cause: &str) {
    let mut stream = Connection::open(&tcp.0.address());
    let response = ask(&http.0.address(), &request("GET /", ""));
    assert_eq!((response.status(), response.header("redleader-error")), (503, Some(cause)));
    assert_eq!(stream.line().unwrap_err().kind(), ErrorKind::ConnectionReset);
}

#[test]
#[ignore = "needs go"]
fn a_port_that_the_leader_lacks_fails_before_the_hold_limit_and_is_logged_on_both_replicas() {
    let nodes = Servers::start(3);
    let [http, tcp] = [(); 2].map(|()| ExtraPort(Port::claim()));
    let [http_app, tcp_app] = [(); 2].map(|()| Port::claim());
    let [a, b] = leader_and_standby(|name| {
        let mut options = options(name, &nodes);
        if name == "b" {
            options = tcp.add_to(http.add_to(options, "http", &http_app), "tcp", &tcp_app);
        }
        Pod::start(options, "http", App::http(name))
    });
    assert_fail(&http, &tcp, "leader-unavailable");
    let error = format!("no --proxy for http to port {}", http_app.number());
    for (pod, message) in [(&a, "peer call rejected"), (&b, "request failed")] {
        pod.replica.wait_for_log(message, SOON, |line| {
            line.message() == message
                && line.text("error").contains(&error)
                && line.text("address") == a.ports.peer_address()
        });
    }
}

#[test]
#[ignore = "needs go"]
fn a_port_that_the_app_never_opens_fails_after_the_start_budget_and_one_that_it_has_closed_is_held() {
    let nodes = Servers::start(3);
    let [of_a, of_b] = [(); 2].map(|()| [(); 2].map(|()| ExtraPort(Port::claim())));
    let [http_app, tcp_app] = [(); 2].map(|()| Port::claim());
    let [a, b] = leader_and_standby(|name| {
        let [http, tcp] = if name == "a" { &of_a } else { &of_b };
        let options = options(name, &nodes).args(["--app-grace", "1s"]);
        Pod::start(tcp.add_to(http.add_to(options, "http", &http_app), "tcp", &tcp_app), "http", App::http(name))
    });
    for ([http, tcp], pod) in [(&of_a, &a), (&of_b, &b)] {
        assert_fail(http, tcp, "app-unavailable");
        let failure = pod.replica.wait_for_message("request failed", 1, SOON);
        assert!(failure.text("error").contains("has not opened this one: Connection refused"), "{failure:?}");
    }

    let listen = || TcpListener::bind(tcp_app.address()).unwrap();
    let serve = |listener: TcpListener, clients: &mut [Connection]| {
        let _served: Vec<Connection> = listener
            .incoming()
            .take(clients.len())
            .map(|stream| {
                let mut connection = Connection::new(stream.unwrap());
                connection.send("hello\n");
                connection
            })
            .collect();
        clients.iter_mut().for_each(|client| assert_eq!(client.line().unwrap(), "hello"));
    };
    let connect = || [&of_a, &of_b].map(|[_, tcp]| Connection::open(&tcp.0.address()));
    serve(listen(), &mut connect());
    let mut held = connect();
    for pod in [&a, &b] {
        pod.replica.wait_for_log("the connection is held for longer than a missing port allows", SOON, |line| {
            line.message() == "request held" && line.text("error").contains("cannot connect to the app")
        });
    }
    serve(listen(), &mut held);
}
