//! What a check reads from the app, and what the log shows of it.

use std::io::{BufRead as _, BufReader, ErrorKind, Read as _, Write as _};
use std::net::TcpListener;
use std::time::Duration;

use test_support::{Port, SOON, eventually};

use crate::nodes::start_nodes;
use crate::pod::{Pod, Template};

const WORKER: Template = Template { protocol: None, ..Template::LONG_TTL };

fn start_worker(nodes: &[String], checks: &[&str]) -> Pod {
    WORKER.start_around(WORKER.replica("a", nodes).args(checks.iter().copied()), |_| vec!["sleep".into(), "600".into()])
}

#[test]
#[ignore = "needs redis"]
fn only_the_log_has_the_end_of_a_failed_commands_output() {
    let nodes = start_nodes();
    let script = "seq 100000; echo no route to the database >&2; exit 3";
    let probe = format!(r#"{{"exec": {{"command": ["sh", "-c", "{script}"]}}, "timeoutSeconds": 20}}"#);
    let a = start_worker(&nodes.urls(), &["--proxy-startup-check", "file:/", "--liveness-check", &probe]);
    let warning = a.sidecar.wait_for_message("liveness check failed", 1, SOON);
    let output = warning.text("output");
    assert!(output.contains("100000") && output.ends_with("no route to the database"), "{warning:?}");
    assert!(output.len() < 1024, "{warning:?}");
    let reason =
        eventually("/readyz has the cause", SOON, || Some(a.sidecar.readyz().1).filter(|it| it.contains("fails")));
    assert!(!reason.contains("database"), "{reason}");
}

#[test]
#[ignore = "needs redis"]
fn a_check_waits_for_a_body_that_follows_its_head_and_passes_even_if_that_never_ends() {
    let nodes = start_nodes();
    let port = Port::claim();
    let listener = TcpListener::bind(port.address()).unwrap();
    let probe = format!(r#"{{"httpGet": {{"port": {}}}, "timeoutSeconds": 8}}"#, port.number());
    let a = start_worker(&nodes.urls(), &["--readiness-check", &probe]);
    listener.set_nonblocking(true).unwrap();
    let (mut check, _) = eventually("the check connects", SOON, || listener.accept().ok());
    check.set_read_timeout(Some(SOON)).unwrap();
    BufReader::new(&check).lines().map(Result::unwrap).find(String::is_empty).unwrap();
    check.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n").unwrap();

    check.set_read_timeout(Some(Duration::from_millis(500))).unwrap();
    let closed = check.read(&mut [0]).map_err(|err| err.kind());
    assert_eq!(closed, Err(ErrorKind::WouldBlock), "the check has closed its connection before the body");
    check.write_all(b"o").unwrap();
    a.sidecar.wait_for_message("app serving", 1, SOON);
}
