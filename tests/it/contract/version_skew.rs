//! Version skew. Compares today's scripts with the requests and stored state in `tests/fixtures/wire.toml`, and runs
//! replicas of two versions on one lock.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use redleader::internals::backend::NodeUrl;
use redleader::internals::backend::script::Scripts;
use redleader_core::name::{LockName, Owner};
use redleader_core::reply::{Claim, Ended, Operation};
use serde::Deserialize;

use crate::lock_client::{acquire, extend, lock_check, observe, release};
use test_support::{
    BRIEF, Checker, Flavour, OverlapMeter, Replica, ReplicaOptions, Server, ServerOptions, Servers, Value, assert_safe,
    binary, figure, resp, run, setting, wait_until,
};

const LOCK: &str = "job";
/// The fields of a reply, in today's order. Each version parses only the replies to its own scripts, so the order may
/// differ between versions.
const REPLY_FIELDS: [&str; 10] =
    ["verdict", "quarantined", "owner_token", "left", "token", "over", "ttl", "time_us", "run", "owner"];
const RUN_ID: &str = "fedcba9876543210fedcba9876543210fedcba98";

/// The released wire format.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Fixture {
    keys: Vec<String>,
    channel: String,
    nodes: Vec<String>,
    list: String,
    scripts: BTreeMap<String, Script>,
    replies: BTreeMap<String, Vec<String>>,
    state: BTreeMap<String, String>,
    examples: BTreeMap<String, Example>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Script {
    argv: Vec<String>,
    verdicts: BTreeSet<String>,
    reply: String,
}

/// A stored state, and the lock's key if it exists.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Example {
    key: Option<String>,
    left: Option<u64>,
    state: BTreeMap<String, String>,
}

fn fixture() -> Fixture {
    toml::from_str(include_str!("../../fixtures/wire.toml")).unwrap()
}

fn scripts(fixture: &Fixture) -> Scripts {
    let nodes: Vec<NodeUrl> = fixture.nodes.iter().map(|url| NodeUrl::parse(url).unwrap()).collect();
    Scripts::new(&LockName::parse(LOCK).unwrap(), nodes.iter())
}

/// Returns the name of an operation's script.
fn script_of(operation: &Operation) -> &'static str {
    match operation {
        Operation::Check { .. } => "look",
        Operation::Observe { .. } => "observe",
        Operation::Acquire(_) => "acquire",
        Operation::Extend(_) => "extend",
        Operation::Release { .. } => "release",
        Operation::Survey | Operation::Plain(_) => panic!("not an election script"),
    }
}

/// A dedicated server that runs today's scripts. Its replies are checked against the fixture.
struct ScriptRunner<'a> {
    fixture: &'a Fixture,
    server: Server,
    client: resp::Client,
    scripts: Scripts,
    seen: BTreeMap<&'static str, BTreeSet<String>>,
}

impl<'a> ScriptRunner<'a> {
    fn start(fixture: &'a Fixture, flavour: Flavour) -> Self {
        let server = Server::start(flavour, ServerOptions::new());
        let client = server.client().unwrap();
        Self { fixture, server, client, scripts: scripts(fixture), seen: BTreeMap::new() }
    }

    /// Runs an operation and returns the fields of the reply, keyed by their names in the fixture.
    #[track_caller]
    fn ask(&mut self, operation: &Operation) -> BTreeMap<String, String> {
        let name = script_of(operation);
        let call = self.scripts.call(operation, "").unwrap().whole();
        self.client.send(&call.get_packed_command()).unwrap();
        let reply = self.client.read().unwrap().text();
        let script = &self.fixture.scripts[name];
        let parts = if script.reply == "released" { &["verdict", "time_us"][..] } else { &REPLY_FIELDS };
        let values = reply.splitn(parts.len(), ' ').map(str::to_owned);
        let named: BTreeMap<String, String> = parts.iter().map(|&part| part.to_owned()).zip(values).collect();
        let fields = &self.fixture.replies[&script.reply];
        assert_eq!(named.len(), fields.len(), "{name}: {reply:?}");
        for field in fields {
            let (field, form) = field.split_once(": ").unwrap();
            let value = Value::Bulk(Some(named[field].clone().into_bytes()));
            assert!(has_format(&value, form), "{name}: {field} is {value:?}, and {form} is expected");
        }
        let verdict = named["verdict"].clone();
        assert!(script.verdicts.contains(&verdict), "{name} answers {verdict}");
        self.seen.entry(name).or_default().insert(verdict);
        named
    }

    #[track_caller]
    fn assert_verdict(&mut self, operation: &Operation, verdict: &str) {
        let reply = self.ask(operation);
        assert_eq!(reply["verdict"], verdict, "{operation:?}: {reply:?}");
    }

    /// Stores an example state, and the lock's key if the example has one.
    fn write(&self, name: &str) -> &'a Example {
        let example = &self.fixture.examples[name];
        self.server.cli(&["FLUSHALL"]);
        let time = self.server.cli(&["TIME"]);
        let now = time.list()[0].int().unwrap() * 1000 + time.list()[1].int().unwrap() / 1000;
        let info = self.server.cli(&["INFO", "server"]).text();
        let run = info.lines().find_map(|line| line.strip_prefix("run_id:")).unwrap();
        let mut words = vec!["HSET".to_owned(), self.fixture.keys[1].clone()];
        for (field, value) in &example.state {
            let value = match (value.strip_prefix("NOW"), value.as_str()) {
                (Some(offset), _) => (now + offset.parse::<i64>().unwrap()).to_string(),
                (None, "RUN") => run.to_owned(),
                (None, "LIST") => self.fixture.list.clone(),
                (None, other) => other.to_owned(),
            };
            words.extend([field.clone(), value]);
        }
        self.server.cli(&words.iter().map(String::as_str).collect::<Vec<_>>());
        if let (Some(key), Some(left)) = (&example.key, example.left) {
            self.server.cli(&["SET", &self.fixture.keys[0], key, "PX", &left.to_string()]);
        }
        example
    }

    fn state(&self) -> BTreeMap<String, Value> {
        let all = self.server.cli(&["HGETALL", &self.fixture.keys[1]]);
        all.list().chunks(2).map(|pair| (pair[0].text(), pair[1].clone())).collect()
    }
}

/// Returns true if a value has the given format, as the fixture defines it.
fn has_format(value: &Value, form: &str) -> bool {
    let Value::Bulk(Some(bytes)) = value else { return false };
    let text = String::from_utf8_lossy(bytes);
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let is_hex = |text: &str, length| text.len() == length && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    match form {
        "bit" => matches!(&*text, "0" | "1"),
        "digits" => is_digits(&text),
        "digits-" => is_digits(&text) || text == "-1",
        "digits?" => is_digits(&text) || text.is_empty(),
        "hex12" => is_hex(&text, 12),
        "hex40" => is_hex(&text, 40),
        "hashes" => text.split(',').all(|hash| is_hex(hash, 8)),
        "owner" => text.split_once(':').is_some_and(|(identity, nonce)| !identity.is_empty() && !nonce.is_empty()),
        "owner?" => true,
        "word" => text.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-'),
        exactly => text == exactly,
    }
}

/// Also checks that a script declares every key that it accesses.
#[test]
fn requests_have_the_released_format() {
    let fixture = &fixture();
    let scripts = scripts(fixture);
    assert_eq!((scripts.keys(), scripts.channel()), (fixture.keys.to_vec(), fixture.channel.clone()));
    assert_eq!(scripts.list(), fixture.list);
    let count = fixture.nodes.len().to_string();
    let list = fixture.list.as_str();
    let operations = [acquire("a:1", 7), extend("a:1", 7), release("a:1", 7, Ended::Released), lock_check(), observe()];
    for operation in operations.iter().chain([&release("a:1", 7, Ended::Aborted)]) {
        let name = script_of(operation);
        let packed = scripts.call(operation, RUN_ID).unwrap().whole().get_packed_command();
        let (command, _) = resp::parse(&packed).unwrap().unwrap();
        let words: Vec<String> = command.list().iter().map(Value::text).collect();
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let aborted = matches!(operation, Operation::Release { ended: Ended::Aborted, .. });
        let argv = fixture.scripts[name].argv.iter().map(|argument| match argument.as_str() {
            "owner" => "a:1",
            "ttl" => "500",
            "token" => "7",
            "quarantine" => "200",
            "run_id" => RUN_ID,
            "n" => count.as_str(),
            "list" => list,
            "outcome" if aborted => "aborted",
            "outcome" => "released",
            other => panic!("{other} of {name}"),
        });
        let keys = fixture.keys.iter().map(String::as_str);
        let expected: Vec<&str> = ["2"].into_iter().chain(keys).chain(argv).collect();
        assert_eq!((words[0], &words[2..]), ("EVAL", &expected[..]), "{name}");
    }
}

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn replies_and_stored_state_have_the_released_format() {
    let fixture = &fixture();
    for flavour in Flavour::ALL {
        let mut runner = ScriptRunner::start(fixture, flavour);
        runner.assert_verdict(&observe(), "free");
        runner.assert_verdict(&acquire("a:1", 7), "quarantined");
        wait_until("the quarantine ends", BRIEF, || runner.ask(&lock_check())["quarantined"] == "0");
        runner.assert_verdict(&lock_check(), "free");
        runner.assert_verdict(&acquire("a:1", 7), "granted");
        runner.assert_verdict(&acquire("b:1", 8), "held");
        runner.assert_verdict(&extend("a:1", 7), "extended");
        let state = runner.state();
        for (field, form) in &fixture.state {
            let value = state.get(field).unwrap_or_else(|| panic!("no {field} in {state:?}"));
            assert!(has_format(value, form), "{field} is {value:?}, and {form} is expected");
        }
        assert_eq!(runner.server.cli(&["DBSIZE"]).int(), Some(2), "expected exactly two keys");
        assert_eq!(runner.server.cli(&["GET", &fixture.keys[0]]).text(), "a:1");
        let left = runner.server.cli(&["PTTL", &fixture.keys[0]]).int().unwrap();
        assert!((1..=500).contains(&left) && runner.server.cli(&["PTTL", &fixture.keys[1]]).int() == Some(-1));
        runner.assert_verdict(&lock_check(), "seen");
        runner.assert_verdict(&observe(), "seen");
        runner.assert_verdict(&extend("b:1", 8), "lost-owner");
        runner.server.cli(&["DEL", &fixture.keys[0]]);
        runner.assert_verdict(&extend("a:1", 7), "refilled");
        runner.assert_verdict(&release("a:1", 7, Ended::Released), "deleted");
        runner.assert_verdict(&release("a:1", 7, Ended::Aborted), "absent");
        runner.assert_verdict(&extend("a:1", 7), "lost-over");
        runner.assert_verdict(&acquire("b:1", 7), "outdated");
        runner.server.cli(&["HSET", &fixture.keys[1], "v", "2"]);
        for operation in [acquire("a:2", 9), extend("a:2", 9), lock_check(), observe()] {
            runner.assert_verdict(&operation, "newer");
        }
        for (name, script) in &fixture.scripts {
            assert_eq!(runner.seen[name.as_str()], script.verdicts, "every verdict of {name} is covered");
        }
    }
}

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn a_state_that_a_released_version_left_is_understood() {
    let fixture = &fixture();
    for flavour in Flavour::ALL {
        let mut runner = ScriptRunner::start(fixture, flavour);
        let example = runner.write("held");
        let number = |field: &str| example.state[field].parse::<u64>().unwrap();
        let (token, over, owner) = (number("token"), number("over"), example.state["owner"].as_str());
        let claim = |owner: &str, token| Claim {
            owner: Owner::found(owner),
            ttl: Duration::from_secs(8),
            token,
            quarantine: Duration::from_millis(8800),
        };
        // Read-only operations also return the full state.
        for operation in [observe(), lock_check()] {
            let reply = runner.ask(&operation);
            let fields = ["verdict", "owner", "owner_token", "token", "over", "ttl", "quarantined"];
            let (token, over) = (token.to_string(), over.to_string());
            assert_eq!(fields.map(|field| reply[field].as_str()), ["seen", owner, &token, &token, &over, "8000", "0"]);
            let left: u64 = reply["left"].parse().unwrap();
            assert!(left > 0 && left <= example.left.unwrap(), "{reply:?}");
        }
        // The holder keeps the lock and may extend and release it. Its token is never reused.
        runner.assert_verdict(&Operation::Acquire(claim("b:1", token + 1)), "held");
        runner.assert_verdict(&Operation::Extend(claim(owner, token)), "extended");
        runner.assert_verdict(&release(owner, token, Ended::Released), "deleted");
        runner.assert_verdict(&Operation::Acquire(claim("b:1", token)), "outdated");
        runner.assert_verdict(&Operation::Acquire(claim("b:1", token + 1)), "granted");
        // If the key is missing before its expiry, other replicas wait and the holder refills it.
        runner.write("evicted");
        runner.assert_verdict(&Operation::Acquire(claim("b:1", token + 1)), "held");
        runner.assert_verdict(&Operation::Extend(claim(owner, token)), "refilled");
        // After a release, a late extend restores nothing, and the next leader needs a larger token.
        runner.write("released");
        runner.assert_verdict(&Operation::Extend(claim(owner, token)), "lost-over");
        runner.assert_verdict(&Operation::Acquire(claim("b:1", token)), "outdated");
        runner.assert_verdict(&Operation::Acquire(claim("b:1", token + 1)), "granted");
        // After a server restart, the node has no vote but still reports the token.
        runner.write("forgotten");
        let reply = runner.ask(&Operation::Acquire(claim("b:1", token + 1)));
        assert_eq!((reply["verdict"].as_str(), reply["quarantined"].as_str()), ("quarantined", "1"));
        assert_eq!(reply["token"], token.to_string());
    }
}

/// Returns the last release (`REDLEADER_LAST_BIN`) and a description of both versions.
pub fn last_release() -> (PathBuf, String) {
    let version = |path: &PathBuf| {
        let mut command = Command::new(path);
        command.arg("--version");
        let output = run("--version", command, BRIEF);
        assert_eq!(output.code, 0, "{output:?}");
        output.stdout.trim().to_owned()
    };
    let path = PathBuf::from(setting("REDLEADER_LAST_BIN").expect("REDLEADER_LAST_BIN is unset: use make test-all"));
    let text = format!("{} (REDLEADER_LAST_BIN) and {}", version(&path), version(&binary()));
    (path, text)
}

#[test]
#[ignore = "needs release"]
fn a_replica_of_the_last_release_and_one_of_this_build_elect_and_exclude_each_other() {
    let (last, versions) = last_release();
    let servers = Servers::start(3);
    let start = |identity: &str, binary: &PathBuf| {
        let options = ReplicaOptions::new(LOCK, identity, &servers.urls()).binary(binary.clone());
        options.args(["--ttl", "1s", "--node-timeout", "200ms"]).start()
    };
    let binaries = [last, binary()];
    let mut all: Vec<Replica> = vec![start("last-0", &binaries[0])];
    all[0].wait_elected(1, BRIEF);
    let mut meter = OverlapMeter::of(all.iter());
    let mut token = 0;
    // The versions lead in turn. The leader exits gracefully or is killed, and the other version takes over.
    for round in 1..=8 {
        let identity = format!("{}-{round}", ["last", "this"][round % 2]);
        let restarted = start(&identity, &binaries[round % 2]);
        meter.watch(&restarted.address());
        let leader = all.last().unwrap();
        let own = leader.leader_json()["token"].as_u64().unwrap();
        assert_safe!(own > token, "{own} after {token}");
        token = own;
        // The standby reads the holder and the token from the other version's lock.
        wait_until("the new replica sees the holder and its token", BRIEF, || {
            let report = restarted.leader_json();
            let is_right = report["holder"] == leader.identity() && report["holderKind"] == "redleader";
            is_right && report["token"] == token && report["leading"] == false
        });
        assert!(leader.leads() && !restarted.leads());
        if round <= 4 {
            leader.term();
            assert_eq!(leader.wait_exit(BRIEF), 0);
        } else {
            leader.kill9();
        }
        restarted.wait_elected(1, BRIEF);
        all.push(restarted);
    }
    assert!(meter.finish() > 0, "no replica was ever ready");
    Checker::check_replicas(&all).assert_clean("handovers between two versions");
    figure("the two versions", &versions);
}

#[test]
#[ignore = "needs release"]
fn a_replica_of_the_last_release_leaves_a_lock_to_the_named_one() {
    const HANDOVERS: usize = 20;
    let (last, _) = last_release();
    let servers = Servers::start(3);
    let start = |identity: &str, binary: PathBuf| {
        ReplicaOptions::new(LOCK, identity, &servers.urls()).binary(binary).args(["--ttl", "3s"]).start()
    };
    let pair = [start("a", binary()), start("b", binary())];
    wait_until("one of them leads", BRIEF, || pair.iter().any(Replica::leads));
    let old = start("old", last);
    for _ in 0..HANDOVERS {
        let leader = pair.iter().position(Replica::leads).expect("a or b leads");
        let (leader, next) = (&pair[leader], &pair[1 - leader]);
        for standby in [next, &old] {
            wait_until("the standby sees the holder", BRIEF, || standby.leader_json()["holder"] == leader.identity());
        }
        let resigned = leader.command(&["resign", "--to", next.identity(), "--for", "0s"]);
        assert_eq!(resigned.code, 0, "{resigned:?}");
        wait_until("the named replica leads", BRIEF, || next.leads());
    }
    assert!(old.logged("elected").is_empty());
}
