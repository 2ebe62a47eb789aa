//! A reported validity delays the release of the lock, and nothing else does (protocol rule 27).

use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value as Json;

use test_support::markdown::code_block;
use test_support::{
    Flavour, LONG, Network, Port, Replica, ReplicaOptions, Server, ServerOptions, Servers, TempDir, assert_safe,
    boot_ms, eventually, let_time_pass, run,
};

pub(super) const TIMERS: [&str; 4] = ["--ttl", "3s", "--node-timeout", "600ms"];
pub(super) const WAITING: &str = "waiting for the promised validity";

pub(super) fn options(nodes: &Servers, identity: &str) -> ReplicaOptions {
    ReplicaOptions::new(&format!("validity-{}", nodes[0].port()), identity, &nodes.urls()).args(TIMERS)
}

pub(super) fn with_standby(nodes: &Servers, leader: ReplicaOptions) -> (Replica, Replica) {
    let leader = leader.start();
    leader.wait_elected(1, LONG);
    let standby = options(nodes, "standby").start();
    standby.wait_for_holder(&leader, LONG);
    (leader, standby)
}

pub(super) fn report(replica: &Replica, path: &str) -> Json {
    serde_json::from_str(&replica.get(path).unwrap().body).unwrap()
}

#[track_caller]
pub(super) fn assert_elected_after(standby: &Replica, valid_until: u64) {
    let elected = standby.wait_elected(1, LONG).at();
    assert_safe!(elected >= valid_until, "elected at {elected}, while an app may work until {valid_until}");
}

#[test]
#[ignore = "needs redis"]
fn a_leader_keeps_the_lock_for_the_validity_that_it_has_reported() {
    let resign = |leader: &Replica| assert_eq!(leader.command(&["resign"]).code, 0);
    let resign_and_terminate = |leader: &Replica| {
        resign(leader);
        leader.term();
    };
    let ends: [&dyn Fn(&Replica); 3] = [&resign, &Replica::term, &resign_and_terminate];
    for end in ends {
        let nodes = Servers::start(1);
        let (leader, standby) = with_standby(&nodes, options(&nodes, "leader"));
        let valid_until = leader.valid_until();
        end(&leader);
        assert_elected_after(&standby, valid_until);
    }
}

#[test]
#[ignore = "needs redis"]
fn a_cooldown_begins_when_the_validity_has_ended() {
    let nodes = Servers::start(1);
    let leader = options(&nodes, "leader").start();
    leader.wait_elected(1, LONG);
    let valid_until = leader.valid_until();
    assert_eq!(leader.command(&["resign", "--for", "1s"]).code, 0);
    assert!(leader.wait_elected(2, LONG).at() >= valid_until + 1000);
}

#[test]
#[ignore = "needs redis"]
fn a_validity_in_a_stream_event_also_delays_the_release() {
    let nodes = Servers::start(1);
    let (leader, standby) = with_standby(&nodes, options(&nodes, "leader"));
    let agent = ureq::Agent::config_builder().proxy(None).build().new_agent();
    let stream = agent.get(format!("http://{}/leader/stream", leader.address())).call().unwrap();
    let mut lines = std::io::BufRead::lines(std::io::BufReader::new(stream.into_body().into_reader()));
    let event: Json = serde_json::from_str(lines.next().unwrap().unwrap().trim_start_matches("data:")).unwrap();
    leader.term();
    assert_elected_after(&standby, event["validUntilBootMs"].as_u64().unwrap());
}

#[test]
#[ignore = "needs redis"]
fn the_classic_answer_that_names_this_replica_delays_the_release() {
    // Without `for`, the promise is the whole validity, of which an extend interval may have passed.
    for (path, promised_ms, source) in [("/", 1000, "read / without ?for="), ("/?for=1s", 1000, "in its ?for=")] {
        let nodes = Servers::start(1);
        let (leader, standby) = with_standby(&nodes, options(&nodes, "leader"));
        assert_eq!(report(&standby, path)["name"], "leader");

        leader.wait_for_extend(LONG);
        let asked = boot_ms();
        assert_eq!(report(&leader, path)["name"], "leader");
        leader.term();
        assert_elected_after(&standby, asked + promised_ms);
        assert!(leader.wait_for_message(WAITING, 1, LONG).text("reason").contains(source));
    }
}

#[test]
#[ignore = "needs redis"]
fn the_classic_answer_does_not_name_a_standby_whose_identity_holds_the_lock() {
    let nodes = Servers::start(1);
    let leader = options(&nodes, "twin").start();
    leader.wait_elected(1, LONG);
    let standby = options(&nodes, "twin").start();
    eventually("the standby sees the key", LONG, || standby.leader_json()["token"].as_u64());
    assert_eq!(report(&standby, "/")["name"], "");
}

#[test]
#[ignore = "needs root"]
fn the_classic_answer_promises_nothing_to_a_remote_client_as_root() {
    let network = Network::start();
    let options = ServerOptions::new().args(["--bind", "127.0.0.1", &network.ours(), "--protected-mode", "no"]);
    let node = Server::start(Flavour::Redis70, options);
    let url = format!("redis://{}:{}", network.ours(), node.port());
    let leader = ReplicaOptions::new("remote", "leader", &[url]).args(TIMERS).network(&network).start();
    leader.wait_elected(1, LONG);

    assert_eq!(report(&leader, "/")["name"], "leader");
    leader.term();
    leader.wait_for_message("stepped down", 1, LONG);
    assert!(leader.logged(WAITING).is_empty());
}

#[test]
#[ignore = "needs redis"]
fn a_restarted_sidecar_honours_the_validity_that_the_dead_process_reported() {
    let (nodes, port) = (Servers::start(1), Arc::new(Port::claim()));
    let sidecar = options(&nodes, "leader").port(&port);
    let (first, standby) = with_standby(&nodes, sidecar.clone());
    let_time_pass("the crash loop window of ten TTLs passes", Duration::from_secs(31));
    let valid_until = first.valid_until();
    first.kill9();
    let restarted = sidecar.start();
    restarted.wait_elected(1, LONG);
    restarted.term();
    assert_elected_after(&standby, valid_until);
    let line = restarted.wait_for_message(WAITING, 1, LONG);
    assert!(line.text("reason").contains("previous process"), "{line:?}");
}

#[test]
#[ignore = "needs redis"]
fn the_parameter_for_limits_the_validity() {
    let nodes = Servers::start(1);
    let leader = options(&nodes, "leader").start();
    leader.wait_elected(1, LONG);
    assert_eq!(report(&leader, "/leader?_=1&for=500ms")["validForMs"], 500);
    assert!((1..=2700).contains(&report(&leader, "/leader?for=1h")["validForMs"].as_u64().unwrap()));
    for path in ["/leader?for=2", "/leader/stream?for=soon", "/?for=2"] {
        let response = leader.get(path).unwrap();
        assert!(response.status == 400 && response.body.contains("`for`"), "{path}: {response:?}");
    }
}

#[test]
#[ignore = "needs redis"]
fn observers_do_not_delay_a_handover() {
    let nodes = Servers::start(1);
    let (leader, _standby) = with_standby(&nodes, options(&nodes, "leader"));
    assert_eq!(report(&leader, "/leader?for=0s")["leading"], true);
    for path in ["/readyz", "/metrics", "/?for=0s"] {
        assert_eq!(leader.get(path).unwrap().status, 200);
    }
    let page = leader.connect().unwrap().request("GET", "/", "Accept: text/html\r\n").unwrap();
    assert_eq!(page.status, 200);
    // With a timeout, the command reads `/leader` on the control socket first.
    let _resign = leader.begin(&["resign", "--timeout", "30s"]);
    let began = leader.wait_for_message("stepping down", 1, LONG).at();
    let took = leader.wait_for_message("stepped down", 1, LONG).at().saturating_sub(began);
    assert!(took < 1000, "the step-down took {took} ms, as if it had waited for a validity");
    assert!(leader.logged(WAITING).is_empty());
}

#[test]
#[ignore = "needs redis"]
fn a_delayed_handover_names_the_validity_and_its_source() {
    let nodes = Servers::start(1);
    let directory = TempDir::new();
    let file = directory.path().join("leader.json").display().to_string();
    let start = |lock: &str| ReplicaOptions::new(lock, "leader", &nodes.urls()).args(["--ttl", "6s"]);
    // The longest promise counts, and not the last one.
    let rows = [
        (start("plain").start(), &["/leader", "/leader?for=1s"][..], "without ?for="),
        (start("limited").start(), &["/leader?for=3s"], "in its ?for="),
        (start("file").args(["--leadership-file", &file]).start(), &["/leader?for=1s"], "the leadership file"),
    ];
    for (leader, paths, source) in rows {
        leader.wait_elected(1, LONG);
        paths.iter().for_each(|path| assert_eq!(report(&leader, path)["leading"], true));
        leader.term();
        let line = leader.wait_for_message(WAITING, 1, LONG);
        assert!(line.text("reason").contains(source), "{line:?}");
        assert!((1..=5400).contains(&line.number("left_ms").unwrap()), "{line:?}");
        let (status, body) = leader.readyz();
        assert_eq!(status, 503);
        assert!(body.starts_with("stepping-down: shutdown; keeping the lock for ") && body.contains(source), "{body}");
    }
}

#[test]
#[ignore = "needs redis"]
fn a_validity_that_the_ttl_cannot_give_is_logged_once() {
    let nodes = Servers::start(1);
    let replica = ReplicaOptions::new("short", "a", &nodes.urls()).args(["--ttl", "2s"]).start();
    eventually("the replica listens", LONG, || replica.get("/leader").ok());
    for path in ["/leader?for=1s", "/leader?for=2s", "/leader?for=2s", "/leader?for=1h"] {
        assert_eq!(replica.get(path).unwrap().status, 200);
    }
    replica.term();
    replica.wait_for_message("stopping", 1, LONG);
    let lines = replica.logged("requested validity too long");
    let numbers = Vec::from_iter(lines.iter().map(|line| (line.number("for_ms"), line.number("limit_ms"))));
    assert_eq!(numbers, [(Some(2000), Some(1800))]);
}

#[test]
#[ignore = "needs redis"]
fn resign_names_the_promise_that_delays_it() {
    let nodes = Servers::start(1);
    let leader = ReplicaOptions::new("promised", "leader", &nodes.urls()).start();
    leader.wait_elected(1, LONG);
    leader.valid_until();
    let output = leader.command(&["resign", "--timeout=100ms"]);
    assert!(output.stdout.contains("a client read /leader or /leader/stream without ?for="), "{output:?}");
}

#[test]
#[ignore = "needs curl"]
fn the_readmes_request_tells_the_leader_from_a_standby_only_by_its_fields() {
    let block = code_block("README.md", "Check for leadership", "console");
    let (command, shown) = block.strip_prefix("$ ").unwrap().split_once('\n').unwrap();
    let ask = |replica: &Replica| {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("{} --fail", command.replace("127.0.0.1:9797", &replica.address()))]);
        run("curl", shell, LONG).stdout
    };

    let nodes = Servers::start(1);
    let start = |identity| ReplicaOptions::new(&format!("readme-{}", nodes[0].port()), identity, &nodes.urls()).start();
    let leader = start("leader");
    let token = format!(r#""token":{}"#, leader.wait_elected(1, LONG).number("token").unwrap());
    let standby = start("standby");

    let answer = ask(&leader);
    let fields = shown.trim().split('…').map(|field| if field.starts_with(r#""token""#) { &token } else { field });
    assert!(fields.into_iter().all(|field| answer.contains(field)), "{answer}");

    let answer =
        eventually("the standby shows the token", LONG, || Some(ask(&standby)).filter(|it| it.contains(&token)));
    assert!(answer.contains(r#""leading":false"#), "{answer}");
}
