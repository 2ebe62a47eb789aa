//! Startup with nodes that cannot vote. Each of them gets one clear log line. The replica exits with 64 only if every
//! node has answered and a quorum can never vote. Otherwise it waits, alive and not ready.

use std::time::Duration;

use test_support::{
    Answer, BRIEF, Call, Checker, Data, Fake, Flavour, LogLine, Mode, OverlapMeter, Proxy, Replica, ReplicaOptions,
    Server, ServerOptions, Servers, Track, assert_safe, eventually, let_time_pass, stays_true, wait_until,
};

const TTL: Duration = Duration::from_secs(1);
const LOCK: &str = "job";
const STATE: &str = "{job}:redleader";

/// A short TTL, with a node timeout that is long enough for a busy host.
const TIMING: [&str; 4] = ["--ttl", "1s", "--node-timeout", "200ms"];

fn options<S: AsRef<str>>(identity: &str, nodes: &[S]) -> ReplicaOptions {
    ReplicaOptions::new(LOCK, identity, nodes).args(TIMING)
}

/// Returns the log lines about nodes without a vote.
fn no_vote_lines(replica: &Replica) -> Vec<LogLine> {
    let mut lines = replica.logged("node has no vote");
    // On a busy host, a request may time out before the connection error is known.
    lines.retain(|line| line.text("kind") != "timeout");
    lines
}

/// Asserts that the replica logs once per node why it has no vote, stays alive, and reports the same reason in
/// `/readyz`.
#[track_caller]
fn assert_degraded(replica: &Replica, nodes: &[String], kind: &str, wanted: &str) {
    wait_until("each node is logged", BRIEF, || no_vote_lines(replica).len() >= nodes.len());
    let (status, reason) = replica.readyz();
    assert_eq!(status, 503);
    assert!(reason.contains(&format!(": {kind} (")) && reason.lines().count() == 1, "{reason}");
    stays_true("the replica is alive and not ready", TTL * 2, || {
        let live = replica.get("/livez").is_ok_and(|response| response.status == 200);
        live && replica.readyz().0 == 503
    });
    let (lines, all) = (no_vote_lines(replica), replica.logged("node has no vote"));
    for node in nodes {
        let count = |lines: &[LogLine]| lines.iter().filter(|line| line.text("node") == node.as_str()).count();
        // Each timeout on a busy host may add one more line.
        let timeouts = count(&all) - count(&lines);
        assert!((1..=1 + timeouts).contains(&count(&lines)), "one line for {node}: {lines:?}");
    }
    for line in &lines {
        assert!(nodes.iter().any(|node| node.as_str() == line.text("node")), "{:?}", line.json);
        assert_eq!(line.text("kind"), kind, "{:?}", line.json);
        assert_eq!(line.text("level"), "WARN");
        assert!(line.text("reason").contains(wanted), "{wanted:?} in {:?}", line.json);
    }
}

/// Asserts that the replica exits with 64, and gives the reason in one line of plain text and one log line.
#[track_caller]
fn assert_rejected(options: ReplicaOptions, wanted: &[&str]) {
    let replica = options.start();
    assert_eq!(replica.wait_exit(BRIEF), 64);
    let lines: Vec<String> = replica.process().stderr().into_iter().map(|line| line.text).collect();
    let plain: Vec<&String> = lines.iter().filter(|line| !line.starts_with('{')).collect();
    let [line] = plain.as_slice() else { panic!("expected one plain-text line: {plain:?}") };
    for part in wanted {
        assert!(line.contains(part), "{part:?} in {line}");
    }
    let errors: Vec<LogLine> = replica.log().into_iter().filter(|line| line.text("level") == "ERROR").collect();
    let [error] = errors.as_slice() else { panic!("expected one logged error: {errors:?}") };
    assert!(line.contains(error.text("reason")), "{line} lacks the reason of {:?}", error.json);
    assert!(replica.logged("elected").is_empty());
}

#[test]
#[ignore = "needs redis"]
fn a_replica_waits_for_nodes_that_are_down() {
    let mut servers = Servers::start(3);
    servers.iter_mut().for_each(Server::kill);
    let replica = options("a", &servers.urls()).start();
    assert_degraded(&replica, &servers.addresses(), "connect", "refused");
    assert!(
        replica.readyz().1.starts_with("starting: 0 of 3 Redis nodes can vote, 2 required"),
        "{:?}",
        replica.readyz()
    );
    servers.iter_mut().for_each(|server| server.start_again(Data::Lost));
    replica.wait_elected(1, BRIEF);
    let absent = options("b", &["redis://no-such-host.invalid"]).start();
    assert_degraded(&absent, &["no-such-host.invalid:6379".to_owned()], "dns", "check the name in --redis");
    absent.term();
    assert_eq!(absent.wait_exit(BRIEF), 0);
}

#[test]
#[ignore = "needs redis"]
fn a_redis_replica_has_no_vote_until_it_is_promoted() {
    let (servers, primary) = (Servers::start(3), Servers::start(1));
    for server in servers.iter() {
        server.cli(&["REPLICAOF", "127.0.0.1", &primary[0].port().to_string()]);
    }
    let replica = options("a", &servers.urls()).start();
    assert_degraded(&replica, &servers.addresses(), "readonly", "name the primary: its role is slave");
    for server in servers.iter() {
        server.cli(&["REPLICAOF", "NO", "ONE"]);
        // The three share a replication id, which would make them one node. Another test covers that.
        server.cli(&["DEBUG", "CHANGE-REPL-ID"]);
    }
    replica.wait_elected(1, BRIEF);
}

#[test]
#[ignore = "needs redis"]
fn a_replica_waits_for_nodes_with_too_many_connections() {
    let servers = Servers::start(3);
    let mut clients: Vec<_> = servers.iter().map(|server| server.client().unwrap()).collect();
    for client in &mut clients {
        client.call(&["CONFIG", "SET", "maxclients", "1"]).unwrap();
    }
    let replica = options("a", &servers.urls()).start();
    assert_degraded(&replica, &servers.addresses(), "maxclients", "raise maxclients");
    for client in &mut clients {
        client.call(&["CONFIG", "SET", "maxclients", "100"]).unwrap();
    }
    replica.wait_elected(1, BRIEF);
}

#[test]
#[ignore = "needs redis"]
fn a_replica_waits_for_nodes_without_free_memory() {
    let servers = Servers::start(3);
    let limit =
        |bytes: &str| servers.iter().for_each(|server| drop(server.cli(&["CONFIG", "SET", "maxmemory", bytes])));
    limit("1");
    let replica = options("a", &servers.urls()).start();
    assert_degraded(&replica, &servers.addresses(), "oom", "raise maxmemory");
    limit("0");
    replica.wait_elected(1, BRIEF);
}

/// Reported against another project: <https://github.com/redis-rs/redis-rs/issues/343>
#[test]
#[ignore = "needs redis"]
fn a_wrong_password_is_reported_within_the_connect_timeout() {
    let servers = Servers::start(3);
    let mut clients: Vec<_> = servers.iter().map(|server| server.client().unwrap()).collect();
    for client in &mut clients {
        client.call(&["CONFIG", "SET", "requirepass", "right"]).unwrap();
    }
    let replica = options("a", &servers.urls())
        .env("REDLEADER_REDIS_PASSWORD", "wrong")
        .args(["--connect-timeout", "1s", "--log-level", "debug"])
        .start();
    assert_degraded(&replica, &servers.addresses(), "auth", "--redis-password-file: WRONGPASS");
    for line in no_vote_lines(&replica) {
        assert!(line.read_boot_ms - replica.started_at() < 1000, "within the connect timeout: {:?}", line.json);
    }
    let attempts = replica.logged("no connection").len();
    assert!(no_vote_lines(&replica).len() <= attempts, "more log lines than the {attempts} attempts");
    for client in &mut clients {
        client.call(&["CONFIG", "SET", "requirepass", "wrong"]).unwrap();
    }
    replica.wait_elected(1, BRIEF);
}

#[test]
#[ignore = "needs redis"]
fn a_wrong_password_on_one_of_three_nodes_is_tolerated() {
    let servers = Servers::start(3);
    servers[1].client().unwrap().call(&["CONFIG", "SET", "requirepass", "right"]).unwrap();
    let replica = options("a", &servers.urls()).start();
    replica.wait_elected(1, BRIEF);
    let lines = no_vote_lines(&replica);
    let [line] = lines.as_slice() else { panic!("expected one line: {lines:?}") };
    assert_eq!((line.text("node"), line.text("kind")), (servers[1].address().as_str(), "auth"));
    assert!(line.text("reason").contains("NOAUTH"), "{:?}", line.json);
    stays_true("the replica leads", TTL * 2, || replica.leads());
}

#[test]
#[ignore = "needs redis"]
fn a_replica_that_no_node_authenticates_is_alive_and_not_ready() {
    let servers: Vec<Server> =
        (0..3).map(|_| Server::start(Flavour::Redis70, ServerOptions::new().password("right"))).collect();
    let addresses: Vec<String> = servers.iter().map(Server::address).collect();
    let urls: Vec<String> = servers.iter().map(Server::url).collect();
    let replica = options("a", &urls).start();
    assert_degraded(&replica, &addresses, "auth", "the server wants a password");
    assert!(replica.is_running());
}

#[test]
#[ignore = "needs redis"]
fn a_key_of_another_type_is_kept_and_named() {
    for (key, kind_of_data) in [(LOCK, "hash"), (STATE, "list")] {
        let servers = Servers::start(3);
        for server in servers.iter() {
            match kind_of_data {
                "hash" => server.cli(&["HSET", key, "f", "v"]),
                _ => server.cli(&["RPUSH", key, "v"]),
            };
        }
        let replica = options("a", &servers.urls()).start();
        let wanted = format!("WRONGTYPE the key {key} holds a {kind_of_data}");
        assert_degraded(&replica, &servers.addresses(), "wrongtype", &wanted);
        for server in servers.iter() {
            assert_eq!(server.cli(&["TYPE", key]).text(), kind_of_data);
            server.cli(&["DEL", key]);
        }
        replica.wait_elected(1, BRIEF);
    }
}

/// A setup in which two nodes have foreign data at the lock's key, and the third is free.
struct Foreign {
    servers: Servers,
    replica: Replica,
}

impl Foreign {
    fn start() -> Self {
        let servers = Servers::start(3);
        servers[0].cli(&["HSET", LOCK, "f", "v"]);
        servers[1].cli(&["SET", LOCK, "data"]);
        let replica = options("a", &servers.urls()).start();
        Self { servers, replica }
    }
}

/// Reported against another project: <https://github.com/mike-marcacci/node-redlock/issues/38>
#[test]
#[ignore = "needs redis"]
fn a_foreign_key_is_left_alone() {
    let Foreign { servers, replica } = Foreign::start();
    stays_true("nobody leads", TTL * 3, || !replica.leads());
    replica.term();
    assert_eq!(replica.wait_exit(BRIEF), 0);
    assert_eq!(servers[0].cli(&["HGETALL", LOCK]).list().len(), 2);
    assert_eq!(servers[1].cli(&["GET", LOCK]).text(), "data");
    assert_eq!(servers[1].cli(&["PTTL", LOCK]).int(), Some(-1));
    assert!(servers[2].cli(&["GET", LOCK]).is_nil(), "no key is left on the free node");
}

#[test]
#[ignore = "needs redis"]
fn the_log_describes_a_foreign_key() {
    let Foreign { servers, replica } = Foreign::start();
    let line = replica.wait_for_message("node has no vote", 1, BRIEF);
    assert_eq!(line.text("node"), servers[0].address());
    assert!(line.text("reason").contains("holds a hash"), "{:?}", line.json);
    let line = replica.wait_for_message("key without expiry", 1, BRIEF);
    assert_eq!(line.text("node"), servers[1].address());
    assert!(line.text("reason").contains("has no expiry"), "{:?}", line.json);
    let_time_pass("further lock checks could log it again", TTL * 3);
    assert_eq!(replica.logged("key without expiry").len(), 1, "expected exactly one log line");
    let (status, reason) = replica.readyz();
    assert_eq!(status, 503);
    assert!(reason.contains("1 of 3 Redis nodes can vote") && reason.contains("wrongtype"), "{reason}");
    assert!(reason.contains("the lock's key has no expiry"), "{reason}");
}

#[test]
#[ignore = "needs redis"]
fn one_server_at_two_addresses_has_one_vote() {
    let servers = Servers::start(2);
    let path = Proxy::start(&servers[0].address());
    let replica = options("a", &[servers[0].url(), path.url(), servers[1].url()]).start();
    replica.wait_elected(1, BRIEF);
    let lines = no_vote_lines(&replica);
    let [line] = lines.as_slice() else { panic!("expected one line: {lines:?}") };
    assert_eq!((line.text("node"), line.text("kind")), (path.address().as_str(), "same-node"));
    // There are only two votes: without the second server there is no quorum.
    servers[1].stop();
    replica.wait_for_message("stepped down", 1, BRIEF);
    stays_true("one server is no quorum", TTL * 2, || !replica.leads());
}

#[test]
#[ignore = "needs redis"]
fn one_server_at_all_addresses_is_rejected() {
    let servers = Servers::start(1);
    let (path, localhost) = (Proxy::start(&servers[0].address()), format!("redis://localhost:{}", servers[0].port()));
    let wanted = ["no quorum can ever vote as configured (--redis)", "same-node", &path.address()];
    assert_rejected(options("a", &[servers[0].url(), path.url(), localhost.clone()]), &wanted);
    assert_rejected(options("a", &[servers[0].url(), servers[0].unix_url(), localhost]), &wanted[..2]);
}

/// Reported against another project: <https://github.com/tompave/fun_with_flags/issues/202>
#[test]
#[ignore = "needs redis"]
fn the_shards_of_a_cluster_are_rejected() {
    let cluster = || ServerOptions::new().args(["--cluster-enabled", "yes"]);
    let shards: Vec<Server> = (0..3).map(|_| Server::start(Flavour::Redis70, cluster())).collect();
    let urls: Vec<String> = shards.iter().map(Server::url).collect();
    let addresses: Vec<String> = shards.iter().map(Server::address).collect();
    let early = options("a", &urls).start();
    assert_degraded(&early, &addresses, "clusterdown", "cluster shards are not independent nodes");
    early.kill9();
    for (shard, slots) in shards.iter().zip([("0", "5460"), ("5461", "10922"), ("10923", "16383")]) {
        shard.cli(&["CLUSTER", "ADDSLOTSRANGE", slots.0, slots.1]);
        shards[0].cli(&["CLUSTER", "MEET", "127.0.0.1", &shard.port().to_string()]);
    }
    for shard in &shards {
        wait_until("the cluster is ok with three shards", Duration::from_secs(30), || {
            let info = shard.cli(&["CLUSTER", "INFO"]).text();
            info.contains("cluster_state:ok") && info.contains("cluster_size:3")
        });
    }
    let moved = shards.iter().filter(|shard| shard.cli(&["GET", LOCK]).text().starts_with("MOVED")).count();
    assert_eq!(moved, 2, "the lock's key is in one shard");
    let wanted = ["moved", "name standalone servers", &addresses[0], &addresses[1], &addresses[2]];
    assert_rejected(options("a", &urls), &wanted);
    // One shard among three nodes does no harm.
    let servers = Servers::start(2);
    let replica = options("a", &[servers[0].url(), urls[0].clone(), servers[1].url()]).start();
    replica.wait_elected(1, BRIEF);
    assert_eq!(no_vote_lines(&replica).iter().map(|line| line.text("kind").to_owned()).collect::<Vec<_>>(), ["moved"]);
}

#[test]
#[ignore = "needs redis"]
fn servers_without_eval_are_rejected() {
    let options_of = || ServerOptions::new().args(["--rename-command", "EVAL", ""]);
    let servers: Vec<Server> = (0..3).map(|_| Server::start(Flavour::Redis70, options_of())).collect();
    let urls: Vec<String> = servers.iter().map(Server::url).collect();
    assert_rejected(options("a", &urls), &["unsupported", "EVAL does not work there", &servers[0].address()]);
}

#[test]
#[ignore = "needs redis"]
fn a_newer_state_is_rejected_once_every_node_has_answered() {
    let mut servers = Servers::start(3);
    for server in servers.iter() {
        server.cli(&["HSET", STATE, "v", "2"]);
    }
    let urls = servers.urls();
    assert_rejected(options("a", &urls), &["newer-state", "upgrade this one"]);
    // A node that is down might complete a quorum, so the replica waits until all nodes have answered.
    servers[2].kill();
    let replica = options("a", &urls).start();
    wait_until("two nodes have no vote", BRIEF, || {
        let lines = no_vote_lines(&replica);
        lines.iter().filter(|line| line.text("kind") == "newer-state").count() == 2
    });
    stays_true("the replica waits for node 3", TTL * 2, || replica.is_running() && replica.readyz().0 == 503);
    servers[2].start_again(Data::Lost);
    assert_eq!(replica.wait_exit(BRIEF), 64);
    for server in servers.iter() {
        assert!(server.cli(&["GET", LOCK]).is_nil());
    }
}

/// Starts a fake server that reports this version, and answers every other command with OK.
fn fake(version: &'static str, run: char) -> Fake {
    let run = run.to_string().repeat(40);
    Fake::start(move |call: &Call| match call.name.as_str() {
        "INFO" => Answer::info(version, &run, "master"),
        "EVAL" => Answer::bulk(&run),
        _ => Answer::ok(),
    })
}

#[test]
fn fake_servers_that_are_too_old_are_rejected() {
    let fakes = [fake("4.0.14", 'a'), fake("3.2.0", 'b'), fake("2.8.24", 'c')];
    let urls: Vec<String> = fakes.iter().map(Fake::url).collect();
    assert_rejected(options("a", &urls), &["unsupported", "the server is older than 5.0", &fakes[0].address()]);
}

/// Returns the permissions in the ACL line of docs/reference/permissions.md.
fn permissions() -> Vec<&'static str> {
    let line =
        include_str!("../../../docs/reference/permissions.md").lines().find(|line| line.starts_with("ACL SETUSER "));
    line.expect("the page has an ACL line").split(' ').filter(|word| word.starts_with('+')).collect()
}

/// Creates the user `u` with all documented permissions except one.
fn allow(server: &Server, without: &str) {
    let user = ["ACL", "SETUSER", "u", "reset", "resetchannels", "on", ">p"];
    let keys = ["~job", "~{job}:redleader", "&redleader:job"];
    let permissions: Vec<&str> = permissions().into_iter().filter(|permission| *permission != without).collect();
    let reply = server.cli(&[&user[..], &keys, &permissions].concat());
    assert_eq!(reply.text(), "OK");
}

fn acl_options(identity: &str, servers: &Servers) -> ReplicaOptions {
    options(identity, &servers.urls()).args(["--redis-username", "u"]).env("REDLEADER_REDIS_PASSWORD", "p")
}

#[test]
#[ignore = "needs redis"]
fn the_documented_permissions_are_enough_and_each_missing_one_is_named() {
    let servers = Servers::start(3);
    servers.iter().for_each(|server| allow(server, ""));
    let replica = acl_options("a", &servers).start();
    replica.wait_elected(1, BRIEF);
    let waiting = acl_options("b", &servers).start();
    wait_until("b sees a as the holder", BRIEF, || waiting.leader_json()["holder"] == "a");
    replica.term();
    assert_eq!(replica.wait_exit(BRIEF), 0);
    waiting.wait_elected(1, BRIEF);
    let_time_pass("the leader extends", TTL);
    for server in servers.iter() {
        let rejected = server.cli(&["ACL", "LOG"]);
        assert!(rejected.list().is_empty(), "a command was denied: {rejected:?}");
    }
    waiting.term();
    assert_eq!(waiting.wait_exit(BRIEF), 0);

    for (without, named) in
        [("+eval", "'eval'"), ("+info", "'info'"), ("+get", "(GET)"), ("+hmget", "(HMGET)"), ("+hset", "(HSET)")]
    {
        for server in servers.iter() {
            server.cli(&["DEL", STATE]);
            allow(server, without);
        }
        let replica = acl_options("a", &servers).start();
        assert_degraded(&replica, &servers.addresses(), "noperm", named);
        assert!(no_vote_lines(&replica)[0].text("reason").contains("see docs/reference/permissions.md"));
    }
}

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn a_missing_permission_is_named_before_7_0_and_on_valkey() {
    for (flavour, named) in [(Flavour::Redis62, "(GET)"), (Flavour::Valkey9, "'get'")] {
        let servers = Servers::of(flavour, 1);
        allow(&servers[0], "+get");
        let replica = acl_options("a", &servers).start();
        assert_degraded(&replica, &servers.addresses(), "noperm", named);
    }
}

/// Reported against another project: <https://github.com/SPSCommerce/redlock-py/pull/6>
#[test]
#[ignore = "needs redis"]
fn the_quorum_counts_all_configured_nodes() {
    let servers = Servers::start(5);
    let paths: Vec<Proxy> = servers.addresses().iter().map(|address| Proxy::start(address)).collect();
    for path in &paths[2..] {
        path.set(Mode::Refuse);
    }
    let through: Vec<String> = paths.iter().map(Proxy::url).collect();
    let a = options("a", &through).start();
    wait_until("a sees two nodes", BRIEF, || a.metric("quorum_reachable", &[]) >= 2.0);
    stays_true("two of five are no quorum, even if the others never answered", TTL * 4, || !a.leads());
    assert!(a.metric("quorum_required", &[]) == 3.0);
    assert!(a.readyz().1.contains("2 of 5 Redis nodes can vote, 3 required"), "{:?}", a.readyz());
    let b = options("b", &servers.urls()).start();
    b.wait_elected(1, BRIEF);
    assert!(b.metric("quorum_required", &[]) == 3.0);
    let meter = OverlapMeter::of([&a, &b]);
    stays_true("a does not lead alongside b", TTL * 3, || !a.leads());
    for path in &paths {
        path.set(Mode::Pass);
    }
    b.term();
    assert_eq!(b.wait_exit(BRIEF), 0);
    a.wait_elected(1, BRIEF);
    meter.finish();
    Checker::check_replicas([&a, &b]).assert_clean("a quorum of the configured nodes");
}

/// Reported against another project: <https://github.com/samcook/RedLock.net/issues/29>
#[test]
#[ignore = "needs redis"]
fn an_even_number_of_nodes_is_warned_about() {
    for (count, failures, better) in [(2, "0 failures are", "3 nodes would tolerate 1"), (4, "1 failure is", "5 nodes")]
    {
        let servers = Servers::start(count);
        let replica = options("a", &servers.urls()).start();
        let line = replica.wait_for_message("configuration", 1, BRIEF);
        assert_eq!(line.text("level"), "WARN");
        let reason = line.text("reason");
        assert!(reason.contains(&format!("so {failures} tolerated")) && reason.contains(better), "{reason}");
    }
}

#[test]
#[ignore = "needs redis"]
fn losing_half_of_the_nodes_ends_the_leadership_without_a_crash() {
    for count in [2, 4] {
        let mut servers = Servers::start(count);
        let replica = options("a", &servers.urls()).start();
        replica.wait_elected(1, BRIEF);
        servers.iter_mut().take(count / 2).for_each(Server::kill);
        replica.wait_for_message("stepped down", 1, BRIEF);
        stays_true("half is no quorum, and the process is alive", TTL * 3, || {
            !replica.leads() && replica.get("/livez").is_ok_and(|response| response.status == 200)
        });
        let wanted = format!("{} of {count} Redis nodes can vote, {} required", count / 2, count / 2 + 1);
        assert!(replica.readyz().1.contains(&wanted), "{:?}", replica.readyz());
        assert!(replica.is_running());
    }
}

/// Returns the track of a replica whose identity is not unique, keyed by its process instead.
fn track(replica: &Replica) -> Track {
    let mut track = replica.track();
    for term in &mut track.terms {
        term.who.clone_from(&track.who);
    }
    track
}

/// Reported against another project: <https://github.com/kubernetes/kubernetes/issues/61151>
#[test]
#[ignore = "needs redis"]
fn two_replicas_with_one_identity_exclude_each_other() {
    let servers = Servers::start(3);
    let twin = || options("twin", &servers.urls()).env("HOSTNAME", "twin").env("POD_NAME", "twin");
    let (a, b) = (twin().start(), twin().start());
    let meter = OverlapMeter::of([&a, &b]);
    let first = eventually("one of them leads", BRIEF, || [&a, &b].into_iter().find(|replica| replica.leads()));
    let second = if first.pid() == a.pid() { &b } else { &a };
    stays_true("the other does not lead", TTL * 3, || !second.leads());
    first.term();
    assert_eq!(first.wait_exit(BRIEF), 0);
    second.wait_elected(1, BRIEF);
    meter.finish();
    Checker::check(&[&a, &b].map(track)).assert_clean("two with one identity");
}

#[test]
#[ignore = "needs redis"]
fn a_restarted_replica_does_not_inherit_its_leadership() {
    let servers = Servers::start(3);
    let first = options("same", &servers.urls()).start();
    let before = first.wait_elected(1, BRIEF);
    stays_true("the leader extends", TTL, || first.leads());
    let dead = first.kill9();
    let left: i64 = servers.iter().map(|server| server.cli(&["PTTL", LOCK]).int().unwrap()).min().unwrap();
    let again = options("same", &servers.urls()).start();
    let after = again.wait_elected(1, BRIEF);
    assert_safe!(after.number("token") > before.number("token"), "the restart must get a new token");
    let waited = i64::try_from(after.number("boot_ms").unwrap() - dead).unwrap();
    // The keys of a quorum must expire first. They were read some milliseconds after the kill.
    assert!(waited >= left - 100, "waited {waited} ms for keys with {left} ms left");
    Checker::check(&[&first, &again].map(track)).assert_clean("restarted with its identity");
}
