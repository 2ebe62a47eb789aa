//! Two different locks that can be mistaken for one.

use super::{candidate, send, server, wait_for_extend};
use crate::tools::doctor::Found;
use test_support::{Flavour, ReplicaOptions, SLOW};

#[test]
#[ignore = "needs redis"]
fn a_confusable_name_keeps_its_key_and_causes_a_warning() {
    let node = server(Flavour::Redis70);
    let start = |name| (name, ReplicaOptions::new(name, "a", &[node.url()]).args(["--ttl", "2s"]).start());
    for (name, replica) in ["my\u{2013}job", "caf\u{e9}", "cafe\u{301}", "my-j\u{43e}b", "my-job"].map(start) {
        replica.wait_elected(1, SLOW);
        assert_eq!(node.cli(&["EXISTS", &format!("{{{name}}}:redleader")]).int(), Some(1));
        let is_warned = replica.log().iter().any(|line| line.json.to_string().contains("outside of ASCII"));
        assert_eq!(is_warned, name != "my-job", "{name}");
    }
}

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn leaders_in_two_databases_are_both_warned() {
    const WARNING: &str = "lock in two databases";
    let nodes = Flavour::ALL.map(server);
    let urls = |database: u32| nodes.each_ref().map(|node| format!("{}/{database}", node.url()));
    for node in &nodes {
        send(node, &["SET", "job", "the data of another program"]);
    }
    let first = candidate("first", &urls(1)).start();
    first.wait_elected(1, SLOW);
    wait_for_extend(&first);
    assert!(first.logged(WARNING).is_empty());
    Found::on(&urls(1), &[]).assert_none("other-database");
    let found = Found::on(&urls(2)[..1], &[]);
    found.assert("warning", "other-database", &[&format!("{}/2", nodes[0].address())], "job in database 1");
    let second = candidate("second", &urls(2)).start();
    for leader in [&first, &second] {
        let line = leader.wait_for_message(WARNING, nodes.len(), SLOW);
        assert!(line.text("reason").starts_with("databases 2 and 1 each have a leader"), "{line:?}");
        wait_for_extend(leader);
    }
}
