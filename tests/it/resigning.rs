//! `resign` on any replica, in any order.

use std::time::Duration;

use crate::support::{Judge, Replica, ReplicaOptions, Servers, binary, boot_ms, eventually, figure};
use crate::surfaces::ask;

/// Less than the 30 s for which a replica stands back.
const SOON: Duration = Duration::from_secs(20);

/// Replicas of which the first leads.
fn start<const N: usize>(servers: &Servers, lock: &str) -> [Replica; N] {
    std::array::from_fn(|number| {
        let options = ReplicaOptions::new(lock, &format!("r{number}"), &servers.urls());
        let replica = options.args(["--ttl", "3s", "--node-timeout", "400ms"]).start();
        follows(&replica, "r0");
        replica
    })
}

fn follows(replica: &Replica, leader: &str) {
    eventually("it knows who leads", SOON, || (replica.leader_json()["holder"] == leader).then_some(()));
}

#[test]
fn mended_a_standby_refuses_to_resign_and_leads_next() {
    let servers = Servers::start(3);
    let [leader, standby] = start(&servers, "job");
    for words in [&["resign"][..], &["resign", "--for", "1h"]] {
        let refused = standby.command(words);
        assert_eq!(refused.code, 64, "{refused:?}");
        assert!(refused.stderr.contains("nothing to hand over (standby: held by r0)"), "{refused:?}");
    }
    leader.term();
    standby.wait_elected(1, SOON);
}

#[test]
fn mended_resign_on_every_replica_in_any_order_leaves_a_leader() {
    let servers = Servers::start(3);
    let longest_gap = |order: [usize; 3]| {
        let replicas: [Replica; 3] = start(&servers, &format!("job-{}{}", order[0], order[1]));
        // After three loops, each replica has resigned.
        let gaps = [(); 3].map(|()| {
            for number in order {
                let asked = replicas[number].command(&["resign"]);
                assert!(asked.code == 0 || asked.stderr.contains("not leading"), "{asked:?}");
            }
            let began = boot_ms();
            eventually("a replica leads", SOON, || replicas.iter().any(Replica::leads).then_some(()));
            boot_ms() - began
        });
        Judge::check_replicas(&replicas).assert_clean("resign in a loop");
        gaps.into_iter().max().unwrap()
    };
    let orders = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];
    let gaps = std::thread::scope(|scope| {
        orders.map(|order| scope.spawn(move || longest_gap(order))).map(|thread| thread.join().unwrap())
    });
    figure("resign on every replica", &format!("longest time without a leader in each order: {gaps:?} ms"));
}

#[test]
fn mended_two_replicas_can_resign_in_turn() {
    let servers = Servers::start(3);
    let replicas: [Replica; 2] = start(&servers, "job");
    for turn in 0..3 {
        let (leader, next) = (&replicas[turn % 2], &replicas[1 - turn % 2]);
        assert_eq!(leader.command(&["resign"]).code, 0);
        follows(leader, next.identity());
        follows(next, next.identity());
    }
}

#[test]
fn mended_every_page_of_a_replica_says_for_how_long_it_stands_back() {
    let servers = Servers::start(3);
    let [replica] = start(&servers, "job");
    assert_eq!(replica.command(&["resign", "--for", "1000s"]).code, 0);
    let says = |text: &str| text.contains("stands back for 9");
    for path in ["/readyz", "/healthz", "/leader"] {
        eventually(path, SOON, || says(&replica.get(path).unwrap().body).then_some(()));
    }
    let page = replica.connect().unwrap().request("GET", "/", "Accept: text/html\r\n").unwrap();
    assert!(says(&page.body), "{}", page.body);
    let urls = servers.urls().join(",");
    let waited = ask(&binary(), &["wait", "--lock", "job", "--redis", &urls, "--ttl", "3s", "--timeout", "1ms"]);
    assert!(waited.stdout.contains("no replica takes it"), "{waited:?}");
    let status = replica.command(&["status", "--lock", "job", "--redis", &urls, "--ttl", "3s"]);
    assert!(says(&status.stdout) && status.stdout.contains("r0: standby"), "{status:?}");
}
