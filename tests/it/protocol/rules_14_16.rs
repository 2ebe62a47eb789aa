//! Protocol rules 14 to 16 on real sockets, through a proxy that holds back one message and delivers it later.

use std::time::Duration;

use redleader::clock;
use redleader_core::reply::{Ended, Kind, NodeEvent, Outcome, Verdict};

use crate::lock_client::{LockClient, acquire, extend, lock_check, patient, release, settings};
use test_support::{
    AT_ONCE, Answer, Direction, Fake, Flavour, Mode, Proxy, ReplicaOptions, Seen, Server, ServerOptions, Servers,
    eventually, let_time_pass, stays_true, wait_until,
};

/// A realistic fencing token.
const TOKEN: u64 = 1_795_988_714_504_742;
/// An arbitrary attempt ID.
const ATTEMPT: u64 = 5;
/// The values of [`settings`].
const NODE_TIMEOUT: Duration = Duration::from_millis(300);
const REDIAL: Duration = Duration::from_millis(500);
/// The delay that a busy host may add to a timeout.
const LATE: Duration = Duration::from_millis(200);

struct ProxiedNode {
    server: Server,
    proxy: Proxy,
    lock_client: LockClient,
}

/// Starts one node behind a proxy, waits out its quarantine, and loads all scripts.
fn proxied_node() -> ProxiedNode {
    let server = Server::start(Flavour::Redis70, ServerOptions::new());
    let proxy = Proxy::start(&server.address());
    let mut lock_client = LockClient::connected("job", settings(&proxy.url()));
    wait_until("the quarantine ends", AT_ONCE, || !lock_client.answer(lock_check()).quarantined);
    assert_eq!(lock_client.verdict(acquire("warm:1", TOKEN - 9)), Verdict::Granted);
    assert_eq!(lock_client.verdict(extend("warm:1", TOKEN - 9)), Verdict::Extended);
    assert!(lock_client.deleted(release("warm:1", TOKEN - 9, Ended::Released)));
    proxy.clear();
    ProxiedNode { server, proxy, lock_client }
}

impl ProxiedNode {
    /// Returns the commands that contain this owner.
    fn commands_with(&self, owner: &str) -> Vec<Seen> {
        self.proxy.seen().into_iter().filter(|seen| seen.has(owner)).collect()
    }

    fn exists(&self) -> bool {
        self.server.cli(&["EXISTS", "job"]).int() == Some(1)
    }

    /// Counts the server's connections, except for the harness's own.
    fn clients(&self) -> usize {
        let list = self.server.cli(&["CLIENT", "LIST", "TYPE", "normal"]).text();
        list.lines().filter(|line| !line.contains("cmd=client")).count()
    }
}

#[test]
#[ignore = "needs redis"]
fn an_acquire_that_arrives_after_its_own_release_is_rejected() {
    let mut node = proxied_node();
    let hold = node.proxy.hold(Direction::Request, b"late:1");
    node.lock_client.set_live(Some(ATTEMPT));
    let round = node.lock_client.send(ATTEMPT, acquire("late:1", TOKEN));
    assert_eq!(hold.caught(AT_ONCE), 1);
    assert_eq!(node.lock_client.reply(round).outcome, Outcome::Failed(Kind::Timeout));
    node.lock_client.set_live(None);
    let_time_pass("the acquire's connection is closed", NODE_TIMEOUT + LATE);
    let round = node.lock_client.send(ATTEMPT, release("late:1", TOKEN, Ended::Aborted));
    assert!(matches!(node.lock_client.reply(round).outcome, Outcome::Released { deleted: false, .. }));
    let monitor = node.server.monitor();
    hold.release();
    wait_until("the late acquire is executed", AT_ONCE, || {
        monitor.requests().iter().any(|line| line.args.contains(&"late:1".to_owned()))
    });
    stays_true("the aborted attempt sets no key", Duration::from_millis(100), || !node.exists());
    assert_eq!(node.server.cli(&["HGET", "{job}:redleader", "token"]).text(), TOKEN.to_string());
}

#[test]
#[ignore = "needs redis"]
fn a_release_is_pipelined_on_the_connection_of_its_acquire() {
    let mut node = proxied_node();
    let hold = node.proxy.hold(Direction::Reply, b"own:1");
    node.lock_client.set_live(Some(ATTEMPT));
    let acquired = node.lock_client.send(ATTEMPT, acquire("own:1", TOKEN));
    let connection = hold.caught(AT_ONCE);
    node.lock_client.set_live(None);
    let released = node.lock_client.send(ATTEMPT, release("own:1", TOKEN, Ended::Aborted));
    wait_until("the release is executed behind the acquire", AT_ONCE, || !node.exists());
    let seen = node.commands_with("own:1");
    assert_eq!(seen.iter().map(|seen| seen.connection).collect::<Vec<_>>(), [connection; 2]);
    hold.release();
    assert!(matches!(node.lock_client.reply(acquired).outcome, Outcome::Answer(_)));
    assert!(matches!(node.lock_client.reply(released).outcome, Outcome::Released { deleted: true, .. }));
}

#[test]
#[ignore = "needs redis"]
fn the_first_release_on_a_server_takes_effect_without_any_reply() {
    let server = Server::start(Flavour::Redis70, ServerOptions::new());
    let proxy = Proxy::start(&server.address());
    let mut lock_client = LockClient::connected("job", patient(&proxy.url()));
    wait_until("the quarantine ends", AT_ONCE, || !lock_client.answer(lock_check()).quarantined);
    let hold = proxy.hold(Direction::Reply, b"own:1");
    lock_client.set_live(Some(ATTEMPT));
    lock_client.send(ATTEMPT, acquire("own:1", TOKEN));
    hold.caught(AT_ONCE);
    lock_client.set_live(None);
    lock_client.send(ATTEMPT, release("own:1", TOKEN, Ended::Aborted));
    let until = || server.cli(&["HGET", "{job}:redleader", "until"]).text();
    wait_until("the release is executed", AT_ONCE, || until() == "0");
}

/// A replaced connection stays open for one node timeout, and carries the release of its acquire while there is no new
/// connection (rules 15 and 16).
#[test]
#[ignore = "needs redis"]
fn a_timed_out_connection_carries_the_release_and_closes_one_node_timeout_later() {
    let mut node = proxied_node();
    let before = node.clients();
    let hold = node.proxy.hold(Direction::Reply, b"slow:1");
    // Hold back the handshake, so that there is no new connection yet.
    let handshake = node.proxy.hold(Direction::Request, b"cluster");

    // The node grants the lock but its reply never arrives, so the connection is silent and gets replaced.
    node.lock_client.set_live(Some(ATTEMPT));
    let round = node.lock_client.send(ATTEMPT, acquire("slow:1", TOKEN));
    let old = hold.caught(AT_ONCE);
    let reply = node.lock_client.reply(round);
    assert_eq!(reply.outcome, Outcome::Failed(Kind::Timeout));
    assert_eq!(node.lock_client.down(), Kind::Timeout);

    // The release follows its acquire and contains the whole script, because there is no time to wait for NOSCRIPT.
    node.lock_client.send(ATTEMPT, release("slow:1", TOKEN, Ended::Aborted));
    let seen = eventually("the release is written", AT_ONCE, || node.commands_with("aborted").pop());
    assert_eq!((seen.connection, seen.name.as_str()), (old, "EVAL"));

    // The number of clients is back at its old value once the new connection is open and the old one is closed.
    handshake.release();
    node.lock_client.wait_up();
    wait_until("the old connection is closed", AT_ONCE, || node.clients() == before);
    assert!(clock::now().since(reply.received) >= NODE_TIMEOUT, "closed too early");

    // The release has taken effect, although its reply was never read.
    assert_eq!(node.lock_client.verdict(lock_check()), Verdict::Free);
    hold.release();
}

/// A release uses the current connection, even if its acquire is still unanswered on a replaced one (rule 15).
#[test]
#[ignore = "needs redis"]
fn a_release_does_not_follow_its_acquire_into_a_dead_connection() {
    const PATIENCE: Duration = Duration::from_secs(60);
    const NODE_TIMEOUT_MS: u64 = 450;
    let timers = ["--ttl", "2s", "--renew-every", "500ms", "--node-timeout", &format!("{NODE_TIMEOUT_MS}ms")];
    let others = Servers::start(2);
    let server = Server::start(Flavour::Redis70, ServerOptions::new());

    // The dead connection stays open for two node timeouts. On a busy host the release may miss that window.
    let (_running, dead, release) = eventually("a release while the dead connection is open", PATIENCE, || {
        // The acquire never reaches the third node, and blocks all later requests on its connection.
        let proxy = Proxy::start(&server.address());
        let hold = proxy.hold(Direction::Request, b"holder:");
        let urls = [others.urls(), vec![proxy.url()]].concat();
        let leader = ReplicaOptions::new("job", "holder", &urls).args(timers).start();
        let dead = hold.caught(PATIENCE);

        // The other two nodes are a quorum, so the replica wins and then replaces the silent connection.
        let is_held = || server.cli(&["EXISTS", "job"]).int() == Some(1);
        leader.wait_elected(1, PATIENCE);
        wait_until("an extend sets the key over a new connection", PATIENCE, is_held);

        // The shutdown releases the lock. A release that is too late to have a choice of connections proves nothing.
        leader.term();
        let first =
            |word: &[u8]| proxy.seen().into_iter().find(|seen| seen.args.iter().any(|arg| arg.starts_with(word)));
        let release = eventually("the release is written", PATIENCE, || first(b"released"));
        let is_in_time = release.boot_ms < first(b"holder:")?.boot_ms + NODE_TIMEOUT_MS * 3 / 2;
        is_in_time.then_some(((proxy, leader), dead, release))
    });

    // The node sets `over` to the released token, which distinguishes the release from an expiry.
    assert_ne!(release.connection, dead, "the release is lost, and the node stays blocked");
    let is_over = || release.has(&server.cli(&["HGET", "{job}:redleader", "over"]).text());
    wait_until("the node has executed the release", PATIENCE, is_over);
}

#[test]
#[ignore = "needs redis"]
fn a_release_uses_the_new_connection_after_a_reset() {
    let mut node = proxied_node();
    node.lock_client.set_live(Some(ATTEMPT));
    let round = node.lock_client.send(ATTEMPT, acquire("gone:1", TOKEN));
    assert!(matches!(node.lock_client.reply(round).outcome, Outcome::Answer(_)));
    node.proxy.reset();
    node.lock_client.wait_up();
    let round = node.lock_client.send(ATTEMPT, release("gone:1", TOKEN, Ended::Aborted));
    assert!(matches!(node.lock_client.reply(round).outcome, Outcome::Released { deleted: true, .. }));
}

#[test]
#[ignore = "needs redis"]
fn at_most_one_round_and_one_release_are_in_flight_and_the_newest_round_waits() {
    let mut node = proxied_node();
    let hold = node.proxy.hold(Direction::Reply, b"free");
    let first = node.lock_client.send(0, lock_check());
    hold.caught(AT_ONCE);
    let second = node.lock_client.send(0, lock_check());
    let third = node.lock_client.send(0, lock_check());
    let replaced = node.lock_client.reply(second);
    assert_eq!(replaced.outcome, Outcome::Unsent);
    assert_eq!(replaced.sent, replaced.received, "it was never written");
    assert_eq!(node.proxy.count("EVALSHA"), 1);
    let releases: Vec<u64> =
        (0..3).map(|n| node.lock_client.send(ATTEMPT, release("x:1", TOKEN + n, Ended::Aborted))).collect();
    wait_until("one release is written", AT_ONCE, || node.proxy.count("EVALSHA") == 2);
    stays_true("one round and one release", Duration::from_millis(50), || node.proxy.count("EVALSHA") == 2);
    hold.release();
    for round in [first, third] {
        assert!(matches!(node.lock_client.reply(round).outcome, Outcome::Answer(_)));
    }
    for round in releases {
        assert!(matches!(node.lock_client.reply(round).outcome, Outcome::Released { .. }));
    }
    assert_eq!(node.proxy.count("EVALSHA"), 5);
}

#[test]
#[ignore = "needs redis"]
fn every_release_that_cannot_be_written_is_answered_and_only_a_few_wait() {
    let mut node = proxied_node();
    node.proxy.set(Mode::Blackhole);
    let rounds: Vec<u64> =
        (0..9).map(|n| node.lock_client.send(ATTEMPT, release("x:1", TOKEN + n, Ended::Aborted))).collect();
    for round in rounds {
        assert_eq!(node.lock_client.reply(round).outcome, Outcome::Failed(Kind::Timeout));
    }
}

#[test]
#[ignore = "needs redis"]
fn a_flushed_script_is_sent_whole_within_the_same_timeout() {
    let mut node = proxied_node();
    node.server.cli(&["SCRIPT", "FLUSH"]);
    assert_eq!(node.lock_client.verdict(acquire("a:1", TOKEN)), Verdict::Granted);
    assert_eq!(node.lock_client.verdict(extend("a:1", TOKEN)), Verdict::Extended);
    assert!(node.lock_client.deleted(release("a:1", TOKEN, Ended::Released)));
    let names: Vec<String> = node.commands_with("a:1").into_iter().map(|seen| seen.name).collect();
    assert_eq!(names, ["EVALSHA", "EVAL"].repeat(3));
    assert_eq!(node.proxy.count("SCRIPT"), 0);
}

/// A request that still waits for its connection is dropped when its attempt is abandoned, so it leaves no grant to
/// clean up (rules 14 and 16).
#[test]
#[ignore = "needs redis"]
fn requests_of_an_abandoned_attempt_are_not_sent() {
    let mut node = proxied_node();

    // After NOSCRIPT, the whole script is not sent.
    node.server.cli(&["SCRIPT", "FLUSH"]);
    let hold = node.proxy.hold(Direction::Reply, b"NOSCRIPT");
    node.lock_client.set_live(Some(ATTEMPT));
    let round = node.lock_client.send(ATTEMPT, acquire("over:1", TOKEN));
    hold.caught(AT_ONCE);
    node.lock_client.set_live(None);
    hold.release();
    assert_eq!(node.lock_client.reply(round).outcome, Outcome::Unsent);

    // A request that is queued behind a lock check is not sent either.
    assert!(matches!(node.lock_client.ask(lock_check()), Outcome::Answer(_)));
    let hold = node.proxy.hold(Direction::Reply, b"free");
    let first = node.lock_client.send(0, lock_check());
    hold.caught(AT_ONCE);
    node.lock_client.set_live(Some(6));
    let round = node.lock_client.send(6, extend("over:2", TOKEN));
    node.lock_client.set_live(Some(7));
    let reply = node.lock_client.reply(round);
    assert_eq!((reply.outcome, reply.sent), (Outcome::Unsent, reply.received));

    // The connection is usable again, so a request that was still queued would be sent now.
    hold.release();
    assert!(matches!(node.lock_client.reply(first).outcome, Outcome::Answer(_)));
    assert_eq!(node.lock_client.verdict(lock_check()), Verdict::Free);

    // The node has received only the request that it answered with NOSCRIPT.
    let names: Vec<String> = node.commands_with("over:1").into_iter().map(|seen| seen.name).collect();
    assert_eq!(names, ["EVALSHA"]);
    assert!(node.commands_with("over:2").is_empty() && !node.exists());
}

#[test]
#[ignore = "needs redis"]
fn a_request_in_flight_on_a_lost_connection_fails_and_is_not_resent() {
    let mut node = proxied_node();
    let hold = node.proxy.hold(Direction::Request, b"lost:1");
    node.lock_client.set_live(Some(ATTEMPT));
    let round = node.lock_client.send(ATTEMPT, acquire("lost:1", TOKEN));
    hold.caught(AT_ONCE);
    node.proxy.reset();
    let reply = node.lock_client.reply(round);
    assert_eq!(reply.outcome, Outcome::Failed(Kind::Connect));
    assert!(reply.received.since(reply.sent) < NODE_TIMEOUT, "the reset must be detected at once");
    assert_eq!(node.lock_client.down(), Kind::Connect);
    assert!(matches!(node.lock_client.event(), NodeEvent::Up { .. }));
    assert_eq!(node.lock_client.verdict(lock_check()), Verdict::Free);
    assert_eq!(node.commands_with("lost:1").len(), 1);
    hold.release();
}

#[test]
fn reconnects_happen_once_per_round_and_renew_interval_and_are_rate_limited() {
    let fake = Fake::start(|_| Answer::Close);
    let mut lock_client = LockClient::start("job", vec![settings(&fake.url())]);
    let dials = || fake.calls().iter().filter(|call| call.name == "INFO").count();
    assert_eq!(lock_client.down(), Kind::Connect);
    let_time_pass("reconnects are counted", REDIAL * 4);
    let idle_dials = dials();
    assert!((4..=6).contains(&idle_dials), "{idle_dials} dials in four periods");
    for _ in 0..5 {
        let_time_pass("a connect error is cached for 10 ms", Duration::from_millis(15));
        assert_eq!(lock_client.failure(lock_check()), Kind::Connect);
    }
    let new_dials = dials() - idle_dials;
    assert!((5..=7).contains(&new_dials), "{new_dials} dials for five rounds");
    let before = clock::now();
    for _ in 0..200 {
        assert_eq!(lock_client.failure(lock_check()), Kind::Connect);
    }
    let most = clock::now().since(before).as_millis() / 10 + 2;
    let new_dials = dials() - idle_dials - new_dials;
    assert!(new_dials as u128 <= most, "{new_dials} dials, at most {most} in that time");
    assert_eq!(lock_client.events(), [], "the outage must be reported only once");
}

#[test]
#[ignore = "needs redis"]
fn requests_that_wait_for_a_connection_fail_with_it_or_at_their_timeout() {
    // The server is silent. The connection attempt fails after one second, and the request after its node timeout.
    let fake = Fake::start(|_| Answer::Silence);
    let mut lock_client = LockClient::start("job", vec![settings(&fake.url())]);
    let before = clock::now();
    assert_eq!(lock_client.failure(lock_check()), Kind::Timeout);
    let waited = clock::now().since(before);
    assert!(waited >= NODE_TIMEOUT - Duration::from_millis(5) && waited < NODE_TIMEOUT + LATE, "{waited:?}");
    assert_eq!(lock_client.down(), Kind::Timeout);
    // If the connection is refused, the request fails at once.
    let node = proxied_node();
    node.proxy.set(Mode::Refuse);
    let mut lock_client = LockClient::start("job", vec![settings(&node.proxy.url())]);
    let before = clock::now();
    assert_eq!(lock_client.failure(lock_check()), Kind::Connect);
    assert!(clock::now().since(before) < NODE_TIMEOUT);
}
