//! `resign` on any replica, in any order.

use std::time::Duration;

use serde_json::Value as Json;

use test_support::resp::Client;
use test_support::{
    Checker, Output, Replica, ReplicaOptions, Servers, binary, boot_ms, eventually, figure, redleader, stays_true,
    wait_until,
};

/// Shorter than the default cooldown of 30 s.
const BEFORE_COOLDOWN: Duration = Duration::from_secs(20);

/// Starts `N` replicas, of which the first leads.
fn start<const N: usize>(servers: &Servers, lock: &str) -> [Replica; N] {
    std::array::from_fn(|number| {
        let options = ReplicaOptions::new(lock, &format!("r{number}"), &servers.urls());
        let replica = options.args(["--ttl", "3s", "--node-timeout", "400ms"]).start();
        wait_for_holder(&replica, "r0");
        replica
    })
}

/// Runs a command as a user types it, so that `resign` waits for the next leader.
fn run_cli(replica: &Replica, words: &str) -> Output {
    let words = format!("{words} --control {}", replica.control());
    redleader(&words.split(' ').collect::<Vec<_>>(), &[])
}

fn page(replica: &Replica) -> String {
    replica.connect().unwrap().request("GET", "/", "Accept: text/html\r\n").unwrap().body
}

fn wait_for_holder(replica: &Replica, leader: &str) {
    wait_until("the replica sees the holder", BEFORE_COOLDOWN, || replica.leader_json()["holder"] == leader);
}

#[test]
#[ignore = "needs redis"]
fn a_standby_rejects_a_plain_resign_and_names_drain() {
    let servers = Servers::start(3);
    let [leader, standby] = start(&servers, "job");
    let rejected = standby.command(&["resign"]);
    assert_eq!(rejected.code, 64, "{rejected:?}");
    assert!(rejected.stderr.contains("nothing to hand over (standby: held by r0)"), "{rejected:?}");
    assert!(rejected.stderr.contains("`redleader drain`"), "{rejected:?}");
    leader.term();
    standby.wait_elected(1, BEFORE_COOLDOWN);
}

#[test]
#[ignore = "needs redis"]
fn resign_with_a_duration_keeps_a_standby_from_campaigning_until_it_is_undone() {
    let servers = Servers::start(1);
    let [leader, standby] = start(&servers, "job");
    let output = run_cli(&standby, "resign --for 10m");
    assert_eq!((output.code, output.stdout.as_str()), (0, "not leading; not campaigning for 10m\n"), "{output:?}");
    leader.term();
    standby.wait_for_message("nobody holds", 1, BEFORE_COOLDOWN);
    stays_true("it does not campaign", Duration::from_secs(2), || standby.logged("elected").is_empty());
    assert_eq!(run_cli(&standby, "drain --undo").code, 0);
    standby.wait_elected(1, BEFORE_COOLDOWN);
}

#[test]
#[ignore = "needs redis"]
fn work_that_resigns_at_its_start_backs_off() {
    let servers = Servers::start(1);
    let script = r#""$CLI" resign; exec sleep 600"#;
    let hook = format!("sh -c '{script}'");
    let options = |lock| {
        ReplicaOptions::new(lock, "a", &servers.urls())
            .args(["--ttl", "3s", "--node-timeout", "400ms"])
            .env("CLI", binary().to_str().unwrap())
    };
    let child = options("child").child(["sh", "-c", script]).start();
    let hook = options("hook").args(["--on-elected", &hook, "--hook-timeout", "1m"]).start();
    for replica in [child, hook] {
        let elected = [2, 3, 4, 5].map(|count| replica.wait_elected(count, BEFORE_COOLDOWN).at());
        let gaps: Vec<u64> = elected.windows(2).map(|pair| pair[1] - pair[0]).collect();
        assert!(gaps.iter().zip([1000, 2000, 4000]).all(|(gap, least)| *gap >= least), "{gaps:?}");
    }
}

#[test]
#[ignore = "needs redis"]
fn resign_on_every_replica_in_any_order_leaves_a_leader() {
    let servers = Servers::start(3);
    let longest_gap = |order: [usize; 3]| {
        let replicas: [Replica; 3] = start(&servers, &format!("job-{}{}", order[0], order[1]));
        // After three loops, each replica has resigned.
        let gaps = [(); 3].map(|()| {
            for number in order {
                let resigned = replicas[number].command(&["resign"]);
                assert!(resigned.code == 0 || resigned.stderr.contains("not leading"), "{resigned:?}");
            }
            let began = boot_ms();
            wait_until("a replica leads", BEFORE_COOLDOWN, || replicas.iter().any(Replica::leads));
            boot_ms() - began
        });
        Checker::check_replicas(&replicas).assert_clean("resign in a loop");
        gaps.into_iter().max().unwrap()
    };
    let orders = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];
    let gaps = std::thread::scope(|scope| {
        orders.map(|order| scope.spawn(move || longest_gap(order))).map(|thread| thread.join().unwrap())
    });
    figure("resign on every replica", &format!("longest time without a leader in each order: {gaps:?} ms"));
}

#[test]
#[ignore = "needs redis"]
fn two_replicas_can_resign_in_turn() {
    let servers = Servers::start(3);
    let replicas: [Replica; 2] = start(&servers, "job");
    for turn in 0..3 {
        let (leader, next) = (&replicas[turn % 2], &replicas[1 - turn % 2]);
        let output = run_cli(leader, "resign");
        assert!(
            output.code == 0 && output.stdout.contains(&format!("\nleader: {}, token ", next.identity())),
            "{output:?}"
        );
        wait_for_holder(next, next.identity());
    }
}

#[test]
#[ignore = "needs redis"]
fn resign_reports_the_successor_and_a_drain_can_be_undone() {
    let servers = Servers::start(1);
    let [leader, standby] = start(&servers, "job");
    let listeners = || servers[0].cli(&["CLIENT", "LIST"]).text().matches(" sub=1 ").count();
    wait_until("both replicas subscribe", BEFORE_COOLDOWN, || listeners() == 2);
    // On a stalled host, a reply to the roll call is late and the request is accepted.
    let rejected = eventually("an unknown successor is rejected", BEFORE_COOLDOWN, || {
        let errors = [&leader, &standby].map(|replica| run_cli(replica, "resign --to nosuch").stderr);
        errors.into_iter().find(|error| error.contains("no replica named nosuch"))
    });
    assert!(rejected.ends_with("these are: r0, r1\n"), "{rejected}");
    let (leader, standby) = if leader.leads() { (leader, standby) } else { (standby, leader) };

    let json = |output: &Output| serde_json::from_str::<Json>(&output.stdout).unwrap();
    assert_eq!(json(&run_cli(&standby, "drain -o json"))["draining"], true);
    let late = run_cli(&leader, "resign --for 1h --timeout 100ms");
    assert!(late.code == 1 && late.stdout.contains("\nno successor after "), "{late:?}");
    assert_eq!(run_cli(&leader, "drain --undo").code, 0);
    wait_for_holder(&leader, leader.identity());

    let hand_over = format!("resign --to {} --timeout 9s -o json", standby.identity());
    let failed = run_cli(&leader, &hand_over);
    assert!(failed.code == 1 && failed.stdout.contains("did not take the lock"), "{failed:?}");
    assert_eq!(json(&run_cli(&standby, "drain --undo -o json"))["draining"], false);
    let done = run_cli(&leader, &format!("{hand_over} --for 1h"));
    assert!(done.code == 0 && json(&done)["holder"] == standby.identity(), "{done:?}");
}

/// The test simulates the other replicas, because a real one cannot be made to lead only between two lock checks.
#[test]
#[ignore = "needs redis"]
fn the_status_page_lists_each_leadership_once() {
    let servers = Servers::start(1);
    let [leader, standby] = start(&servers, "job");
    // A reservation for the leader hides it from the standby until its next extend, as a partial release can.
    let hide_holder = "redis.call('DEL', KEYS[1]) redis.call('HSET', KEYS[2], 'owner', 'r0:')";
    eventually("the standby sees the lock as free", BEFORE_COOLDOWN, || {
        servers[0].cli(&["EVAL", hide_holder, "2", "job", "{job}:redleader"]);
        servers[0].cli(&["PUBLISH", "redleader:job", "1"]);
        standby.logged("nobody holds").pop()
    });
    assert_eq!(standby.command(&["drain"]).code, 0);
    let token = leader.wait_elected(1, BEFORE_COOLDOWN).number("token").unwrap();
    standby.wait_for_message("holder changed", 2, BEFORE_COOLDOWN);
    assert_eq!(page(&standby).matches(&format!("r0 holds the lock (token {token})")).count(), 1);

    leader.term();
    leader.wait_exit(BEFORE_COOLDOWN);
    let next = (leader.logged("elected").pop().unwrap().number("token").unwrap() + 1000).to_string();
    servers[0].cli(&["HSET", "{job}:redleader", "token", &next, "over", &next]);
    servers[0].cli(&["PUBLISH", "redleader:job", &next]);
    let short = format!("another replica led for a short time (token {next})");
    wait_until(&short, BEFORE_COOLDOWN, || page(&standby).contains(&short));
}

#[test]
#[ignore = "needs redis"]
fn every_status_output_shows_the_remaining_cooldown() {
    let servers = Servers::start(3);
    let [replica] = start(&servers, "job");
    assert_eq!(replica.command(&["resign", "--for", "1000s"]).code, 0);
    let shows_cooldown = |text: &str| text.contains("is in cooldown for 9");
    for path in ["/readyz", "/healthz", "/leader"] {
        wait_until(path, BEFORE_COOLDOWN, || shows_cooldown(&replica.get(path).unwrap().body));
    }
    assert!(shows_cooldown(&page(&replica)));
    let urls = servers.urls().join(",");
    let waited = redleader(&["wait", "--lock", "job", "--redis", &urls, "--ttl", "3s", "--timeout", "1ms"], &[]);
    assert!(waited.stdout.contains("no replica takes it"), "{waited:?}");
    let status = replica.command(&["status", "--lock", "job", "--redis", &urls, "--ttl", "3s"]);
    assert!(shows_cooldown(&status.stdout) && status.stdout.contains("r0: standby"), "{status:?}");
}

#[test]
#[ignore = "needs redis"]
fn there_is_no_roll_call_with_more_than_100_subscribers() {
    let servers = Servers::start(1);
    let [leader] = start(&servers, "job");
    let mut subscribers: Vec<Client> =
        (0..101).map(|_| Client::tcp(&servers[0].address(), BEFORE_COOLDOWN).unwrap()).collect();
    for listener in &mut subscribers {
        listener.call(&["SUBSCRIBE", "redleader:job"]).unwrap();
    }
    assert_eq!(run_cli(&leader, "resign --to nosuch --timeout 0s").code, 0);
    let messages = [(); 2].map(|()| subscribers[0].read().unwrap().list()[2].text());
    assert!(!messages.iter().any(|message| message.starts_with("call ")), "unexpected roll call: {messages:?}");
}

#[test]
#[ignore = "needs redis"]
fn only_a_replica_that_held_the_lock_reports_a_handover() {
    let servers = Servers::start(1);
    let [leader, _successor] = start(&servers, "job");
    // The second command finds a standby.
    for has_handed_over in [true, false] {
        let output = run_cli(&leader, "resign --for 1m --timeout 5s -o json");
        let answer: Json = serde_json::from_str(&output.stdout).unwrap();
        assert_eq!(answer["handedOver"], has_handed_over, "{answer}");
        assert_eq!((output.code, answer["holder"].as_str()), (0, Some("r1")), "{answer}");
    }
}

#[test]
#[ignore = "needs redis"]
fn a_leader_that_wins_again_advises_naming_a_standby_only_if_there_is_one() {
    let servers = Servers::start(1);
    let [alone] = start(&servers, "alone");
    let text = run_cli(&alone, "resign").stdout;
    assert!(text.contains("the same replica again") && !text.contains("--to"), "{text}");

    let [leader, standby] = start(&servers, "pair");
    assert_eq!(standby.command(&["resign", "--for", "60s"]).code, 0);
    let text = run_cli(&leader, "resign").stdout;
    assert!(text.contains("the same replica again") && text.contains("--to"), "{text}");
}
