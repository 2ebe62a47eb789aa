//! Servers and proxies that lack a feature, imitated by a restricted ACL user or a proxy in front of a real server. The
//! tests check how the lock behaves and what is reported. None of them has run on the imitated product.

use std::time::Duration;

use crate::tools::doctor::Found;
use test_support::{
    Checker, Flavour, Imitation, Proxy, ReplicaOptions, SOON, Server, ServerOptions, assert_safe, binary, boot_ms,
    eventually, figure, run, stays_true, wait_until,
};

const LOCK: &str = "job";
const TTL: u64 = 2000;
/// The node timeout allows for a busy host, because these tests are about missing features and not speed.
const SETTINGS: [&str; 4] = ["--ttl", "2s", "--node-timeout", "450ms"];
/// The key that holds the text for a proxy that answers INFO itself.
const INFO_TEXT: &str = "imitated:info";

/// The features that an imitated server lacks.
#[derive(Clone, Copy, Debug, Default)]
struct Limits {
    flavour: Option<Flavour>,
    /// ACL permissions that the user does not have.
    denied: &'static [&'static str],
    /// Commands that the proxy answers with an error.
    unknown: &'static [&'static str],
    /// Commands on which the proxy closes the connection.
    closes: &'static [&'static str],
    /// If set, the proxy answers INFO itself. Each pair is a line prefix and the line that replaces it.
    info: Option<&'static [(&'static str, &'static str)]>,
}

/// Three servers, the proxies in front of them, and their URLs.
struct Nodes {
    servers: Vec<Server>,
    proxies: Vec<Proxy>,
    urls: Vec<String>,
}

impl Nodes {
    fn start(limits: Limits) -> Self {
        Self::of(&[limits; 3])
    }

    fn of(per_node: &[Limits; 3]) -> Self {
        let flavour = |limits: &Limits| limits.flavour.unwrap_or(Flavour::Redis70);
        let start = |limits| Server::start(flavour(limits), ServerOptions::new());
        let servers: Vec<Server> = per_node.iter().map(start).collect();
        let proxies: Vec<Proxy> = servers.iter().map(|server| Proxy::start(&server.address())).collect();
        for ((server, proxy), limits) in servers.iter().zip(&proxies).zip(per_node) {
            let all = ["ACL", "SETUSER", "u", "reset", "on", "nopass", "~*", "&*", "+@all"];
            let words = [&all[..], limits.denied].concat();
            assert_eq!(server.cli(&words).text(), "OK", "{words:?}");
            imitate(server, proxy, *limits);
        }
        let urls = proxies.iter().map(|proxy| proxy.url().replace("://", "://u@")).collect();
        Self { servers, proxies, urls }
    }

    fn candidate(&self, identity: &str) -> ReplicaOptions {
        ReplicaOptions::new(LOCK, identity, &self.urls).args(SETTINGS)
    }

    /// Counts how often a command was sent, on any connection.
    fn sent(&self, name: &str) -> usize {
        self.proxies.iter().map(|proxy| proxy.count(name)).sum()
    }

    fn status(&self) -> (i32, String) {
        let mut command = std::process::Command::new(binary());
        command.args(["status", "--lock", LOCK, "--redis", &self.urls.join(","), "--control", "off"]).args(SETTINGS);
        let output = run("status", command, SOON);
        (output.code, output.stdout)
    }

    fn doctor(&self) -> Found {
        Found::on(&self.urls, &SETTINGS)
    }
}

fn imitate(server: &Server, proxy: &Proxy, limits: Limits) {
    if let Some(changes) = limits.info {
        let real = server.cli(&["INFO"]).text();
        let changed = |line: &str| {
            let change = changes.iter().find(|(begins, _)| line.starts_with(begins));
            change.map_or(line, |(_, instead)| instead).trim_end().to_owned()
        };
        let text: Vec<String> = real.lines().map(changed).filter(|line| !line.is_empty()).collect();
        assert_eq!(server.cli(&["SET", INFO_TEXT, &(text.join("\r\n") + "\r\n")]).text(), "OK");
    }
    proxy.imitate(move |words| {
        let name = String::from_utf8_lossy(&words[0]).to_ascii_uppercase();
        if limits.closes.contains(&name.as_str()) {
            Imitation::Close
        } else if limits.unknown.contains(&name.as_str()) {
            Imitation::Error(format!("ERR unknown command '{name}'"))
        } else if name == "INFO" && limits.info.is_some() {
            Imitation::Instead(vec!["GET".to_owned(), INFO_TEXT.to_owned()])
        } else {
            Imitation::Pass
        }
    });
}

/// The way in which standbys learn of a release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Handover {
    Announced,
    ByTimers,
}

/// Asserts that a replica is elected, extends and hands over, and that `status` and `doctor` report the expected
/// findings and no error.
fn assert_works(name: &str, limits: Limits, handover: Handover, findings: &[&str]) -> Nodes {
    let nodes = Nodes::start(limits);
    let a = nodes.candidate("a").start();
    let first = a.wait_elected(1, SOON).number("token");
    a.wait_for_extend(SOON);
    let b = nodes.candidate("b").start();
    wait_until("b sees a as the holder", SOON, || b.leader_json()["holder"] == "a");
    // On a busy host, `status` may report a node that answers late.
    let page = eventually("status exits with 0", SOON, || {
        let (code, page) = nodes.status();
        (code == 0).then_some(page)
    });
    assert!(page.contains("leader  a, token "), "{page}");
    assert_eq!(nodes.sent("CONFIG"), 0, "only doctor may send CONFIG");
    let found = nodes.doctor();
    let reported: Vec<&str> =
        found.json["findings"].as_array().unwrap().iter().filter_map(|finding| finding["problem"].as_str()).collect();
    for problem in findings {
        assert!(reported.contains(problem), "{problem} in {reported:?}");
    }
    assert_eq!(found.code, 1, "expected only warnings: {}", found.text);
    if handover == Handover::Announced {
        wait_until("b subscribes", SOON, || {
            let subscribers = |server: &Server| server.cli(&["PUBSUB", "NUMSUB", "redleader:job"]).list()[1].int();
            nodes.servers.iter().all(|server| subscribers(server) == Some(2))
        });
    }
    a.term();
    let released = a.wait_for_message("stepped down", 1, SOON).number("boot_ms").unwrap();
    let won = b.wait_elected(1, SOON);
    let gap = won.number("boot_ms").unwrap().saturating_sub(released);
    let bound = match handover {
        // This usually takes milliseconds, and the next lock check is at least 800 ms later.
        Handover::Announced => 700,
        // Allow for two rounds of at most one node timeout each, and for a busy host.
        Handover::ByTimers => TTL * 6 / 10 + 2 * 450 + 200,
    };
    assert!(gap <= bound, "{name}: {gap} ms without a leader, {bound} at most");
    assert_safe!(won.number("token") > first);
    b.wait_for_extend(SOON);
    b.term();
    assert_eq!((a.wait_exit(SOON), b.wait_exit(SOON)), (0, 0));
    Checker::check_replicas([&a, &b]).assert_clean(&format!("imitated: {name}"));
    figure(
        &format!("imitated: {name}"),
        &format!("elected, extended, handed over ({handover:?}) in {gap} ms; status 0; doctor: {}", reported.join(" ")),
    );
    // Commands that proxies commonly lack are never sent.
    for never in ["SCRIPT", "HELLO", "CLIENT"] {
        let sent_count = nodes.proxies.iter().flat_map(Proxy::seen).filter(|seen| seen.name == never).count();
        assert_eq!(sent_count, 0, "{never} was sent");
    }
    nodes
}

/// Asserts that no replica leads and the reason is reported if all nodes lack the feature, and that one leads if only
/// one node lacks it.
fn assert_no_vote(name: &str, limits: Limits, kind: &str, reason: &str, rejected: &str) {
    let nodes = Nodes::start(limits);
    let a = nodes.candidate("a").start();
    for proxy in &nodes.proxies {
        let node = proxy.address();
        let line = a.wait_for_log("the no-vote reason", SOON, |line| {
            line.message() == "node has no vote" && line.text("node") == node && line.text("kind") == kind
        });
        assert!(line.text("reason").contains(reason), "{reason:?} in {:?}", line.json);
    }
    wait_until("/readyz reports the reason", SOON, || a.readyz().1.contains(kind));
    stays_true("nobody leads", Duration::from_millis(TTL), || a.logged("elected").is_empty());
    eventually("/livez returns 200", SOON, || a.get("/livez").ok().filter(|response| response.status == 200));
    // The node timeout is long, because a late reply would be reported as the error instead.
    let found = Found::on(&nodes.urls, &["--ttl", "30s", "--node-timeout", "5s"]);
    let names: Vec<String> = nodes.proxies.iter().map(Proxy::address).collect();
    found.assert("refused", rejected, &names.iter().map(String::as_str).collect::<Vec<_>>(), "");
    assert_eq!(found.code, 64, "{}", found.text);
    assert_eq!(nodes.status().0, 1, "{}", nodes.status().1);
    a.term();
    assert_eq!(a.wait_exit(SOON), 0);

    let nodes = Nodes::of(&[limits, Limits::default(), Limits::default()]);
    let b = nodes.candidate("b").start();
    b.wait_elected(1, SOON);
    b.wait_for_extend(SOON);
    figure(
        &format!("imitated: {name}"),
        &format!("no vote, kind {kind}; status 1; doctor 64: {rejected}; one of three is tolerated"),
    );
}

#[test]
#[ignore = "needs redis"]
fn imitated_without_client_nothing_is_missing() {
    let nodes = assert_works(
        "a user without +client",
        Limits { denied: &["-client"], ..Limits::default() },
        Handover::Announced,
        &[],
    );
    for server in &nodes.servers {
        assert_eq!(server.cli(&["ACL", "LOG"]).list(), [], "a denied command was sent");
    }
}

#[test]
#[ignore = "needs redis"]
fn imitated_without_evalsha_scripts_are_sent_whole() {
    let limits = Limits { denied: &["-evalsha"], ..Limits::default() };
    let nodes = assert_works("a user without +evalsha", limits, Handover::Announced, &["evalsha"]);
    // EVALSHA is tried once per connection: those of two candidates, and those of `status` and `doctor`.
    assert!(nodes.sent("EVALSHA") <= 6 * nodes.servers.len(), "{} were sent", nodes.sent("EVALSHA"));
}

#[test]
#[ignore = "needs redis"]
fn imitated_where_evalsha_is_unknown_scripts_are_sent_whole() {
    let limits = Limits { unknown: &["EVALSHA"], ..Limits::default() };
    assert_works("a proxy that does not know EVALSHA", limits, Handover::Announced, &["evalsha"]);
}

#[test]
#[ignore = "needs redis"]
fn imitated_without_the_channel_a_handover_waits_for_timers() {
    let limits = Limits { denied: &["resetchannels"], ..Limits::default() };
    assert_works("a user without channels", limits, Handover::ByTimers, &["channel"]);
}

#[test]
#[ignore = "needs redis"]
fn imitated_where_subscribe_is_unknown_a_handover_waits_for_timers() {
    let limits = Limits { unknown: &["SUBSCRIBE", "PUBSUB"], ..Limits::default() };
    let nodes = assert_works("a proxy that does not know SUBSCRIBE", limits, Handover::ByTimers, &["channel"]);
    assert!(nodes.sent("SUBSCRIBE") <= 6 * nodes.servers.len(), "{} were sent", nodes.sent("SUBSCRIBE"));
}

#[test]
#[ignore = "needs redis"]
fn imitated_where_scripts_may_not_call_info_the_client_passes_the_run_id() {
    let limits = Limits { denied: &["-info"], info: Some(&[]), ..Limits::default() };
    assert_works("INFO denied in scripts", limits, Handover::Announced, &["script-info"]);
}

#[test]
#[ignore = "needs redis-6.2"]
fn imitated_keydb_works_like_redis_6_2() {
    let limits = Limits {
        flavour: Some(Flavour::Redis62),
        info: Some(&[("redis_version:", "redis_version:6.3.4")]),
        ..Limits::default()
    };
    assert_works("KeyDB 6.3.4, by a 6.2 that says so", limits, Handover::Announced, &[]);
}

#[test]
#[ignore = "needs redis"]
fn imitated_managed_service_without_any_optional_feature_works_by_timers() {
    let limits = Limits {
        denied: &["-info", "-config", "-client", "-@admin", "resetchannels"],
        unknown: &["EVALSHA", "CONFIG", "CLIENT", "SCRIPT", "HELLO", "SUBSCRIBE", "PUBSUB", "ACL"],
        info: Some(&[]),
        ..Limits::default()
    };
    assert_works(
        "a managed service without all of them",
        limits,
        Handover::ByTimers,
        &["evalsha", "script-info", "channel"],
    );
}

#[test]
#[ignore = "needs redis"]
fn imitated_without_info_there_is_no_vote() {
    let limits = Limits { denied: &["-info"], ..Limits::default() };
    assert_no_vote("a user without +info", limits, "noperm", "see docs/reference/permissions.md", "noperm");
}

#[test]
#[ignore = "needs redis"]
fn imitated_where_info_is_unknown_there_is_no_vote() {
    let limits = Limits { unknown: &["INFO"], ..Limits::default() };
    assert_no_vote("a proxy that does not know INFO", limits, "no-run-id", "unknown command", "no-run-id");
}

#[test]
#[ignore = "needs redis"]
fn imitated_dragonfly_without_a_run_id_has_no_vote() {
    let limits = Limits {
        info: Some(&[("run_id:", ""), ("master_replid", ""), ("redis_version:", "redis_version:7.4.0")]),
        denied: &["-info"],
        ..Limits::default()
    };
    assert_no_vote("Dragonfly, by an INFO without run_id", limits, "no-run-id", "INFO gives no run_id", "no-run-id");
}

#[test]
#[ignore = "needs redis"]
fn a_fake_service_that_hides_its_failovers_votes_only_if_the_user_accepts_that() {
    let limits = Limits { info: Some(&[("master_replid", "")]), denied: &["-info"], ..Limits::default() };
    assert_no_vote("an INFO without master_replid", limits, "unseen-failover", "master_replid", "unseen-failover");
    let nodes = Nodes::start(limits);
    let accepts = nodes.candidate("a").args(["--allow-unseen-failover"]).start();
    accepts.wait_elected(1, SOON);
}

/// Reported against another project: <https://github.com/envoyproxy/envoy/issues/17926>
#[test]
#[ignore = "needs redis"]
fn a_fake_proxy_without_the_script_command_works() {
    let limits = Limits { unknown: &["SCRIPT"], ..Limits::default() };
    let nodes = assert_works("a proxy that does not know SCRIPT", limits, Handover::Announced, &[]);
    assert_eq!(nodes.sent("SCRIPT"), 0);
    // A later replica also copes with a flushed script cache.
    let a = nodes.candidate("c").start();
    a.wait_elected(1, SOON);
    nodes.servers.iter().for_each(|server| drop(server.cli(&["SCRIPT", "FLUSH"])));
    wait_until("the leader extends without EVAL again", SOON, || {
        let evals = nodes.sent("EVAL");
        a.wait_for_extend(SOON);
        a.wait_for_extend(SOON);
        nodes.sent("EVAL") == evals
    });
    assert_eq!(a.metric("extend_attempts_total", &[("outcome", "no-quorum")]), 0.0);
    assert_eq!(nodes.sent("SCRIPT"), 0);
}

/// Reported against another project: <https://github.com/twitter/twemproxy/issues/113>
#[test]
#[ignore = "needs redis"]
fn a_fake_proxy_that_disconnects_on_unused_commands_works() {
    let closes = &["SCRIPT", "HELLO", "CLIENT", "SELECT"];
    let nodes = Nodes::start(Limits { closes, ..Limits::default() });
    let a = nodes.candidate("a").start();
    a.wait_elected(1, SOON);
    a.wait_for_extend(SOON);
    assert_eq!(closes.map(|command| nodes.sent(command)), [0; 4]);
}

#[test]
#[ignore = "needs redis"]
fn a_fake_proxy_that_disconnects_on_a_command_is_reported_and_retried_with_backoff() {
    for (command, database) in [(&["INFO"], ""), (&["SELECT"], "/1")] {
        let mut nodes = Nodes::start(Limits { closes: command, ..Limits::default() });
        nodes.urls.iter_mut().for_each(|url| url.push_str(database));
        let a = nodes.candidate("a").args(["--log-level", "debug"]).start();
        let line = a.wait_for_log("the no-vote reason", SOON, |line| line.message() == "node has no vote");
        assert_eq!(line.text("kind"), "connect", "{:?}", line.json);
        // The error names all pipelined commands that got no reply.
        let after = line.text("reason").split("after ").nth(1).unwrap_or_default();
        let unanswered = after.split(':').next().unwrap_or_default();
        assert!(unanswered.split(", ").any(|name| name == command[0]), "{:?}", line.json);
        let connects = || nodes.proxies[0].connections();
        // By then the backoff between rounds has grown to a quarter of the TTL.
        wait_until("the backoff reaches its maximum", SOON, || connects() > 8);
        let (before, from) = (connects(), boot_ms());
        stays_true("nobody leads", Duration::from_millis(2 * TTL), || !a.leads());
        let (count, passed) = (connects() - before, boot_ms() - from);
        figure(
            "proxy that disconnects",
            &format!("{count} dials in {passed} ms to a proxy that hangs up on {}", command[0]),
        );
        assert!(count <= 2 * passed / (TTL / 4) + 2, "{count} dials in {passed} ms");
    }
}
