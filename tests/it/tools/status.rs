//! `status` and `wait` on real servers, with a real leader.

use std::process::Command;
use std::time::Duration;

use serde_json::Value as Json;

use test_support::{
    BRIEF, Data, Flavour, Output, Process, Proxy, ReplicaOptions, Server, ServerOptions, Servers, TempDir, binary,
    eventually, redleader, run, wait_until,
};

const LOCK: &str = "job";
const TIMING: [&str; 4] = ["--ttl", "1s", "--node-timeout", "250ms"];

fn command<S: AsRef<str>>(name: &str, nodes: &[S], args: &[&str]) -> Command {
    let mut command = Command::new(binary());
    command.args([name, "--lock", LOCK]);
    if !args.contains(&"--ttl") {
        command.args(TIMING);
    }
    for node in nodes {
        command.args(["--redis", node.as_ref()]);
    }
    command.args(args);
    command
}

fn status<S: AsRef<str>>(nodes: &[S], args: &[&str]) -> Output {
    run("status", command("status", nodes, args), BRIEF)
}

fn json<S: AsRef<str>>(nodes: &[S], args: &[&str]) -> Json {
    let output = status(nodes, &[args, &["--output", "json"]].concat());
    serde_json::from_str(&output.stdout).unwrap_or_else(|error| panic!("{error}: {}", output.stdout))
}

#[test]
#[ignore = "needs redis"]
fn status_points_to_blanks_in_a_rejected_password() {
    let server = Server::start(Flavour::Redis70, ServerOptions::new().password("S3cr3t"));
    let directory = TempDir::new();
    let page_with = |password: &str| {
        let file = directory.write("password", password);
        let flags = ["--control", "off", "--redis-password-file", file.to_str().unwrap()];
        let page = status(&[format!("redis://{}", server.address())], &flags).stdout;
        assert!(!page.contains("S3cr3t"), "{page}");
        page.split_whitespace().collect::<Vec<_>>().join(" ")
    };

    let page = page_with("S3cr3t\n\n");
    assert!(page.contains("auth: ") && page.contains("(the password has more than one line"), "{page}");
    let page = page_with("wrong\n");
    assert!(page.contains("auth: ") && !page.contains("is that right?"), "{page}");
}

#[test]
fn each_namespace_gives_an_app_its_own_lock_unless_the_lock_is_named() {
    let status_with = |variables: &[(&str, &str)]| {
        let mut command = Command::new(binary());
        command.args(["status", "--redis", "redis://127.0.0.1:1", "--control", "off"]);
        command.env("REDLEADER_APP_NAME", "my-app").env_remove("POD_NAMESPACE").envs(variables.iter().copied());
        run("status", command, BRIEF)
    };

    for (variables, lock) in [
        (&[("POD_NAMESPACE", "shop")][..], "redleader:shop/my-app"),
        (&[("POD_NAMESPACE", "staging")], "redleader:staging/my-app"),
        (&[("POD_NAMESPACE", "staging"), ("REDLEADER_LOCK", "redleader:shop/my-app")], "redleader:shop/my-app"),
    ] {
        let page = status_with(variables).stdout;
        assert!(page.starts_with(&format!("lock    {lock}\n")), "{page}");
    }

    let without_namespace = status_with(&[]);
    assert_eq!(without_namespace.code, 64);
    assert!(without_namespace.stderr.contains("--app-name: needs POD_NAMESPACE"), "{}", without_namespace.stderr);
}

#[test]
#[ignore = "needs redis"]
fn status_shows_the_leader_and_the_state_of_each_node() {
    let mut servers = Servers::start(3);
    let urls = servers.urls();
    let replica = ReplicaOptions::new(LOCK, "pod-a", &urls).args(TIMING).start();
    let elected = replica.wait_elected(1, BRIEF);
    let token = elected.number("token").unwrap();
    let page = eventually("every node holds the key", BRIEF, || {
        Some(status(&urls, &["--control", "off"])).filter(|page| page.stdout.matches(" held ").count() == 3)
    });
    assert!(page.stdout.contains(&format!("leader  pod-a, token {token}, ")), "{}", page.stdout);
    assert!(page.stdout.contains("\nsince   20"), "{}", page.stdout);
    assert!(page.stdout.contains("quorum  3 of 3 Redis nodes answer, 2 required\n"), "{}", page.stdout);
    for address in servers.addresses() {
        assert!(page.stdout.contains(&format!("{address:38} held")), "{}", page.stdout);
    }
    let seen = json(&urls, &["--control", "off"]);
    assert_eq!((&seen["holder"], &seen["token"], &seen["replica"]), (&"pod-a".into(), &token.into(), &Json::Null));
    // Without a local replica the time comes from the token, which is the nodes' time of the attempt.
    let since = humantime::parse_rfc3339(seen["since"].as_str().unwrap()).unwrap();
    let since = since.duration_since(std::time::UNIX_EPOCH).unwrap();
    assert_eq!(since.as_millis(), u128::from(token / 1000));
    for node in seen["nodes"].as_array().unwrap() {
        assert_eq!((&node["vote"], &node["up"], &node["error"]), (&"held".into(), &true.into(), &Json::Null));
        assert!((1..=1000).contains(&node["leaseMs"].as_u64().unwrap()), "{node}");
        assert!(node["latencyMs"].as_f64().unwrap() > 0.0, "{node}");
    }
    // The local replica knows the time more precisely.
    let local = json(&urls, &["--control", &replica.control()]);
    assert_eq!(local["replica"]["identity"], "pod-a");
    assert_eq!(local["since"], local["replica"]["since"]);
    let page = status(&urls, &["--control", &replica.control()]);
    assert!(page.stdout.contains("\nlocal   pod-a: "), "{}", page.stdout);
    servers[1].kill();
    let page = status(&urls, &["--control", "off"]);
    assert_eq!(page.code, 1, "{}", page.stdout);
    assert!(
        page.stdout.contains("leader  pod-a") && page.stdout.contains("2 of 3 Redis nodes answer"),
        "{}",
        page.stdout
    );
    assert!(page.stdout.contains("  connect: refused"), "{}", page.stdout);
    servers[1].start_again(Data::Lost);
    let page = eventually("the node is back", BRIEF, || {
        let page = status(&urls, &["--control", "off", "--quarantine", "1h"]);
        page.stdout.contains("quarantined").then_some(page)
    });
    assert!(page.stdout.contains("it may have forgotten a grant"), "{}", page.stdout);
    assert_eq!(page.code, 1);
}

#[test]
#[ignore = "needs redis"]
fn watch_prints_one_json_object_per_line() {
    let servers = Servers::start(1);
    let urls = servers.urls();
    let watch =
        Process::start("status", command("status", &urls, &["--control", "off", "--watch", "--output", "json"]));
    let free = eventually("status prints two lines", BRIEF, || watch.stdout().get(1).cloned());
    assert_eq!(serde_json::from_str::<Json>(&free.text).unwrap()["holder"], Json::Null);
    let replica = ReplicaOptions::new(LOCK, "pod-a", &urls).args(TIMING).start();
    replica.wait_elected(1, BRIEF);
    eventually("the leader is shown", BRIEF, || {
        let lines = watch.stdout();
        let last: Json = serde_json::from_str(&lines.last()?.text).ok()?;
        (last["holder"] == "pod-a").then_some(())
    });
    let text = Process::start("status", command("status", &urls, &["--control", "off", "--watch"]));
    wait_until("the text is shown twice", BRIEF, || {
        text.stdout().iter().filter(|line| line.text.starts_with("leader  pod-a")).count() == 2
    });
}

#[test]
#[ignore = "needs redis"]
fn another_client_is_shown_as_holder_without_its_value() {
    let servers = Servers::start(3);
    for server in servers.iter() {
        server.cli(&["SET", LOCK, "c29tZSByYW5kb20gdmFsdWU=", "PX", "60000"]);
        server.cli(&["HSET", "{job}:redleader", "run", "x", "born", "1", "v", "1"]);
    }
    // New nodes are in quarantine and have no vote. The quarantine starts when a replica first contacts them.
    let replica = ReplicaOptions::new(LOCK, "pod-b", &servers.urls()).args(["--ttl", "500ms"]).start();
    let seen = eventually("the holder is shown", BRIEF, || {
        let seen = json(&servers.urls(), &["--control", "off", "--ttl", "500ms"]);
        (seen["holderKind"] == "foreign").then_some(seen)
    });
    assert_eq!((&seen["holder"], &seen["since"]), (&Json::Null, &Json::Null));
    let page = status(&servers.urls(), &["--control", "off"]);
    assert!(!page.stdout.contains("c29t"), "{}", page.stdout);
    drop(replica);
}

#[test]
#[ignore = "needs redis"]
fn wait_ends_with_a_leader_a_quorum_or_the_timeout() {
    let mut servers = Servers::start(3);
    let urls = servers.urls();
    let wait = |args: &[&str]| run("wait", command("wait", &urls, args), BRIEF);
    let result = wait(&["--for", "quorum", "--output", "json"]);
    assert_eq!(result.code, 0, "{}", result.stdout);
    assert_eq!(serde_json::from_str::<Json>(&result.stdout).unwrap()["met"], true);
    let result = wait(&["--timeout", "300ms"]);
    assert_eq!(result.code, 1);
    assert!(result.stdout.starts_with("no leader within 300ms: "), "{}", result.stdout);
    let waiting = Process::start("wait", command("wait", &urls, &["--timeout", "20s"]));
    let replica = ReplicaOptions::new(LOCK, "pod-a", &urls).args(TIMING).start();
    replica.wait_elected(1, BRIEF);
    assert_eq!(waiting.wait_exit(BRIEF), 0);
    assert!(waiting.stdout()[0].text.starts_with("leader: pod-a, token "), "{:?}", waiting.stdout());
    servers[0].kill();
    servers[1].kill();
    let result = wait(&["--for", "quorum", "--timeout", "300ms", "--output", "json"]);
    assert_eq!(result.code, 1);
    let seen: Json = serde_json::from_str(&result.stdout).unwrap();
    let reason = seen["reason"].as_str().unwrap();
    assert!(reason.starts_with("1 of 3 Redis nodes answer, 2 required; ") && reason.contains(": connect ("), "{seen}");
    let expected = serde_json::json!({"schema": 1, "lock": "job", "for": "quorum", "met": false, "holder": null,
        "holderKind": null, "token": null, "quorum": {"required": 2, "reachable": 1}, "reason": reason});
    assert_eq!(seen, expected);
}

/// The test writes the state itself, because a real leader refills the third node too quickly for a slow test.
#[test]
#[ignore = "needs redis"]
fn a_free_node_is_healthy_only_while_the_leader_is_new() {
    let servers = Servers::start(3);
    let urls = servers.urls();
    let replica = ReplicaOptions::new(LOCK, "pod-a", &urls).args(TIMING).start();
    let owner = eventually("every node votes", BRIEF, || {
        let all = status(&urls, &["--control", "off"]).stdout.matches(" held ").count() == 3;
        servers.values(LOCK)[0].clone().filter(|_| all)
    });
    replica.kill9();
    servers[2].cli(&["HSET", "{job}:redleader", "until", "0"]);
    servers[2].cli(&["DEL", LOCK]);
    for (ttl, code, note) in [("60000", 0, "the leader is new"), ("1", 1, "the leader lacks this vote")] {
        for server in servers.iter().take(2) {
            server.cli(&["SET", LOCK, &owner, "PX", "60000"]);
            server.cli(&["HSET", "{job}:redleader", "ttl", ttl, "owner", &owner, "born", "1"]);
        }
        wait_until(note, BRIEF, || {
            let page = status(&urls, &["--control", "off"]);
            page.code == code && page.stdout.contains(note)
        });
    }
}

#[test]
#[ignore = "needs redis"]
fn latencies_in_json_are_rounded() {
    let servers = Servers::start(3);
    // Without rounding, about one number in four has too many digits.
    for _ in 0..8 {
        let result = status(&servers.urls(), &["--control", "off", "--output", "json"]).stdout;
        for rest in result.split("\"latencyMs\":").skip(1) {
            assert!(rest.find(',').unwrap() <= 8, "{result}");
        }
    }
}

#[test]
#[ignore = "needs redis"]
fn the_lock_can_be_positional_and_output_has_a_short_flag() {
    let servers = Servers::start(1);
    for (name, flag) in [("status", "--control=off"), ("wait", "--timeout=0s"), ("doctor", "--for=0s")] {
        let mut command = Command::new(binary());
        command.args([name, "my-job", "-o", "json", flag, "--redis", &servers[0].url()]).env("REDLEADER_LOCK", "other");
        let result = run(name, command, BRIEF);
        assert!(result.stdout.contains(r#""lock":"my-job""#), "{result:?}");
        let rejected = redleader(&[name, "redis://:S3cr3t@127.0.0.1:1", flag], &[]);
        assert!(rejected.code == 64 && !format!("{rejected:?}").contains("S3cr3t"), "{rejected:?}");
    }
}

#[test]
#[ignore = "needs redis"]
fn status_reports_a_timeout_only_if_one_round_trip_exceeds_the_node_timeout() {
    let servers = Servers::start(1);
    let link = Proxy::start(&servers[0].address());
    link.delay(Duration::from_millis(260));
    let error_with = |node_timeout| {
        let args = ["--control", "off", "--ttl", "20s", "--node-timeout", node_timeout];
        json(&[link.url()], &args)["nodes"][0]["error"].clone()
    };

    // A new server has not cached the script, so the request takes two round trips.
    assert_eq!(error_with("1s"), Json::Null);

    assert_eq!(error_with("500ms"), "timeout");
}
