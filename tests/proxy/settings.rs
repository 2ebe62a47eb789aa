//! The proxy's flags and environment variables.

use std::net::TcpListener;
use std::process::Command;

use test_support::connection::{ask, request};
use test_support::{Output, Port, SOON, Servers, binary, run, wait_until};

use crate::apps::App;
use crate::pods::{LOCK, options};

/// Runs a replica that is expected to exit at once.
fn rejected(flags: &str) -> Output {
    let node = Port::claim();
    let mut command = Command::new(binary());
    command.args(["run", "--lock", LOCK, "--redis", &format!("redis://{}", node.address())]);
    command.args(["--listen", "off", "--control", "off"]).args(flags.split(' '));
    run("redleader", command, SOON)
}

#[test]
fn an_invalid_setting_is_rejected_with_its_flag_and_a_remedy() {
    let ports = [(); 3].map(|()| Port::claim());
    let [port, app, peer] = [0, 1, 2].map(|at| ports[at].number());
    let with_peer = |proxy: &str| format!("--peer-address 127.0.0.1:{peer} --proxy {proxy}");
    let proxy = format!("http:127.0.0.1:{port}={app}");
    for (flags, words) in [
        (format!("--proxy {proxy}"), ["--peer-address", "--proxy"]),
        (with_peer(&format!("{port}={app}")), ["--proxy", "http:"]),
        (with_peer(&format!("https:{port}={app}")), ["--proxy", "tcp"]),
        (with_peer(&format!("http:{port}")), ["--proxy", "="]),
        (with_peer(&format!("http:{port}=localhost:{app}")), ["--proxy", "IP"]),
        (with_peer(&format!("http:{port}=65536")), ["--proxy", "="]),
        (with_peer(&format!("http:{port}=0")), ["--proxy", "="]),
        // The proxy would send each request to itself.
        (with_peer(&format!("http:127.0.0.1:{port}={port}")), ["--proxy", "port"]),
        (with_peer(&format!("http:127.0.0.1:{port}={peer}")), ["--proxy", "port"]),
        (with_peer(&format!("{proxy},{proxy}")), ["--proxy", "port"]),
        (with_peer(&format!("{proxy},grpc:9090=9091")), ["--proxy: entry 2", "tcp for gRPC"]),
        (with_peer(&format!("http://localhost:{app}")), ["--proxy: entry 1", "is a URL"]),
        (with_peer("8080"), ["--proxy: entry 1", "http:9080=8080"]),
        (with_peer("off"), ["--proxy", "unset it"]),
        ("--proxy-drain-timeout 1s".to_owned(), ["--proxy-drain-timeout", "without --proxy"]),
        ("--proxy-startup-check /ready".to_owned(), ["--proxy-startup-check", "without --proxy"]),
        ("--routing-delay soon".to_owned(), ["--routing-delay", "s"]),
        (with_peer(&proxy) + " --proxy-drain-timeout 25h", ["--proxy-drain-timeout", "too large"]),
        (with_peer(&proxy) + " --proxy-startup-check ready", ["--proxy-startup-check", "/ready"]),
        (with_peer(&format!("{proxy} --proxy-startup-check http://localhost:{port}")), ["a proxy port", "app's own"]),
        (format!("--proxy {proxy} --peer-address localhost:{peer}"), ["--peer-address", "IP"]),
        // No other replica could connect to this address.
        (format!("--proxy {proxy} --peer-address 0.0.0.0:{peer}"), ["--peer-address", "IP"]),
        (with_peer(&proxy) + " --proxy-max-connections 0", ["--proxy-max-connections", "1"]),
        (with_peer(&proxy) + " --proxy-max-connections many", ["--proxy-max-connections", "number"]),
    ] {
        let output = rejected(&flags);
        assert!(output.code == 64 && words.iter().all(|word| output.stderr.contains(word)), "{flags}: {output:?}");
    }
    for (taken, flag) in [(&ports[0], "--proxy"), (&ports[2], "--peer-address")] {
        let _listener = TcpListener::bind(taken.address()).unwrap();
        let output = rejected(&with_peer(&proxy));
        let is_explained = output.stderr.contains(flag) && output.stderr.contains(&taken.address());
        assert!(output.code == 64 && is_explained, "{output:?}");
    }
}

/// The invalid log level ends the replica after it has printed its warnings.
#[test]
fn a_setting_that_is_probably_a_mistake_gets_a_warning() {
    for (flags, warning) in [
        ("--proxy tcp:9432=127.0.0.1:5432", Some("from a loopback address")),
        ("--proxy tcp:9432=5432", None),
        ("--proxy http:9080=8080 --app-ready http://localhost:8080/ready -- true", Some("use --proxy-startup-check")),
        ("--proxy http:9080=8080 --app-ready http://database:8080/ready -- true", None),
        ("--proxy http:9080=8080 --app-ready http://localhost:8080/ready", None),
    ] {
        let stderr = rejected(&format!("--log-level invalid --peer-address 192.0.2.7 {flags}")).stderr;
        let found = stderr.lines().find(|line| line.starts_with("warning"));
        assert_eq!(found.map(|line| warning.filter(|text| line.contains(text))), warning.map(Some), "{stderr}");
    }
}

#[test]
#[ignore = "needs go"]
fn environment_variables_set_several_ports_which_replicas_match_by_number() {
    let nodes = Servers::start(3);
    let (web, raw) = (App::http("web"), App::recording("raw"));
    let start = |identity: &str, is_reversed: bool| {
        let [http, tcp, peer] = [(); 3].map(|()| Port::claim());
        // The first entry listens on all addresses, and takes the app's address from the peer address.
        let mut entries = [
            format!("http:{}={}", http.number(), web.port.number()),
            format!("tcp:{}={}", tcp.address(), raw.address()),
        ];
        entries.rotate_left(usize::from(is_reversed));
        let replica = options(identity, &nodes)
            .env("REDLEADER_PROXY", &entries.join(","))
            .env("REDLEADER_PEER_ADDRESS", &format!("[127.0.0.1]:{}", peer.number()))
            .env("REDLEADER_PROXY_MAX_CONNECTIONS", "100")
            .start();
        replica.wait_for_message("proxy listening", 1, SOON);
        (replica, http, tcp, peer)
    };
    let leader = start("a", false);
    wait_until("a leads", SOON, || leader.0.leads());
    let prefix = format!("a:{}:", leader.3.address());
    assert!(nodes.values(LOCK).iter().flatten().any(|owner| owner.starts_with(&prefix)), "{:?}", nodes.values(LOCK));
    let standby = start("b", true);

    let get = request("GET /", "Redleader-Token: 1\r\n");
    for (replica, http, tcp, _) in [&leader, &standby] {
        assert_eq!(ask(&http.address(), &get).echo()["headers"]["X-Forwarded-For"][0], "127.0.0.1");
        assert_eq!(ask(&tcp.address(), &get).status(), 200);
        assert!(!replica.log().iter().any(|line| line.json.to_string().contains("REDLEADER_P")), "{:?}", replica.log());
    }
    assert_eq!(raw.received(), get.repeat(2), "a tcp port changes no byte");
}
