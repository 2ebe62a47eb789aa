//! The remedies of `doctor` help, and name what they cost the server's other users.

use std::time::Duration;

use serde_json::Value as Json;

use crate::tools::doctor::{Found, name, server};
use test_support::{Proxy, SOON, Server, wait_until};

/// Without this flag, `doctor` rejects a sole node that has Redis replicas.
const ALLOWED: &[&str] = &["--allow-replicated-node"];

fn attach_replica(primary: &Server, count: usize) -> Server {
    let replica = server(&[]);
    replica.cli(&["REPLICAOF", "127.0.0.1", &primary.port().to_string()]);
    wait_until("the Redis replica is attached", SOON, || {
        primary.cli(&["INFO", "replication"]).text().contains(&format!("connected_slaves:{count}"))
    });
    replica
}

fn remedy(finding: &Json) -> &str {
    finding["remedy"].as_str().unwrap()
}

#[test]
#[ignore = "needs redis"]
fn an_address_that_may_fail_over_is_said_to_allow_two_leaders() {
    let primary = server(&[]);
    let _replica = attach_replica(&primary, 1);
    let found = Found::on(&[primary.url()], ALLOWED);
    for finding in [
        found.assert("warning", "replicas", &[&name(&primary)], "replica"),
        found.assert("warning", "few-nodes", &[], "1 Redis node: no failure is tolerated"),
    ] {
        assert!(finding["cost"].as_str().unwrap().contains("two leaders"), "{finding}");
        assert!(remedy(finding).contains("independent") && remedy(finding).contains("fencing tokens"), "{finding}");
    }
}

#[test]
#[ignore = "needs redis"]
fn min_replicas_to_write_is_advised_only_for_two_redis_replicas_and_with_its_cost() {
    let primary = server(&[]);
    let _first = attach_replica(&primary, 1);
    let text = Found::on(&[primary.url()], ALLOWED).text;
    assert!(!text.contains("min-replicas-to-write"), "{text}");

    let _second = attach_replica(&primary, 2);
    let found = Found::on(&[primary.url()], ALLOWED);
    let remedy = remedy(found.assert("warning", "replicas", &[&name(&primary)], "2 Redis replicas"));
    assert!(remedy.contains("min-replicas-to-write 1") && remedy.contains("every application's writes"), "{remedy}");
}

#[test]
#[ignore = "needs redis"]
fn a_timeout_names_the_flag_that_has_caused_it() {
    let server = server(&[]);
    let slow = Proxy::start(&server.address());
    slow.delay(Duration::from_millis(15));
    for (flag, words) in [("--node-timeout", "node timeout"), ("--connect-timeout", "connect timeout")] {
        let found = Found::on(&[slow.url()], &[flag, "20ms"]);
        let finding = found.assert("refused", "timeout", &[&slow.address()], words);
        assert!(remedy(finding).contains(flag), "{finding}");
    }
}
