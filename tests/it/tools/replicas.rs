//! `replicas` on real servers, with real replicas.

use std::collections::BTreeSet;
use std::process::Command;

use redleader::Elector;
use serde_json::{Value as Json, json};

use test_support::resp::Client;
use test_support::{
    Flavour, Output, Released, Replica, ReplicaOptions, SOON, Servers, binary, boot_ms, eventually, figure, run,
    wait_until,
};

const LOCK: &str = "my-job";

/// The ACL permissions that an election needs.
const ELECTION_ACL: &str = "ACL SETUSER redleader on >S3cr3t resetkeys ~my-job ~{my-job}:redleader resetchannels \
                            &redleader:my-job -@all +eval +evalsha +info +select +get +set +del +pexpire +pttl +time \
                            +type +hmget +hset +publish +subscribe +pubsub|numsub";

fn replicas(urls: &[String], args: &[&str]) -> Output {
    let mut command = Command::new(binary());
    command.args(["replicas", LOCK]).args(args).env("REDLEADER_REDIS", urls.join(","));
    run("replicas", command, SOON)
}

fn listing(urls: &[String]) -> Json {
    let output = replicas(urls, &["-o", "json"]);
    serde_json::from_str(&output.stdout).unwrap_or_else(|error| panic!("{error}: {output:?}"))
}

fn column(listing: &Json, field: &str) -> Json {
    listing["replicas"].as_array().unwrap().iter().map(|replica| replica[field].clone()).collect()
}

fn options(identity: &str, urls: &[String]) -> ReplicaOptions {
    ReplicaOptions::new(LOCK, identity, urls).args(["--ttl", "3s"])
}

fn leader(urls: &[String]) -> Replica {
    let leader = options("leader", urls).start();
    leader.wait_elected(1, SOON);
    leader
}

fn wait_for_subscribers(servers: &Servers, count: usize) {
    wait_until("every replica has subscribed", SOON * 3, || {
        servers.listening(LOCK).iter().all(|found| *found == count)
    });
}

#[test]
#[ignore = "needs redis"]
fn each_replica_is_listed_with_its_role_settings_and_reason_for_not_campaigning() {
    let servers = Servers::start(3);
    let urls = servers.urls();
    let began = boot_ms();
    let leader = leader(&urls);
    let standbys = [
        options("cooling", &urls).start(),
        options("draining", &urls).start(),
        options("unhealthy", &urls).args(["--app-ready", "file:/nonexistent", "--priority", "medium"]).start(),
        options("zoned", &urls).args(["--prefer-zone", "a,b,c,d", "--zone", "d"]).start(),
    ];
    standbys.iter().for_each(|standby| standby.wait_for_holder(&leader, SOON));
    assert_eq!(standbys[0].command(&["resign", "--for", "1h"]).code, 0);
    assert_eq!(standbys[1].command(&["drain"]).code, 0);
    wait_for_subscribers(&servers, 5);

    let found = listing(&urls);
    assert_eq!(column(&found, "identity"), json!(["leader", "cooling", "draining", "unhealthy", "zoned"]));
    assert_eq!(column(&found, "role"), json!(["leader", "standby", "standby", "standby", "standby"]));
    assert_eq!(column(&found, "priority"), json!(["high", "high", "high", "medium", "low-1"]));
    assert_eq!(column(&found, "zone"), json!([null, null, null, null, "d"]));
    assert_eq!(column(&found, "version"), json!(vec![env!("CARGO_PKG_VERSION"); 5]));
    let reasons = column(&found, "notCampaigning");
    assert!(reasons[1].as_str().unwrap().starts_with("this replica is in cooldown for 3"), "{reasons}");
    assert_eq!((&reasons[2], &reasons[3]), (&json!("this replica is draining"), &json!("the app is not healthy")));
    assert!(reasons[0].is_null() && reasons[4].is_null(), "{reasons}");
    // The leader has waited for the quarantine of the new Redis nodes, which lasts at least a TTL.
    let uptime = found["replicas"][0]["uptimeMs"].as_u64().unwrap();
    assert!((3000..=boot_ms() - began).contains(&uptime), "{uptime}");
    assert_eq!((&found["schema"], &found["lock"]), (&json!(1), &json!(LOCK)));
    assert_eq!((&found["unanswered"], &found["nodeErrors"]), (&json!(0), &json!([])));

    let text = replicas(&urls, &[]);
    let lines: Vec<&str> = text.stdout.lines().collect();
    assert_eq!(text.code, 0, "{text:?}");
    assert_eq!(lines[0], "IDENTITY    ROLE      PRIORITY   ZONE   VERSION   UPTIME   NOT CAMPAIGNING");
    assert!(lines[1].starts_with("leader      leader    high       -      0."), "{}", text.stdout);
    assert_eq!(lines[6..8], ["", "my-job: 5 replicas answered; 1 standby can take over"]);
    // On a slow host, the failing check is already reported as a fault.
    assert!(lines.get(8).is_none_or(|line| line.starts_with("unhealthy: --app-ready fails")), "{}", text.stdout);

    // After a plain `resign`, a replica goes last, but still campaigns.
    assert_eq!(leader.command(&["resign"]).code, 0);
    standbys[3].wait_elected(1, SOON);
    let text = replicas(&urls, &[]).stdout;
    assert!(text.ends_with("1 standby can take over\n") && text.contains("\nzoned       leader "), "{text}");
}

#[test]
#[ignore = "needs redis"]
fn a_hundred_replicas_answer_once_each_and_send_nothing_at_rest() {
    let servers = Servers::start(3);
    let urls = servers.urls();
    let names: BTreeSet<String> = (0..100).map(|number| format!("my-app-7d9f8c6b5d-{number:05}")).collect();
    let all: Vec<Replica> = names.iter().map(|name| ReplicaOptions::new(LOCK, name, &urls).start()).collect();
    wait_for_subscribers(&servers, 100);
    let leader = eventually("a replica leads", SOON * 3, || all.iter().find(|replica| replica.leads()));
    let monitors: Vec<_> = servers.iter().map(test_support::Server::monitor).collect();
    let published = || -> Vec<String> {
        let lines = monitors.iter().flat_map(test_support::Monitor::lines);
        lines.filter(|line| line.name == "PUBLISH").map(|line| line.args[1].clone()).collect()
    };
    leader.wait_for_extend(SOON);
    assert_eq!(published(), Vec::<String>::new(), "nothing is published at rest");

    let began = boot_ms();
    let found = listing(&urls);
    figure("listing 100 replicas", &format!("{} ms", boot_ms() - began));
    let mut listed: Vec<String> = serde_json::from_value(column(&found, "identity")).unwrap();
    listed.sort();
    assert_eq!((listed, &found["unanswered"]), (Vec::from_iter(names), &json!(0)));
    let answers = || published().iter().filter(|message| message.starts_with("here replicas ")).count();
    wait_until("the monitors show one answer for each replica", SOON, || answers() == 100);
    assert!(servers.iter().all(|server| server.cli(&["DBSIZE"]).int() <= Some(2)), "nothing is stored");
}

#[test]
#[ignore = "needs redis"]
fn no_replica_is_asked_if_more_than_150_processes_would_answer() {
    let servers = Servers::start(1);
    let mut subscribers: Vec<Client> = (0..151).map(|_| Client::tcp(&servers[0].address(), SOON).unwrap()).collect();
    for subscriber in &mut subscribers {
        subscriber.call(&["SUBSCRIBE", "redleader:my-job"]).unwrap();
    }
    let rejected = replicas(&servers.urls(), &[]);
    assert!(rejected.code == 1 && rejected.stdout.contains("151 processes use this lock"), "{rejected:?}");
    servers[0].cli(&["PUBLISH", "redleader:my-job", "end"]);
    let messages = [(); 2].map(|()| subscribers[0].read().unwrap().list()[2].text());
    assert_eq!(messages, ["here 0 ", "end"]);
}

#[test]
#[ignore = "needs redis"]
fn the_list_is_complete_while_any_redis_node_answers() {
    let mut servers = Servers::start(3);
    let urls = servers.urls();
    let _all = [leader(&urls), options("standby", &urls).start()];
    wait_for_subscribers(&servers, 2);
    let failed = |found: &Json| -> Vec<Json> {
        found["nodeErrors"].as_array().unwrap().iter().map(|error| error["error"].clone()).collect()
    };

    servers[0].kill();
    let found = listing(&urls);
    assert_eq!((column(&found, "role"), failed(&found)), (json!(["leader", "standby"]), vec![json!("connect")]));
    assert_eq!(replicas(&urls, &[]).code, 0);

    servers[1].stop();
    let found = eventually("both replicas report that the quorum is lost", SOON * 2, || {
        let is_lost = |reason: &Json| reason.as_str().is_some_and(|reason| reason.starts_with("1 of 3 Redis nodes"));
        Some(listing(&urls)).filter(|found| (0..2).all(|at| is_lost(&found["replicas"][at]["notCampaigning"])))
    });
    assert_eq!(failed(&found), ["connect", "timeout"]);

    servers[2].kill();
    let none = replicas(&urls, &[]);
    assert!(none.code == 1 && none.stdout.starts_with("my-job: the replicas are unknown"), "{none:?}");
    assert_eq!(listing(&urls)["replicas"], Json::Null, "unknown is not an empty list");
}

#[test]
#[ignore = "needs redis"]
fn a_frozen_replica_is_counted_and_no_replica_is_an_empty_list() {
    let servers = Servers::start(3);
    let urls = servers.urls();
    assert_eq!(listing(&urls)["replicas"], json!([]));
    let (_leader, frozen) = (leader(&urls), options("frozen", &urls).start());
    wait_for_subscribers(&servers, 2);
    frozen.stop();
    let text = replicas(&urls, &[]).stdout;
    assert!(text.contains("1 replica answered; 0 standbys can take over\n1 other replica did not answer"), "{text}");
}

#[test]
#[ignore = "needs release"]
fn a_standby_of_the_last_release_is_listed_and_does_not_take_the_messages_for_a_release() {
    let servers = Servers::start(3);
    let urls = servers.urls();
    let leader = leader(&urls);
    let binary = Released::newest().binary().expect("the release is not built: use make test-all");
    let old = options("old", &urls).binary(binary).start();
    old.wait_for_holder(&leader, SOON);
    wait_for_subscribers(&servers, 2);
    let found = listing(&urls);
    assert_eq!((column(&found, "identity"), &found["unanswered"]), (json!(["leader", "old"]), &json!(0)));
    assert_eq!(old.metric("acquire_attempts_total", &[]).to_string(), "0");
    assert_eq!(old.logged("holder changed").len(), 1);
    assert_eq!(leader.command(&["resign", "--to", "old", "--timeout", "10s"]).code, 0);
}

#[test]
#[ignore = "needs redis"]
fn the_electors_of_a_rust_program_are_listed_by_concurrent_commands() {
    let servers = Servers::start(3);
    let urls = servers.urls();
    let _electors = ["a", "b"].map(|name| Elector::builder(LOCK, &urls).identity(name).start().unwrap());
    wait_for_subscribers(&servers, 1);
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                let mut found: Vec<String> = serde_json::from_value(column(&listing(&urls), "identity")).unwrap();
                found.sort();
                assert_eq!(found, ["a", "b"]);
            });
        }
    });
}

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn the_acl_of_an_election_is_enough_and_a_missing_permission_is_named() {
    for flavour in Flavour::ALL {
        let servers = Servers::of(flavour, 1);
        let acl = |line: &str| assert_eq!(servers[0].cli(&line.split(' ').collect::<Vec<_>>()).text(), "OK");
        let as_user = |user: &str| vec![servers[0].url().replace("://", &format!("://{user}:S3cr3t@"))];
        acl(ELECTION_ACL);
        let leader = options("leader", &servers.urls()).args(["--redis-username", "redleader"]);
        let leader = leader.env("REDLEADER_REDIS_PASSWORD", "S3cr3t").start();
        leader.wait_elected(1, SOON);
        wait_for_subscribers(&servers, 1);
        assert_eq!(column(&listing(&as_user("redleader")), "role"), json!(["leader"]));
        assert_eq!(servers[0].cli(&["ACL", "LOG"]).list(), []);

        for (revoked, named) in [("-publish", "'publish'"), ("-subscribe", "'subscribe'"), ("resetchannels", "channel")]
        {
            acl(&format!("{} {revoked}", ELECTION_ACL.replacen("redleader", "operator", 1)));
            let denied = replicas(&as_user("operator"), &[]);
            let text = denied.stdout.replace("\n  ", " ");
            assert!(denied.code == 1 && text.contains(named), "{}: {denied:?}", flavour.as_str());
            assert!(text.contains("needs the ACL permissions +publish +subscribe &redleader:my-job"), "{text}");
        }
    }
}

#[test]
fn on_a_lease_the_kubectl_command_is_named() {
    let mut command = Command::new(binary());
    command.args(["replicas", "--lease", "shop/web"]);
    let output = run("replicas", command, SOON);
    assert_eq!((output.code, output.stdout.as_str()), (64, ""));
    assert!(output.stderr.contains("\n  kubectl get pods -n shop -l app.kubernetes.io/instance="), "{output:?}");
}
