//! Compares the Redis node of the simulator and the model checker with real servers. Both get the same operations, and
//! must have the same reply, keys and state after each one.

use std::collections::BTreeMap;
use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::{Just, Strategy};
use proptest::prop_oneof;
use proptest::test_runner::{Config, RngAlgorithm, TestCaseError, TestError, TestRng, TestRunner};
use redleader::internals::backend::script::{self, Scripts};
use redleader_core::name::{LockName, Owner};
use redleader_core::reply::{Answer, Claim, Ended, Kind, Operation, Outcome, RunId, Successor};

use crate::lock_client::{claim, settings};
use crate::servers::histories::{demote, promote};
use test_support::resp::{self, Client};
use test_support::{
    Data, Flavour, Port, Rng, Server, ServerOptions, Value, figure, let_time_pass, numeric_setting, scale,
};

use test_model::mutant::{Component, Mutant};
use test_model::node::{Lock, NodeState, State, apply};

const LOCK: &str = "job";
const STATE: &str = "{job}:redleader";
/// The server and the test read the clock at slightly different moments.
const TOLERANCE_MS: u64 = 2;
const MAX_STEPS: usize = 60;
const OWNERS: [&str; 3] = ["a:1", "b:1", "c:1"];
const TTLS: [u64; 4] = [4, 15, 60, 5_000];
const QUARANTINES: [u64; 4] = [1, 5, 40, 6_000];
/// The replies that a run must cover.
const REQUIRED_REPLIES: [&str; 14] = [
    "Granted",
    "Held",
    "Quarantined",
    "Outdated",
    "Extended",
    "Refilled",
    "LostOver",
    "LostOwner",
    "Seen",
    "Free",
    "Deleted",
    "Absent",
    "bad-state",
    "oom",
];
const CLOCK_TOKEN: u64 = 1_795_988_714_504_742;

/// A script that reads the two keys and the time after an operation.
const PROBE: &str = "local time = redis.call('TIME') \
    return { redis.call('GET', KEYS[1]), redis.call('PTTL', KEYS[1]), redis.call('HGETALL', KEYS[2]), \
             time[1], time[2] }";

#[derive(Clone, Debug)]
enum Step {
    Ask(Operation),
    Other(Act),
    Replication(Change),
}

/// A replication event on the server, or a stored state that does not record one.
#[derive(Clone, Copy, Debug)]
enum Change {
    /// Turns the server into a replica that accepts writes.
    Demote,
    Promote,
    ForgetPromotion,
    DeletePromotedField,
}

/// An action of other clients or of the environment.
#[derive(Clone, Copy, Debug)]
enum Act {
    Wait {
        ms: u64,
    },
    DeleteLock,
    DeleteState,
    FlushAll,
    FlushScripts,
    /// Like go-redsync, these set the key only if it is missing, and delete only their own value.
    ForeignSet {
        ttl: u64,
    },
    ForeignDelete,
    /// A manual `SET`, which overwrites any value and has no expiry.
    Overwrite,
    /// The effects of a clock that stepped back: a key, a grant or a marker with a time in the future.
    LongKey,
    LongGrant,
    LongMarker,
    Unreadable,
    FillMemory,
    FreeMemory,
    Restart {
        data: Data,
    },
}

fn token() -> impl Strategy<Value = u64> {
    prop_oneof![4 => 1..8_u64, 1 => (0..3_u64).prop_map(|more| CLOCK_TOKEN + more), 1 => Just((1 << 53) - 1)]
}

fn millis<const N: usize>(items: [u64; N]) -> impl Strategy<Value = Duration> {
    proptest::sample::select(items.to_vec()).prop_map(Duration::from_millis)
}

fn owner() -> impl Strategy<Value = Owner> {
    proptest::sample::select(OWNERS.to_vec()).prop_map(Owner::found)
}

/// Generates a successor for some releases. Most have none.
fn successor() -> impl Strategy<Value = Option<Successor>> {
    let replica = proptest::sample::select(vec!["a:", "b:", "c:"]).prop_map(Owner::found);
    let named = (prop_oneof![replica, owner()], millis(TTLS)).prop_map(|(owner, within)| Successor { owner, within });
    proptest::option::weighted(0.3, named)
}

fn ask() -> impl Strategy<Value = Operation> {
    let claim = || {
        let claim = (owner(), millis(TTLS), token(), millis(QUARANTINES));
        claim.prop_map(|(owner, ttl, token, quarantine)| Claim { owner, ttl, token, quarantine })
    };
    let ended = proptest::sample::select(vec![Ended::Aborted, Ended::Released]);
    prop_oneof![
        8 => millis(QUARANTINES).prop_map(|quarantine| Operation::Check { quarantine }),
        3 => millis(QUARANTINES).prop_map(|quarantine| Operation::Observe { quarantine }),
        24 => claim().prop_map(Operation::Acquire),
        16 => claim().prop_map(Operation::Extend),
        10 => (owner(), token(), ended, successor()).prop_map(|(owner, token, ended, successor)| {
            Operation::Release { owner, token, ended, successor }
        }),
    ]
}

fn act() -> impl Strategy<Value = Act> {
    prop_oneof![
        10 => (1..20_u64).prop_map(|ms| Act::Wait { ms }),
        3 => Just(Act::DeleteLock),
        1 => Just(Act::DeleteState),
        1 => Just(Act::FlushAll),
        1 => Just(Act::FlushScripts),
        2 => proptest::sample::select(TTLS.to_vec()).prop_map(|ttl| Act::ForeignSet { ttl }),
        1 => Just(Act::ForeignDelete),
        1 => Just(Act::Overwrite),
        2 => Just(Act::LongKey),
        2 => Just(Act::LongGrant),
        1 => Just(Act::LongMarker),
        1 => Just(Act::Unreadable),
        1 => Just(Act::FillMemory),
        2 => Just(Act::FreeMemory),
        1 => prop_oneof![Just(Data::Lost), Just(Data::Kept)].prop_map(|data| Act::Restart { data }),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![2 => ask().prop_map(Step::Ask), 1 => act().prop_map(Step::Other)]
}

/// The contents of the two keys.
struct ServerKeys {
    /// The server's time after the operation, in microseconds. `before` is its time before the operation.
    time: u64,
    before: u64,
    lock: Option<Lock>,
    fields: Vec<(String, String)>,
}

impl ServerKeys {
    fn read(before: &Value, probe: &Value) -> Self {
        let [owner, left, fields, seconds, rest] = probe.list() else { panic!("{probe:?}") };
        let micros = |pair: [&Value; 2]| {
            let [seconds, micros] = pair.map(|value| value.text().parse::<u64>().unwrap());
            seconds * 1_000_000 + micros
        };
        let (time, before) = (micros([seconds, rest]), micros([&before.list()[0], &before.list()[1]]));
        let expires = u64::try_from(left.int().unwrap()).ok().map(|left| time / 1000 + left);
        let lock = (!owner.is_nil()).then(|| Lock { owner: Owner::found(&owner.text()), expires });
        let mut fields: Vec<_> = fields.list().chunks(2).map(|pair| (pair[0].text(), pair[1].text())).collect();
        fields.sort_unstable();
        Self { time, before, lock, fields }
    }
}

/// A real server and its simulated counterpart.
struct NodePair {
    server: Server,
    client: Client,
    scripts: Scripts,
    node: NodeState,
    run: String,
    /// The values that states record for promotions, indexed by promotion number.
    promotions: Vec<String>,
    /// The address of its primary, while it is a replica.
    primary: Option<Port>,
    steps: u64,
    /// The count of each reply, to detect histories with poor coverage.
    reply_counts: BTreeMap<String, u64>,
    /// The number of operations in a key's last millisecond, on which the two clocks may disagree.
    ambiguous: u64,
    /// The number of operations that took the server more than a millisecond.
    slow: u64,
    /// The number of histories with a difference that disappeared on replay.
    unreproduced: u32,
}

impl NodePair {
    fn start(flavour: Flavour) -> Self {
        let server = Server::start(flavour, ServerOptions::new());
        let lock = LockName::parse(LOCK).unwrap();
        let scripts = Scripts::new(&lock, [settings("redis://a:1").url, settings("redis://b:1").url].iter());
        let client = server.client().unwrap();
        let mut nodes = Self {
            server,
            client,
            scripts,
            node: NodeState::new(RunId(0)),
            run: String::new(),
            promotions: vec!["-".to_owned()],
            primary: None,
            steps: 0,
            reply_counts: BTreeMap::new(),
            ambiguous: 0,
            slow: 0,
            unreproduced: 0,
        };
        nodes.read_run_id();
        nodes
    }

    fn read_run_id(&mut self) {
        self.client = self.server.client().unwrap();
        let info = self.cli(&["INFO", "server"]).text();
        self.run = info.lines().find_map(|line| line.strip_prefix("run_id:")).unwrap().to_owned();
        self.node.run = RunId(u64::from_str_radix(&self.run[..12], 16).unwrap());
    }

    fn cli(&mut self, args: &[&str]) -> Value {
        self.client.call(args).unwrap()
    }

    /// Returns the time that the server's scripts see, in microseconds.
    fn time(&mut self) -> u64 {
        let time = self.cli(&["TIME"]);
        let part = |at: usize| time.list()[at].text().parse::<u64>().unwrap();
        part(0) * 1_000_000 + part(1)
    }

    /// Resets both nodes and plays a history.
    fn play(&mut self, steps: &[Step], mutant: Option<Mutant>) -> Result<(), String> {
        self.cli(&["CONFIG", "SET", "maxmemory", "0"]);
        self.cli(&["FLUSHALL"]);
        self.node = NodeState::new(self.node.run);
        self.node.mutant = mutant;
        steps.iter().try_for_each(|step| self.step(step))
    }

    fn step(&mut self, step: &Step) -> Result<(), String> {
        self.steps += 1;
        match step {
            Step::Ask(what) => self.ask(what),
            Step::Replication(change) => {
                self.replicate(*change);
                Ok(())
            }
            Step::Other(act) => {
                self.act(*act);
                // The action took an unknown time, so use the key's expiry from the server.
                let (_, seen) = self.send(&resp::command(&["PING"]));
                compare_keys(&self.node, &seen, None)?;
                self.sync_and_compare(self.node.clone(), seen)
            }
        }
    }

    /// Runs a script on both nodes, and compares the replies and the resulting keys.
    fn ask(&mut self, what: &Operation) -> Result<(), String> {
        let call = self.scripts.call(what, "").unwrap();
        let forms = [call.by_sha(), call.whole()].map(|form| form.get_packed_command());
        let (mut reply, mut seen) = self.send(&forms[0]);
        if reply.text().starts_with("NOSCRIPT") {
            (reply, seen) = self.send(&forms[1]);
        }
        let real = script::outcome(what, &redis::parse_redis_value(&reply.encode()).unwrap());
        *self.reply_counts.entry(reply_name(&real)).or_default() += 1;

        // The simulated node runs at the server's time, so that both compute the same expiries.
        let time = match &real {
            Outcome::Answer(answer) => answer.time_us,
            Outcome::Released { time_us, .. } => *time_us,
            Outcome::Survey { .. } | Outcome::Plain { .. } | Outcome::Unsent | Outcome::Failed(_) => seen.time,
        };
        // A server that is descheduled during a script still uses its start time. Valkey 9.1 interpolates its
        // clock between readings, so its time can also go back by some microseconds (valkey-io/valkey#3193).
        let tolerance = TOLERANCE_MS + seen.time.saturating_sub(seen.before) / 1000;
        self.slow += u64::from(tolerance > TOLERANCE_MS);

        // Work on a copy, because a second comparison may need the original state.
        let mut expected = self.node.clone();
        let (ours, _) = apply(&mut expected, time, self.scripts.list(), what);
        let difference = match is_same(&ours, &real, tolerance) {
            true => match compare_keys(&expected, &seen, Some(tolerance)) {
                Ok(()) => return self.sync_and_compare(expected, seen),
                Err(text) => text,
            },
            false => format!("{what:?} is answered\n  {real:?}\nand not\n  {ours:?}"),
        };

        // In a key's last millisecond, the server may have checked the expiry slightly earlier or later.
        if !expires_at_about(&self.node, time / 1000, tolerance) {
            return Err(difference);
        }

        // Compare again with the opposite assumption about the expiry.
        let mut other = self.node.clone();
        let is_present = other.owner(time / 1000).is_some();
        other.lock = if is_present { None } else { other.lock.map(|lock| unexpired(lock, time)) };
        let (ours, _) = apply(&mut other, time, self.scripts.list(), what);
        if !is_same(&ours, &real, tolerance) || compare_keys(&other, &seen, Some(tolerance)).is_err() {
            return Err(difference);
        }

        self.ambiguous += 1;
        self.sync_and_compare(other, seen)
    }

    /// Sends a command and the probe for the keys in one write.
    fn send(&mut self, command: &[u8]) -> (Value, ServerKeys) {
        let probe = resp::command(&["EVAL", PROBE, "2", LOCK, STATE]);
        self.client.send(&[&resp::command(&["TIME"]), command, &probe].concat()).unwrap();
        let mut read = || self.client.read().unwrap();
        let (before, reply, probe) = (read(), read(), read());
        (reply, ServerKeys::read(&before, &probe))
    }

    /// Adopts the server's key and compares the states. This keeps clock differences from accumulating, and makes both
    /// nodes agree on an expiry.
    fn sync_and_compare(&mut self, mut node: NodeState, seen: ServerKeys) -> Result<(), String> {
        node.lock = seen.lock.clone();
        let (ours, real) = (self.fields(&node, &seen.fields), seen.fields);
        self.node = node;
        if ours == real { Ok(()) } else { Err(format!("the lock's state is\n  {real:?}\nand not\n  {ours:?}")) }
    }

    /// Applies an external action to both nodes.
    fn act(&mut self, act: Act) {
        let is_full = self.node.write_error.is_some();
        match act {
            Act::Wait { ms } => let_time_pass("keys and quarantines expire", Duration::from_millis(ms)),
            Act::DeleteLock => {
                self.node.lock = None;
                self.cli(&["DEL", LOCK]);
            }
            Act::DeleteState => {
                self.node.state = State::default();
                self.cli(&["DEL", STATE]);
            }
            Act::FlushAll => {
                (self.node.state, self.node.lock) = (State::default(), None);
                self.cli(&["FLUSHALL"]);
            }
            Act::FlushScripts => {
                self.cli(&["SCRIPT", "FLUSH"]);
            }
            Act::ForeignSet { ttl } if !is_full => {
                let now = self.time() / 1000;
                if self.cli(&["SET", LOCK, "foreign", "NX", "PX", &ttl.to_string()]).text() == "OK" {
                    self.node.lock = Some(Lock { owner: Owner::found("foreign"), expires: Some(now + ttl) });
                }
            }
            Act::ForeignDelete => {
                if self.cli(&["GET", LOCK]).text() == "foreign" {
                    self.node.lock = None;
                    self.cli(&["DEL", LOCK]);
                }
            }
            Act::Overwrite if !is_full => {
                self.node.lock = Some(Lock { owner: Owner::found("by hand"), expires: None });
                self.cli(&["SET", LOCK, "by hand"]);
            }
            Act::LongKey if !is_full => {
                let later = self.later();
                let is_set = self.cli(&["PEXPIRE", LOCK, "70000"]).int() == Some(1);
                if let Some(lock) = self.node.lock.as_mut().filter(|_| is_set) {
                    lock.expires = Some(later);
                }
            }
            Act::LongGrant if !is_full && self.node.state.owner.is_some() => {
                self.node.state.until = self.later();
                self.cli(&["HSET", STATE, "until", &self.node.state.until.to_string()]);
            }
            Act::LongMarker if !is_full && self.node.state.run.is_some() => {
                let later = self.later();
                self.node.state.born = Some(later);
                self.cli(&["HSET", STATE, "born", &later.to_string()]);
            }
            Act::Unreadable if !is_full => {
                self.node.state.unreadable = true;
                self.cli(&["HSET", STATE, "token", "nonsense"]);
            }
            Act::FillMemory => {
                self.node.write_error = Some(Kind::Oom);
                self.cli(&["CONFIG", "SET", "maxmemory", "1"]);
            }
            Act::FreeMemory => {
                self.node.write_error = None;
                self.cli(&["CONFIG", "SET", "maxmemory", "0"]);
            }
            Act::Restart { data } => self.restart(data),
            Act::ForeignSet { .. } | Act::Overwrite => {}
            Act::LongKey | Act::LongGrant | Act::LongMarker | Act::Unreadable => {}
        }
    }

    fn replicate(&mut self, change: Change) {
        match change {
            Change::Demote => {
                self.cli(&["CONFIG", "SET", "replica-read-only", "no"]);
                self.primary = Some(demote(&self.server));
            }
            Change::Promote => {
                promote(&self.server);
                self.primary = None;
                let info = self.cli(&["INFO", "replication"]).text();
                self.node.promotion = self.promotions.len().try_into().ok();
                self.promotions.extend(info.lines().find_map(|line| Some(line.strip_prefix("master_replid:")?.into())));
            }
            Change::ForgetPromotion => {
                // The same happens when the replication backlog expires.
                self.cli(&["DEBUG", "CHANGE-REPL-ID"]);
                self.node.promotion = None;
            }
            Change::DeletePromotedField => {
                self.cli(&["HDEL", STATE, "promoted"]);
                self.node.state.promoted = None;
            }
        }
        self.node.is_replica = self.primary.is_some();
    }

    /// Returns a time in the future, in milliseconds.
    fn later(&mut self) -> u64 {
        self.time() / 1000 + 70_000
    }

    fn restart(&mut self, data: Data) {
        match data {
            Data::Kept => assert!(!self.cli(&["SAVE"]).is_error()),
            Data::Lost => (self.node.state, self.node.lock) = (State::default(), None),
        }
        self.server.restart(data);
        self.node.write_error = None;
        self.read_run_id();
    }

    /// Returns the simulated state as the server would store it. A missing field is equivalent to 0.
    fn fields(&self, node: &NodeState, real: &[(String, String)]) -> Vec<(String, String)> {
        let state = &node.state;
        let is_present = |field: &str| real.iter().any(|(name, _)| name == field);
        let mut fields = Vec::new();
        let mut put = |field: &str, value: Option<String>| {
            fields.extend(value.map(|value| (field.to_owned(), value)));
        };
        let count = |field: &str, value: u64| (value > 0 || is_present(field)).then(|| value.to_string());
        put("run", state.run.map(|_| self.full_run(state.run, real)));
        put("promoted", state.promoted.map(|number| self.promotions[number as usize].clone()));
        put("born", state.born.map(|born| born.to_string()));
        put("token", if state.unreadable { Some("nonsense".to_owned()) } else { count("token", state.token) });
        // The grant is empty while the lock is reserved for a successor.
        put(
            "grant",
            state.grant.map(|grant| grant.to_string()).or_else(|| state.owner.as_ref().map(|_| String::new())),
        );
        put("owner", state.owner.as_ref().map(|owner| owner.as_str().to_owned()));
        put("ttl", count("ttl", state.ttl));
        put("until", count("until", state.until));
        put("over", count("over", state.over));
        put("list", state.list.clone());
        put("n", state.list.as_ref().map(|_| "2".to_owned()));
        put("v", (state.run.is_some() || state.owner.is_some()).then(|| "1".to_owned()));
        fields.sort_unstable();
        fields
    }

    /// Returns the full `run_id`. The state stores all 40 digits, and replies carry 12.
    fn full_run(&self, run: Option<RunId>, real: &[(String, String)]) -> String {
        if run == Some(self.node.run) {
            return self.run.clone();
        }
        let stored = real.iter().find(|(name, _)| name == "run").map(|(_, value)| value.clone()).unwrap_or_default();
        let digits = u64::from_str_radix(stored.get(..12).unwrap_or(""), 16).ok();
        if digits.map(RunId) == run { stored } else { format!("{run:?}") }
    }
}

fn expires_at_about(node: &NodeState, now: u64, tolerance: u64) -> bool {
    let expires = node.lock.as_ref().and_then(|lock| lock.expires);
    expires.is_some_and(|at| at.abs_diff(now) <= tolerance)
}

/// Compares the lock's keys, and their expiries within `tolerance` milliseconds if that is given.
fn compare_keys(node: &NodeState, seen: &ServerKeys, tolerance: Option<u64>) -> Result<(), String> {
    let (now, ours, real) = (seen.time / 1000, &node.lock, &seen.lock);
    let is_close = match (ours, real) {
        (Some(ours), Some(real)) => {
            let is_end_close = match (ours.expires, real.expires) {
                (Some(ours), Some(real)) => tolerance.is_none_or(|most| ours.abs_diff(real) <= most),
                (ours, real) => ours == real,
            };
            ours.owner == real.owner && is_end_close
        }
        (None, None) => true,
        (None, Some(_)) => false,
        (Some(ours), None) => ours.expires.is_some_and(|at| tolerance.is_none_or(|most| at <= now + most)),
    };
    if is_close { Ok(()) } else { Err(format!("at {now} the lock's key is\n  {real:?}\nand not\n  {ours:?}")) }
}

/// Returns the key with its expiry moved so that it has not passed at `time_us`.
fn unexpired(lock: Lock, time_us: u64) -> Lock {
    Lock { expires: lock.expires.map(|at| at.max(time_us / 1000)), ..lock }
}

fn reply_name(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Answer(answer) => format!("{:?}", answer.verdict),
        Outcome::Released { deleted, .. } => (if *deleted { "Deleted" } else { "Absent" }).to_owned(),
        Outcome::Failed(kind) => kind.as_str().to_owned(),
        Outcome::Survey { .. } | Outcome::Plain { .. } | Outcome::Unsent => format!("{outcome:?}"),
    }
}

fn is_same(ours: &Outcome, real: &Outcome, tolerance: u64) -> bool {
    let (Outcome::Answer(ours), Outcome::Answer(real)) = (ours, real) else { return ours == real };
    let is_left_same = match (ours.left, real.left) {
        (Some(ours), Some(real)) => ours.abs_diff(real) <= Duration::from_millis(tolerance),
        (ours, real) => ours == real,
    };
    is_left_same && Answer { left: real.left, ..ours.clone() } == *real
}

/// Plays random histories on one server, and returns the shortest that shows a difference, if any.
fn differences(
    nodes: NodePair,
    sequences: u32,
    seed: u64,
    mutant: Option<Mutant>,
) -> (NodePair, Option<(Vec<Step>, String)>) {
    let config = Config {
        cases: sequences,
        failure_persistence: None,
        max_shrink_iters: 3_000,
        max_shrink_time: if mutant.is_some() { 4_000 } else { 20_000 },
        ..Config::default()
    };
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &bytes);
    let mut runner = TestRunner::new_with_rng(config, rng);
    let shared = std::cell::RefCell::new(nodes);
    let result = runner.run(&vec(step(), 1..MAX_STEPS), |steps| {
        let mut nodes = shared.borrow_mut();
        let Err(text) = nodes.play(&steps, mutant) else { return Ok(()) };
        // On a busy host a server may be descheduled between two clock readings. A real difference persists on replay.
        if (0..2).any(|_| nodes.play(&steps, mutant).is_ok()) {
            nodes.unreproduced += 1;
            return Ok(());
        }
        Err(TestCaseError::fail(text))
    });
    let found = match result {
        Ok(()) => None,
        Err(TestError::Fail(reason, steps)) => Some((steps, reason.message().to_owned())),
        Err(TestError::Abort(reason)) => panic!("{reason}"),
    };
    (shared.into_inner(), found)
}

fn seed() -> u64 {
    numeric_setting("SEED").unwrap_or_else(|| Rng::seeded("scripts as simulated").next_u64())
}

fn compare(flavour: Flavour) {
    let (nodes, found) = differences(NodePair::start(flavour), scale().pick(150, 6_000), seed(), None);
    if let Some((steps, text)) = found {
        panic!("{}: after {steps:#?}\n{text}", flavour.as_str());
    }
    let NodePair { steps, ambiguous, slow, unreproduced, reply_counts, .. } = nodes;
    println!("{reply_counts:?}");
    for answer in REQUIRED_REPLIES {
        let count = reply_counts.get(answer).copied().unwrap_or(0);
        assert!(count >= 8, "{answer} was answered {count} times in {steps} operations");
    }
    figure(
        "scripts as simulated",
        &format!(
            "{}: {steps} operations, 0 differences in replies, keys and state (ttls within {TOLERANCE_MS} ms; \
             {ambiguous} in a key's last millisecond; {slow} took over 1 ms and got a wider tolerance; \
             {unreproduced} histories differed once and not again)",
            flavour.as_str()
        ),
    );
    assert!(steps >= scale().pick(3_400, 100_000), "only {steps} operations");
    assert!(unreproduced <= scale().pick(5, 200), "{unreproduced} histories differed once and not again");
    assert!(ambiguous * 50 < steps, "{ambiguous} operations of {steps} were ambiguous");
}

#[test]
#[ignore = "needs redis-6.2"]
fn the_simulated_node_matches_redis_6_2() {
    compare(Flavour::Redis62);
}

#[test]
#[ignore = "needs redis"]
fn the_simulated_node_matches_redis_7_0() {
    compare(Flavour::Redis70);
}

#[test]
#[ignore = "needs valkey"]
fn the_simulated_node_matches_valkey_9() {
    compare(Flavour::Valkey9);
}

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn the_simulated_node_matches_through_demotions_and_promotions() {
    use Change::{DeletePromotedField, Demote, ForgetPromotion, Promote};
    let quarantine = Duration::from_millis(1);
    let claim = Claim { ttl: Duration::from_mins(10), quarantine, ..claim("a:1", 7) };
    let mut steps = Vec::new();
    // While the lock is free, and while it is held.
    for ask in [Operation::Check { quarantine }, Operation::Extend(claim)] {
        for change in [
            ForgetPromotion,
            DeletePromotedField,
            Demote,
            Promote,
            DeletePromotedField,
            ForgetPromotion,
            Demote,
            Promote,
        ] {
            steps.extend([Step::Other(Act::Wait { ms: 3 }), Step::Replication(change)]);
            steps.extend(
                [Operation::Observe { quarantine }, Operation::Check { quarantine }, ask.clone()].map(Step::Ask),
            );
        }
    }
    for flavour in Flavour::ALL {
        assert_eq!(NodePair::start(flavour).play(&steps, None), Ok(()), "{}", flavour.as_str());
    }
    for mutant in Mutant::OF_REPLICATION.into_iter().filter(|mutant| mutant.component() == Component::Script) {
        assert!(
            NodePair::start(Flavour::Redis70).play(&steps, Some(mutant)).is_err(),
            "{mutant:?} makes no difference"
        );
    }
}

/// Every script mutant of the simulator causes a difference, which is found and shrunk.
#[test]
#[ignore = "needs redis"]
fn each_script_mutant_differs_from_a_real_node() {
    let mut nodes = NodePair::start(Flavour::Redis70);
    for mutant in Mutant::ALL
        .into_iter()
        .filter(|mutant| mutant.component() == Component::Script && !Mutant::OF_REPLICATION.contains(mutant))
    {
        let (used, found) = differences(nodes, scale().pick(400, 2_000), 7, Some(mutant));
        let (steps, text) = found.unwrap_or_else(|| panic!("{mutant:?} makes no difference"));
        println!("{mutant:?}: {} operations: {steps:?}: {text}", steps.len());
        // Histories that depend on real time do not shrink reliably.
        let ignores_time = matches!(mutant, Mutant::NoQuarantine | Mutant::LooksWriteNoMarker);
        assert!(!ignores_time || steps.len() <= 3, "{mutant:?} shrinks only to {} operations", steps.len());
        nodes = used;
    }
}
