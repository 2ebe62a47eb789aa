//! Connecting to a node, and the error kind of each failure.

use std::time::Duration;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use redleader::internals::backend::{NodeSettings, Password, TlsFiles};
use redleader::internals::backend::{NodeUrl, Secret};
use redleader_core::reply::{Kind, NodeEvent, Outcome, RunId, Verdict};

use crate::lock_client::{LockClient, acquire, lock_check, settings};
use test_support::{
    AT_ONCE, Answer, Call, Certificates, Data, Fake, Flavour, Proxy, ReplicaOptions, Server, ServerOptions, TempDir,
    resp, stays_true, wait_until,
};

const RUN: &str = "0123456789abcdef0123456789abcdef01234567";

/// Returns the result of the first connection attempt.
fn first_event(settings: NodeSettings) -> NodeEvent {
    LockClient::start("job", vec![settings]).event()
}

#[track_caller]
fn assert_down(settings: NodeSettings, expected: Kind) {
    let event = first_event(settings);
    assert!(matches!(event, NodeEvent::Down { node: 0, kind } if kind.general() == expected), "{event:?}");
}

#[track_caller]
fn assert_up(settings: NodeSettings) {
    let event = first_event(settings);
    assert!(matches!(event, NodeEvent::Up { .. }), "{event:?}");
}

fn with_password(url: &str, username: Option<&str>, password: Password) -> NodeSettings {
    NodeSettings { username: username.map(str::to_owned), password, ..settings(url) }
}

/// Starts a fake server that is healthy, except for the replies of `script`.
fn fake(script: impl Fn(&Call) -> Option<Answer> + Send + Sync + 'static) -> Fake {
    Fake::start(move |call| {
        script(call).unwrap_or_else(|| match call.name.as_str() {
            "INFO" => Answer::info("7.0.15", RUN, "master"),
            "EVAL" if call.args.len() == 5 => Answer::bulk(RUN),
            _ => Answer::ok(),
        })
    })
}

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn the_up_event_carries_the_fields_of_info() {
    for flavour in Flavour::ALL {
        let server = Server::start(flavour, ServerOptions::new());
        let field = |section: &str, name: &str| {
            let text = server.cli(&["INFO", section]).text();
            text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).unwrap().to_owned()
        };
        let hex = |text: &str| u64::from_str_radix(text, 16).unwrap();
        let expected = |evicts| NodeEvent::Up {
            node: 0,
            run: RunId(hex(&field("server", "run_id")[..12])),
            replid: hex(&field("replication", "master_replid")[..16]),
            evicts,
        };
        assert_eq!(first_event(settings(&server.url())), expected(false));
        server.cli(&["CONFIG", "SET", "maxmemory-policy", "allkeys-lru"]);
        assert_eq!(first_event(settings(&server.url())), expected(false), "no limit, no eviction");
        server.cli(&["CONFIG", "SET", "maxmemory", "100mb"]);
        assert_eq!(first_event(settings(&server.url())), expected(true));
    }
}

#[test]
#[ignore = "needs redis"]
fn database_numbers_unix_sockets_and_ipv6_addresses_work() {
    let server = Server::start(Flavour::Redis70, ServerOptions::new().ipv6());
    let socket = server.socket();
    for (url, db) in [
        (format!("{}/3", server.url()), "3"),
        (format!("unix://{}?db=4", socket.display()), "4"),
        (format!("redis://[::1]:{}/5", server.port()), "5"),
        (format!("redis://localhost:{}/6", server.port()), "6"),
    ] {
        let mut lock_client = LockClient::connected("job", settings(&url));
        wait_until("the quarantine ends", AT_ONCE, || !lock_client.answer(lock_check()).quarantined);
        assert_eq!(lock_client.verdict(acquire("a:1", 7)), Verdict::Granted, "{url}");
        let mut client = server.client().unwrap();
        client.call(&["SELECT", db]).unwrap();
        assert_eq!(client.call(&["GET", "job"]).unwrap().text(), "a:1", "{url}");
    }
    assert_down(settings(&format!("{}/999", server.url())), Kind::Database);
}

#[test]
#[ignore = "needs redis"]
fn every_password_authenticates_encoded_and_from_a_file_and_raw() {
    let long = "x".repeat(200);
    for password in
        ["xxx#", "p@ss/w:rd", "abc%de", "abcde%", "%2F", "RanDoMStRIng=", "a+b c", "p\u{e4}$$", "in\"ner\n", &long]
    {
        let server = Server::start(Flavour::Redis70, ServerOptions::new());
        server.cli(&["CONFIG", "SET", "requirepass", password]);
        // One trailing line ending is dropped, as it is in a file.
        let typed = if password.ends_with('\n') { format!("{password}\n") } else { password.to_owned() };
        let encoded = utf8_percent_encode(&typed, NON_ALPHANUMERIC).to_string();
        assert_up(settings(&server.url().replace("redis://", &format!("redis://:{encoded}@"))));
        assert_up(settings(&server.url().replace("redis://", &format!("redis://default:{encoded}@"))));
        assert_up(with_password(&server.url(), None, Password::Value(Secret::new(password))));
        assert_up(with_password(&server.url(), Some("default"), Password::Value(Secret::new(password))));
        let directory = TempDir::new();
        let file = directory.write("password", &format!("{password}\n"));
        assert_up(with_password(&server.url(), None, Password::File(file)));
        assert_down(settings(&server.url()), Kind::Auth);
        let wrong = Password::Value(Secret::new(format!("{password}x")));
        assert_down(with_password(&server.url(), None, wrong), Kind::Auth);
    }
}

#[test]
#[ignore = "needs redis"]
fn a_needless_password_and_a_missing_password_file_are_auth_errors() {
    let server = Server::start(Flavour::Redis70, ServerOptions::new());
    assert_down(with_password(&server.url(), None, Password::Value(Secret::new("p"))), Kind::Auth);
    assert_down(with_password(&server.url(), Some("nobody"), Password::None), Kind::Auth);
    assert_down(with_password(&server.url(), None, Password::File("/nowhere".into())), Kind::Auth);
}

#[test]
#[ignore = "needs redis"]
fn a_rotated_password_is_read_at_the_next_connect() {
    let server = Server::start(Flavour::Redis70, ServerOptions::new().password("old"));
    let directory = TempDir::new();
    let file = directory.write("password", "old\n");
    let mut lock_client = LockClient::connected("job", with_password(&server.url(), None, Password::File(file)));
    directory.write("password", "new");
    let mut client = server.client().unwrap();
    client.call(&["CONFIG", "SET", "requirepass", "new"]).unwrap();
    client.call(&["CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes"]).unwrap();
    assert!(
        matches!(lock_client.event(), NodeEvent::Up { .. }),
        "reconnecting an idle connection must not report the node as down"
    );
}

#[test]
#[ignore = "needs openssl"]
fn tls_works_with_a_private_ca_and_a_client_certificate() {
    let certificates = Certificates::generate();
    let server = Server::start(
        Flavour::Redis70,
        ServerOptions::new().tls(&certificates).ipv6().args(["--tls-auth-clients", "yes"]),
    );
    let ca = TlsFiles { ca: Some(certificates.ca()), cert: None, key: None };
    let both = TlsFiles { cert: Some(certificates.client_cert()), key: Some(certificates.client_key()), ..ca.clone() };
    let with = |url: &str, tls: &TlsFiles| NodeSettings { tls: tls.clone(), ..settings(url) };
    for host in ["localhost", "127.0.0.1", "[::1]"] {
        let mut lock_client = LockClient::connected("job", with(&format!("rediss://{host}:{}", server.port()), &both));
        assert!(matches!(lock_client.ask(lock_check()), Outcome::Answer(_)));
    }
    let url = server.url();
    for (tls, case) in [
        (TlsFiles::default(), "the system does not know the CA"),
        (TlsFiles { cert: Some(certificates.client_cert()), ..ca.clone() }, "a certificate without its key"),
        (TlsFiles { ca: Some("/nowhere".into()), cert: None, key: None }, "no such file"),
        (TlsFiles { ca: Some(certificates.server_key()), cert: None, key: None }, "no certificate"),
    ] {
        println!("{case}");
        assert_down(with(&url, &tls), Kind::Tls);
    }
    // With TLS 1.3, a missing client certificate is reported only after the handshake.
    assert_down(with(&url, &ca), Kind::Tls);
    // Use the wrong scheme in both directions. A TLS server may send an alert or close the connection at once.
    let event = first_event(settings(&url.replace("rediss://", "redis://")));
    assert!(matches!(event, NodeEvent::Down { kind: Kind::Tls | Kind::Connect, .. }), "{event:?}");
    let alert = fake(|call| (call.name == "INFO").then(|| Answer::BytesThenClose(b"\x15\x03\x01\0\x02\x02F".to_vec())));
    assert_down(settings(&alert.url()), Kind::Tls);
    let plain = Server::start(Flavour::Redis70, ServerOptions::new());
    assert_down(with(&plain.url().replace("redis://", "rediss://"), &ca), Kind::Tls);
}

#[test]
fn unknown_names_and_closed_addresses_are_dns_and_connect_errors() {
    assert_down(settings("redis://no-such-host.invalid:6379"), Kind::Dns);
    assert_down(settings("redis://127.0.0.1:1"), Kind::Connect);
    assert_down(settings("unix:///nowhere/s"), Kind::Connect);
}

#[test]
#[ignore = "needs redis"]
fn a_server_that_cannot_vote_is_reported_on_connect() {
    let replica = Server::start(Flavour::Redis70, ServerOptions::new().args(["--replicaof", "127.0.0.1", "1"]));
    assert_down(settings(&replica.url()), Kind::Readonly);
    let no_eval = Server::start(Flavour::Redis70, ServerOptions::new().args(["--rename-command", "EVAL", ""]));
    assert_down(settings(&no_eval.url()), Kind::Unsupported);
    let no_info = Server::start(Flavour::Redis70, ServerOptions::new().args(["--rename-command", "INFO", ""]));
    assert_down(settings(&no_info.url()), Kind::NoRunId);
    let cluster = Server::start(Flavour::Redis70, ServerOptions::new().args(["--cluster-enabled", "yes"]));
    assert_down(settings(&cluster.url()), Kind::Clusterdown);
    // One shard that serves all slots is an independent server.
    cluster.cli(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]);
    wait_until("the cluster serves", AT_ONCE, || cluster.cli(&["CLUSTER", "INFO"]).text().contains("cluster_state:ok"));
    assert_up(settings(&cluster.url()));
    let other = Server::start(Flavour::Redis70, ServerOptions::new().args(["--cluster-enabled", "yes"]));
    cluster.cli(&["CLUSTER", "DELSLOTSRANGE", "8192", "16383"]);
    other.cli(&["CLUSTER", "ADDSLOTSRANGE", "8192", "16383"]);
    cluster.cli(&["CLUSTER", "MEET", "127.0.0.1", &other.port().to_string()]);
    wait_until("the cluster has two shards", Duration::from_secs(10), || {
        cluster.cli(&["CLUSTER", "INFO"]).text().contains("cluster_size:2")
    });
    assert_down(settings(&cluster.url()), Kind::Moved);
}

#[test]
#[ignore = "needs redis"]
fn a_missing_acl_permission_is_reported_on_connect() {
    let server = Server::start(Flavour::Redis70, ServerOptions::new());
    for missing in ["-eval", "-info", "~other"] {
        server.cli(&["ACL", "SETUSER", "u", "reset", "on", ">p", "+@all"]);
        let keys = if missing == "~other" { "~other" } else { "~*" };
        server.cli(&["ACL", "SETUSER", "u", keys, "+@all"]);
        if missing.starts_with('-') {
            server.cli(&["ACL", "SETUSER", "u", missing]);
        }
        assert_down(with_password(&server.url(), Some("u"), Password::Value(Secret::new("p"))), Kind::Noperm);
    }
}

#[test]
#[ignore = "needs redis"]
fn a_full_server_is_not_reported_as_a_wrong_password() {
    let server = Server::start(Flavour::Redis70, ServerOptions::new().password("p"));
    let mut held = server.client().unwrap();
    held.call(&["CONFIG", "SET", "maxclients", "1"]).unwrap();
    for _ in 0..20 {
        assert_down(with_password(&server.url(), None, Password::Value(Secret::new("p"))), Kind::Maxclients);
    }
}

#[test]
#[ignore = "needs redis"]
fn a_server_has_no_vote_until_it_has_loaded() {
    let mut server = Server::start(Flavour::Redis70, ServerOptions::new());
    server.cli(&["DEBUG", "POPULATE", "2000"]);
    server.cli(&["SAVE"]);
    let options =
        ServerOptions::new().args(["--key-load-delay", "1000", "--loading-process-events-interval-bytes", "1024"]);
    let mut slow = Server::start(Flavour::Redis70, options);
    std::fs::copy(server.directory().join("dump.rdb"), slow.directory().join("dump.rdb")).unwrap();
    slow.restart(Data::Kept);
    let mut lock_client = LockClient::start("job", vec![settings(&slow.url())]);
    assert_eq!(lock_client.down(), Kind::Loading);
    assert_eq!(lock_client.failure(lock_check()), Kind::Loading);
    wait_until("the server has loaded its data", Duration::from_secs(15), || {
        matches!(lock_client.ask(lock_check()), Outcome::Answer(_))
    });
    server.kill();
}

#[test]
#[ignore = "needs redis"]
fn only_commands_that_proxies_support_are_sent() {
    let server = Server::start(Flavour::Redis70, ServerOptions::new());
    let proxy = Proxy::start(&server.address());
    let mut lock_client = LockClient::connected("job", settings(&proxy.url()));
    lock_client.ask(lock_check());
    lock_client.ask(acquire("a:1", 7));
    wait_until("the client subscribes", AT_ONCE, || proxy.count("SUBSCRIBE") == 1);
    let mut names: Vec<String> = proxy.seen().into_iter().map(|seen| seen.name).collect();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names, ["EVAL", "EVALSHA", "INFO", "SUBSCRIBE"]);
    assert_eq!(proxy.open().len(), 2, "one connection for requests, one for the subscription");
}

#[test]
#[ignore = "needs redis"]
fn the_subscription_is_restored_after_a_disconnect_and_not_retried_if_denied() {
    let server = Server::start(Flavour::Redis70, ServerOptions::new());
    let is_subscribed = || server.cli(&["PUBSUB", "NUMSUB", "redleader:job"]).list()[1].int() == Some(1);
    let mut lock_client = LockClient::connected("job", settings(&server.url()));
    wait_until("the client subscribes", AT_ONCE, is_subscribed);
    server.cli(&["CLIENT", "KILL", "TYPE", "pubsub"]);
    wait_until("the client resubscribes", AT_ONCE, is_subscribed);
    assert!(matches!(lock_client.ask(lock_check()), Outcome::Answer(_)), "the node was never down");
    server.cli(&["CLIENT", "KILL", "TYPE", "normal"]);
    assert!(matches!(lock_client.event(), NodeEvent::Up { .. }));
    assert!(is_subscribed(), "the subscription has its own connection");
    server.cli(&["PUBLISH", "redleader:job", "x"]);
    wait_until("the client wakes up", AT_ONCE, || lock_client.wakes() == 1);
    // A flood of messages closes the subscription instead of using memory. The client resubscribes after the usual
    // delay.
    let flood = "for _ = 1, 1000 do redis.call('PUBLISH', 'redleader:job', string.rep('x', 1000)) end";
    server.cli(&["EVAL", flood, "0"]);
    wait_until("the client resubscribes", AT_ONCE, is_subscribed);
    server.cli(&["ACL", "SETUSER", "u", "on", ">p", "~*", "resetchannels", "+@all"]);
    let url = server.url().replace("redis://", "redis://u:p@");
    let mut denied = LockClient::connected("other", settings(&url));
    stays_true("SUBSCRIBE is not retried", Duration::from_millis(1200), || {
        server.cli(&["ACL", "LOG"]).list().len() <= 1
    });
    let count = server.cli(&["ACL", "LOG"]).list()[0].list()[1].text();
    assert_eq!(count, "1");
    assert!(matches!(denied.ask(lock_check()), Outcome::Answer(_)));
}

#[test]
fn fake_servers_that_are_too_old_load_balanced_or_without_a_run_id_are_rejected() {
    let old = fake(|call| (call.name == "INFO").then(|| Answer::info("4.0.14", RUN, "master")));
    assert_down(settings(&old.url()), Kind::Unsupported);
    let load_balanced = fake(|call| {
        (call.name == "INFO" && call.args.len() == 2).then(|| Answer::info("7.0.15", &RUN.replace('0', "f"), "master"))
    });
    assert_down(settings(&load_balanced.url()), Kind::NoRunId);
    let differs_in_script = fake(|call| (call.name == "EVAL").then(|| Answer::bulk(&RUN.replace('0', "f"))));
    assert_down(settings(&differs_in_script.url()), Kind::NoRunId);
    let no_run_id = fake(|call| (call.name == "INFO").then(|| Answer::bulk("redis_version:7.0.15\r\nrole:master\r\n")));
    assert_down(settings(&no_run_id.url()), Kind::NoRunId);
    let healthy = fake(|_| None);
    assert_up(settings(&healthy.url()));
}

#[test]
fn a_fake_proxy_that_denies_info_in_scripts_gets_the_run_id_with_each_script() {
    let fake = fake(|call| (call.name == "EVAL" && call.args.len() == 5).then(|| Answer::bulk("")));
    let mut lock_client = LockClient::connected("job", settings(&fake.url()));
    lock_client.ask(lock_check());
    let call = fake.calls().into_iter().find(|call| call.name == "EVALSHA").unwrap();
    // The server was never a replica.
    assert_eq!((call.word(5), call.word(6)), ("200".to_owned(), RUN.to_owned()));
}

#[test]
fn an_invalid_script_reply_of_a_fake_is_no_vote_and_breaks_nothing() {
    let deep = b"*1\r\n".repeat(10_000);
    let huge = [b"$1000000\r\n".to_vec(), vec![b'x'; 1_000_000], b"\r\n".to_vec()].concat();
    let answers: Vec<(Vec<u8>, &[Kind])> = vec![
        (b"$-1\r\n".to_vec(), &[Kind::Protocol]),
        (b"*-1\r\n".to_vec(), &[Kind::Protocol]),
        (b":0\r\n".to_vec(), &[Kind::Protocol]),
        (b"+OK\r\n".to_vec(), &[Kind::Protocol]),
        (b"*0\r\n".to_vec(), &[Kind::Protocol]),
        (b"*10\r\n:1\r\n:2\r\n:3\r\n:4\r\n:5\r\n:6\r\n:7\r\n:8\r\n:9\r\n:1\r\n".to_vec(), &[Kind::Protocol]),
        (b"HTTP/1.1 400 Bad Request\r\n\r\n".to_vec(), &[Kind::Protocol]),
        (b"\x15\x03\x01\x00\x02\x02\x46".to_vec(), &[Kind::Protocol, Kind::Timeout]),
        (b"-LOADING Redis is loading\r\n".to_vec(), &[Kind::Loading]),
        (b"-ERR what\r\n".to_vec(), &[Kind::Unknown]),
        (b"-\r\n".to_vec(), &[Kind::Unknown]),
        (b":99999999999999999999999\r\n".to_vec(), &[Kind::Protocol]),
        (b"$99999999999999999999999\r\n".to_vec(), &[Kind::Protocol]),
        (b"$-5\r\n".to_vec(), &[Kind::Protocol]),
        (b"*-5\r\n".to_vec(), &[Kind::Protocol]),
        (b"*2000000000\r\n".to_vec(), &[Kind::Timeout]),
        (b"*9223372036854775807\r\n:1\r\n".to_vec(), &[Kind::Timeout, Kind::Protocol]),
        (b"%9223372036854775807\r\n".to_vec(), &[Kind::Timeout, Kind::Protocol]),
        (b"|-1\r\n:1\r\n".to_vec(), &[Kind::Timeout, Kind::Protocol]),
        (b"~9000000000\r\n".to_vec(), &[Kind::Timeout, Kind::Protocol]),
        (b"=-1\r\n".to_vec(), &[Kind::Timeout, Kind::Protocol]),
        (b"!-1\r\n".to_vec(), &[Kind::Timeout, Kind::Protocol]),
        (b">0\r\n".to_vec(), &[Kind::Timeout, Kind::Protocol]),
        (b"$5\r\nab".to_vec(), &[Kind::Timeout]),
        (deep, &[Kind::Protocol, Kind::Timeout]),
        (huge, &[Kind::Protocol]),
    ];
    for (bytes, kinds) in answers {
        let head = String::from_utf8_lossy(&bytes[..bytes.len().min(30)]).into_owned();
        let fake = fake(move |call| (call.name == "EVALSHA").then(|| Answer::Bytes(bytes.clone())));
        let mut lock_client = LockClient::connected("job", settings(&fake.url()));
        let kind = lock_client.failure(acquire("a:1", 7));
        assert!(kinds.contains(&kind), "{head:?}: {kind:?}");
        // The next request is sent too, so the client is not stuck.
        let again = lock_client.failure(acquire("a:1", 7));
        assert!(kinds.contains(&again), "{head:?}, second request: {again:?}");
    }
    let half = fake(|call| (call.name == "EVALSHA").then(|| Answer::BytesThenClose(b"*10\r\n$7\r\ngra".to_vec())));
    let kind = LockClient::connected("job", settings(&half.url())).failure(acquire("a:1", 7));
    assert!(matches!(kind, Kind::Connect | Kind::Protocol), "{kind:?}");
    let closes = fake(|call| (call.name == "EVALSHA").then_some(Answer::Close));
    assert_eq!(LockClient::connected("job", settings(&closes.url())).failure(acquire("a:1", 7)), Kind::Connect);
}

#[test]
fn a_fake_with_an_invalid_handshake_reply_is_down_and_breaks_nothing() {
    for (bytes, kinds) in [
        (b"-DENIED Redis is running in protected mode\r\n".to_vec(), &[Kind::ProtectedMode][..]),
        (b"HTTP/1.1 400 Bad Request\r\n\r\n".to_vec(), &[Kind::Protocol]),
        (b"*1\r\n".repeat(10_000), &[Kind::Protocol, Kind::Timeout]),
        (b"*2000000000\r\n".to_vec(), &[Kind::Protocol, Kind::Timeout]),
        ([b"$9000000\r\n".to_vec(), vec![b'x'; 200_000]].concat(), &[Kind::Protocol]),
        (resp::Value::Int(1).encode(), &[Kind::Protocol]),
    ] {
        let head = String::from_utf8_lossy(&bytes[..bytes.len().min(30)]).into_owned();
        let fake = fake(move |call| (call.name == "INFO").then(|| Answer::Bytes(bytes.clone())));
        let event = first_event(settings(&fake.url()));
        assert!(matches!(&event, NodeEvent::Down { kind, .. } if kinds.contains(kind)), "{head:?}: {event:?}");
    }
}

#[test]
fn a_node_url_names_the_node_and_shows_no_secret() {
    let url = NodeUrl::parse("rediss://u:S3cr3tT0ken@Host:7001/2").unwrap();
    let settings = with_password("redis://h", Some("u"), Password::Value(Secret::new("S3cr3tT0ken")));
    assert_eq!(url.name(), "host:7001/2");
    assert!(!format!("{url:?} {settings:?}").contains("S3cr3tT0ken"));
}

/// Asserts that a candidate is elected on this single server.
fn assert_elected_on(server: &Server) {
    let candidate = ReplicaOptions::new("job", "a", &[server.url()]).args(["--ttl", "1s"]).start();
    candidate.wait_elected(1, Duration::from_secs(15));
}

#[test]
#[ignore = "needs redis"]
fn a_server_with_thousands_of_error_stats_votes() {
    let server = Server::start(Flavour::Redis70, ServerOptions::new());
    let mut client = server.client().unwrap();
    let failing = "return redis.error_reply(ARGV[1])";
    for number in 0..3000 {
        client.call(&["EVAL", failing, "0", &format!("SOMEBODYS_{number} own words")]).unwrap();
    }
    assert!(server.cli(&["INFO"]).text().len() > 64 * 1024, "the errors are part of INFO");
    assert_elected_on(&server);
}

#[test]
#[ignore = "needs redis-6.2"]
fn a_server_with_verbatim_script_replication_votes() {
    let options = ServerOptions::new().args(["--lua-replicate-commands", "no"]);
    assert_elected_on(&Server::start(Flavour::Redis62, options));
}

#[test]
#[ignore = "needs redis"]
fn the_only_shard_of_a_cluster_votes_without_permission_for_cluster_info() {
    let server = Server::start(Flavour::Redis70, ServerOptions::new().args(["--cluster-enabled", "yes"]));
    assert_eq!(server.cli(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]).text(), "OK");
    assert_eq!(server.cli(&["ACL", "SETUSER", "default", "-cluster|info"]).text(), "OK");
    wait_until("the shard serves", AT_ONCE, || server.cli(&["GET", "k"]).is_nil());
    assert_elected_on(&server);
}
