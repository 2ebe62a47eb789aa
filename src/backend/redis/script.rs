//! Builds the Lua script call for each request, and parses the reply (protocol rules 1 to 7).
//!
//! Each script runs atomically on one node. This module only rejects malformed replies; the core decides what a reply
//! means for a leadership.
//!
//! The `.lua` files are sent unchanged, with their comments. Error messages are mapped to commands through the line
//! numbers of that same text. No script has a shebang, because a server that is out of memory rejects every `#!lua`
//! script.
//!
//! A script blocks the server, and Lua is slower than the commands. Numbers therefore stay strings (arithmetic converts
//! them), and the usual path defines no functions, which each run would have to create again. No command gets a Lua
//! number: Redis 7.2.0 to 7.2.4 would store 1798200000000 as `1.7982e+12`.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use redis::{Cmd, Value};

use crate::backend::redis::error;
use crate::backend::redis::url::NodeUrl;
use redleader_core::moment::millis;
use redleader_core::name::{LockName, Owner};
use redleader_core::reply::{Answer, Ended, Kind, Operation, Outcome, RunId, Successor, Token, Verdict};

/// The text of a script, and its SHA-1.
#[derive(Debug)]
pub(super) struct Script {
    pub(super) text: &'static str,
    pub(super) sha: String,
}

impl Script {
    pub(super) fn new(text: &'static str) -> Self {
        Self { text, sha: redis::Script::new(text).get_hash().to_owned() }
    }
}

/// Joins Lua fragments into a script whose reply describes the lock (rule 1). The fragments share their locals, and
/// each lists those that it reads and sets. The arguments are Lua expressions for these constants:
///
/// - `WHAT`: the operation.
/// - `HELD`: the verdict if another owner holds the lock.
/// - `OWNER`: the caller's owner value, or false.
/// - `QUARANTINE`: the duration of a quarantine in milliseconds.
/// - `TOLD`: the server identity from the client.
macro_rules! script {
    (
        what: $what:literal,
        held: $held:literal,
        owner: $owner:literal,
        quarantine: $quarantine:literal,
        told: $told:literal,
        fragments: [$($fragment:literal),+],
    ) => {
        LazyLock::new(|| Script::new(concat!(
            "local WHAT = ", $what, "\n",
            "local HELD = ", $held, "\n",
            "local OWNER = ", $owner, "\n",
            "local QUARANTINE = ", $quarantine, "\n",
            "local TOLD = ", $told, "\n",
            include_str!("script/state.lua"),
            include_str!("script/server.lua"),
            include_str!("script/quarantine.lua"),
            include_str!("script/verdict.lua"),
            $(include_str!($fragment),)+
            include_str!("script/answer.lua"),
        )))
    };
}

static ACQUIRE: LazyLock<Script> = script! {
    what: "'acquire'",
    held: "'held'",
    owner: "ARGV[1]",
    quarantine: "ARGV[4]",
    told: "ARGV[5]",
    fragments: ["script/acquire.lua"],
};
static EXTEND: LazyLock<Script> = script! {
    what: "'extend'",
    held: "'lost-owner'",
    owner: "ARGV[1]",
    quarantine: "ARGV[4]",
    told: "ARGV[5]",
    fragments: ["script/extend.lua", "script/databases.lua"],
};
static CHECK: LazyLock<Script> = script! {
    what: "'look'",
    held: "'seen'",
    owner: "false",
    quarantine: "ARGV[1]",
    told: "ARGV[2]",
    fragments: ["script/check.lua"],
};
static OBSERVE: LazyLock<Script> = script! {
    what: "'observe'",
    held: "'seen'",
    owner: "false",
    quarantine: "ARGV[1]",
    told: "ARGV[2]",
    fragments: ["script/check.lua"],
};
static RELEASE: LazyLock<Script> = LazyLock::new(|| Script::new(include_str!("script/release.lua")));

/// The handshake script, which tests if scripts run and may call INFO. It declares the lock's keys, so that a missing
/// ACL permission or a cluster redirection is detected immediately.
const PROBE: &str = "local info = redis.pcall('INFO', 'server')\n\
                     return type(info) == 'string' and string.match(info, 'run_id:(%x+)') or ''";

/// The script with which `doctor` finds the commands that the server rejects. It changes nothing: writes get invalid
/// arguments, and DEL runs only if the key is missing. Like the real scripts, it first switches to effects replication,
/// without which Redis 5 and 6 can be configured to reject every write.
const PERMISSION_PROBE: &str = "\
if redis.replicate_commands then pcall(redis.replicate_commands) end
local lock, state, said = KEYS[1], KEYS[2], {}
local function try(name, ...)
  local reply = redis.pcall(name, ...)
  if type(reply) == 'table' and reply.err then said[#said + 1] = string.lower(name) .. ' ' .. reply.err end
  return reply
end
local held = try('GET', lock)
try('TIME')
try('PTTL', lock)
try('HMGET', state, 'v')
try('SET', lock, '', 'NX', 'XX')
try('PEXPIRE', lock, '')
try('HSET', state, 'v', '1', 'v')
if held == false then try('DEL', lock) end
return said";

/// Preallocated capacity of an acquire or extend: the number of arguments, and their size without the script.
const USUAL_ARGS: usize = 12;
const USUAL_SIZE: usize = 320;

/// Tokens are below 2^53, so that a script's arithmetic is exact.
const TOKEN_LIMIT: Token = 1 << 53;

/// The builder of script calls for one lock.
#[derive(Clone, Debug)]
pub struct Scripts {
    /// `None` for plain locks, whose operations carry their key.
    target: Option<Target>,
}

/// The lock that the scripts operate on.
#[derive(Clone, Debug)]
struct Target {
    lock: LockName,
    /// The fingerprint of the node list.
    list: Arc<str>,
}

/// A script call, which can be encoded as EVALSHA or EVAL.
#[derive(Clone, Copy, Debug)]
pub struct Call<'a> {
    script: &'static Script,
    scripts: &'a Scripts,
    what: &'a Operation,
    run_id: &'a str,
}

impl Scripts {
    /// Creates the builder for `lock` on the nodes at `urls`.
    #[must_use]
    pub fn new<'a>(lock: &LockName, urls: impl Iterator<Item = &'a NodeUrl>) -> Self {
        Self::with_list(lock, fingerprint(urls).into())
    }

    /// Creates the builder from a precomputed fingerprint of the node list.
    #[must_use]
    pub(crate) fn with_list(lock: &LockName, list: Arc<str>) -> Self {
        Self { target: Some(Target { lock: lock.clone(), list }) }
    }

    /// Creates a builder without a lock, for connections that serve only plain locks.
    #[must_use]
    pub const fn plain() -> Self {
        Self { target: None }
    }

    pub(crate) fn lock(&self) -> Option<&LockName> {
        self.target.as_ref().map(|target| &target.lock)
    }

    /// Returns the fingerprint of the node list (protocol rule 23).
    #[must_use]
    pub fn list(&self) -> &str {
        self.target.as_ref().map_or("", |target| &target.list)
    }

    /// Returns the channel on which releases are announced.
    #[must_use]
    pub fn channel(&self) -> String {
        self.lock().map(LockName::channel).unwrap_or_default()
    }

    /// Returns the script call for a request, or `None` for surveys and plain locks. `run_id` is the server's identity
    /// if scripts may not call INFO, and otherwise empty or `?` (see `script/server.lua`).
    #[must_use]
    pub fn call<'a>(&'a self, what: &'a Operation, run_id: &'a str) -> Option<Call<'a>> {
        Some(Call { script: script_of(what)?, scripts: self, what, run_id })
    }

    /// Builds a survey, which reads the holder's node list and optionally the number of subscribers.
    #[must_use]
    pub fn survey(&self, with_subscribers: bool) -> redis::Pipeline {
        let mut pipe = redis::pipe();
        pipe.cmd("HMGET").arg(self.lock().map(LockName::state_key)).arg("list");
        if with_subscribers {
            pipe.cmd("PUBSUB").arg("NUMSUB").arg(self.channel());
        }
        pipe
    }

    /// Builds the handshake script call, which returns the `run_id` that INFO shows inside scripts.
    #[must_use]
    pub fn probe(&self) -> Cmd {
        let mut cmd = redis::cmd("EVAL");
        let keys = self.keys();
        cmd.arg(PROBE).arg(keys.len()).arg(keys);
        cmd
    }

    /// Builds the permission probe, which returns an error text for each rejected command.
    #[must_use]
    pub fn permission_probe(&self) -> Cmd {
        let mut cmd = redis::cmd("EVAL");
        let keys = self.keys();
        cmd.arg(PERMISSION_PROBE).arg(keys.len()).arg(keys);
        cmd
    }

    /// Returns the lock key and the state key, or no keys for plain locks.
    #[must_use]
    pub fn keys(&self) -> Vec<String> {
        self.lock().into_iter().flat_map(|lock| [lock.as_str().to_owned(), lock.state_key()]).collect()
    }
}

impl Call<'_> {
    /// Encodes the call as EVALSHA. A server that has not cached the script replies with NOSCRIPT.
    #[must_use]
    pub fn by_sha(&self) -> Cmd {
        self.command("EVALSHA", &self.script.sha)
    }

    /// Encodes the call as EVAL, with the script's source.
    #[must_use]
    pub fn whole(&self) -> Cmd {
        self.command("EVAL", self.script.text)
    }

    /// Encodes the call. This is a large part of the cost of an extend, so it avoids copying the arguments.
    fn command(&self, name: &str, script: &str) -> Cmd {
        let mut cmd = Cmd::with_capacity(USUAL_ARGS, USUAL_SIZE + script.len());
        let keys = self.scripts.keys();
        cmd.arg(name).arg(script).arg(keys.len()).arg(keys);

        // Each operation's Lua file lists the order of its arguments in its first comment.
        match self.what {
            Operation::Check { quarantine } | Operation::Observe { quarantine } => {
                cmd.arg(quarantine_ms(*quarantine)).arg(self.run_id);
            }
            Operation::Acquire(claim) | Operation::Extend(claim) => {
                let list = self.scripts.list();
                let node_count = list.split(',').count();
                cmd.arg(claim.owner.as_str()).arg(millis(claim.ttl)).arg(claim.token);
                cmd.arg(quarantine_ms(claim.quarantine)).arg(self.run_id);
                cmd.arg(node_count).arg(list);
            }
            Operation::Release { owner, token, ended, successor } => {
                let ended = match ended {
                    Ended::Aborted => "aborted",
                    Ended::Released => "released",
                };
                cmd.arg(owner.as_str()).arg(token).arg(ended);
                if let Some(Successor { owner, within }) = successor {
                    cmd.arg(owner.as_str()).arg(millis(*within));
                }
            }
            Operation::Survey | Operation::Plain(_) => {}
        }
        cmd
    }
}

/// Rounds up, since a longer quarantine is safe.
fn quarantine_ms(quarantine: Duration) -> u64 {
    millis(quarantine + Duration::from_nanos(999_999))
}

/// Returns the sorted, comma-separated 8-digit hashes of `host:port/db`, so that two lists can be compared by node.
#[must_use]
pub(crate) fn fingerprint<'a>(urls: impl Iterator<Item = &'a NodeUrl>) -> String {
    let mut hashes: Vec<String> = urls.map(|url| format!("{:08x}", fnv1a(&url.fingerprint_source()))).collect();
    hashes.sort_unstable();
    hashes.join(",")
}

/// Computes 32-bit FNV-1a. The hash is stored on nodes and must be stable, which no hasher in `std` guarantees.
pub(crate) fn fnv1a(text: &str) -> u32 {
    text.bytes().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

fn script_of(what: &Operation) -> Option<&'static Script> {
    match what {
        Operation::Check { .. } => Some(&CHECK),
        Operation::Observe { .. } => Some(&OBSERVE),
        Operation::Acquire(_) => Some(&ACQUIRE),
        Operation::Extend(_) => Some(&EXTEND),
        Operation::Release { .. } => Some(&RELEASE),
        Operation::Survey | Operation::Plain(_) => None,
    }
}

/// Formats a server error for the log. For an ACL error it appends the denied command, because servers before Redis 7.2
/// report only the line of the script.
#[must_use]
pub(crate) fn error_detail(what: &Operation, reply: &Value) -> String {
    let Value::ServerError(error) = reply else { return "an unexpected reply to a script".to_owned() };
    let text = error::text(error);

    if let Some(script) = script_of(what)
        && error::classify(&text) == Kind::Noperm
        && let Some(command) = command_at(script.text, &text)
    {
        return format!("{text} ({command})");
    }
    text
}

/// Returns the command at the script line that an error names: `@user_script:26`, or `@user_script: 26` before Redis
/// 7.0.
fn command_at<'a>(script: &'a str, error: &str) -> Option<&'a str> {
    let (_, position) = error.rsplit_once("@user_script:")?;
    let digits = position.trim_start().split(|c: char| !c.is_ascii_digit()).next()?;
    let line_number: usize = digits.parse().ok()?;

    let line = script.lines().nth(line_number.checked_sub(1)?)?;
    let (_, call) = line.split_once("call('")?;
    call.split('\'').next()
}

/// The value of `quarantined` if the marker belongs to another server run and the script may not replace it.
const OTHER_MARKER: &str = "2";

/// Returns true if a writing script found the marker of another server run and left it unchanged.
#[must_use]
pub(crate) fn found_other_marker(what: &Operation, reply: &Value) -> bool {
    let is_marking = matches!(what, Operation::Check { .. } | Operation::Acquire(_) | Operation::Extend(_));
    if !is_marking {
        return false;
    }

    let Ok(answer) = bytes(reply) else { return false };
    let quarantined = answer.split(|byte| *byte == b' ').nth(1);
    quarantined == Some(OTHER_MARKER.as_bytes())
}

/// Parses the reply to a request. A malformed reply is [`Kind::Protocol`].
#[must_use]
pub fn outcome(what: &Operation, reply: &Value) -> Outcome {
    if let Value::ServerError(error) = reply {
        return Outcome::Failed(error::classify(&error::text(error)));
    }

    let read = match what {
        Operation::Check { .. } | Operation::Observe { .. } | Operation::Acquire(_) | Operation::Extend(_) => {
            read_answer(what, reply).map(Outcome::Answer)
        }
        Operation::Release { .. } => read_released(reply),
        Operation::Survey => read_survey(reply),
        Operation::Plain(_) => Err(Kind::Protocol),
    };
    read.unwrap_or_else(Outcome::Failed)
}

/// Parses the format of `script/answer.lua`.
fn read_answer(what: &Operation, reply: &Value) -> Result<Answer, Kind> {
    // The tenth field is the owner, which may contain spaces.
    let mut parts = bytes(reply)?.splitn(10, |byte| *byte == b' ');
    let mut part = || parts.next().and_then(|part| std::str::from_utf8(part).ok()).ok_or(Kind::Protocol);

    let verdict = read_verdict(what, part()?)?;
    let quarantined = match part()? {
        "0" => false,
        "1" | OTHER_MARKER => true,
        _ => return Err(Kind::Protocol),
    };

    let owner_token = match part()? {
        "" => None,
        token => Some(read_token(token)?),
    };
    let left = match part()? {
        // The key has no expiry.
        "-1" => None,
        millis => Some(Duration::from_millis(number(millis)?)),
    };
    let token = read_token(part()?)?;
    let over = read_token(part()?)?;
    let ttl = Duration::from_millis(number(part()?)?);
    let time_us = read_time(part()?)?;
    let run = read_run(part()?)?;

    // A foreign owner's value can be any bytes.
    let owner = String::from_utf8_lossy(parts.next().ok_or(Kind::Protocol)?);
    let owner = (!owner.is_empty()).then(|| Owner::found(&owner));

    Ok(Answer { verdict, owner, owner_token, left, token, over, ttl, time_us, run, quarantined })
}

/// Parses the first twelve hex digits of a `run_id`.
fn read_run(text: &str) -> Result<RunId, Kind> {
    let is_run = text.len() == 12 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    if !is_run {
        return Err(Kind::Protocol);
    }
    u64::from_str_radix(text, 16).map(RunId).map_err(|_| Kind::Protocol)
}

/// Parses a verdict, and rejects those that are impossible for the request.
fn read_verdict(what: &Operation, word: &str) -> Result<Verdict, Kind> {
    Ok(match (what, word) {
        (_, "newer") => Verdict::Newer,
        (Operation::Acquire(_), "granted") => Verdict::Granted,
        (Operation::Acquire(_), "held") => Verdict::Held,
        (Operation::Acquire(_), "quarantined") => Verdict::Quarantined,
        (Operation::Acquire(_), "outdated") => Verdict::Outdated,
        (Operation::Extend(_), "extended") => Verdict::Extended,
        (Operation::Extend(_), "refilled") => Verdict::Refilled,
        (Operation::Extend(_), "lost-over") => Verdict::LostOver,
        (Operation::Extend(_), "lost-owner") => Verdict::LostOwner,
        (Operation::Check { .. } | Operation::Observe { .. }, "seen") => Verdict::Seen,
        (Operation::Check { .. } | Operation::Observe { .. }, "free") => Verdict::Free,
        _ => return Err(Kind::Protocol),
    })
}

fn read_released(reply: &Value) -> Result<Outcome, Kind> {
    let (verdict, time_us) = text(reply)?.split_once(' ').ok_or(Kind::Protocol)?;
    let deleted = match verdict {
        "deleted" => true,
        "absent" => false,
        _ => return Err(Kind::Protocol),
    };
    Ok(Outcome::Released { deleted, time_us: read_time(time_us)? })
}

/// Parses a survey. It is only informational, so denied commands are skipped.
fn read_survey(reply: &Value) -> Result<Outcome, Kind> {
    let Value::Array(replies) = reply else { return Err(Kind::Protocol) };
    let (list, subscribers) = match replies.as_slice() {
        [list] => (list, None),
        [list, subscribers] => (list, Some(subscribers)),
        _ => return Err(Kind::Protocol),
    };

    let list = match permitted(list)? {
        Some(list) => read_list(list)?,
        None => None,
    };
    let subscribers = match subscribers {
        Some(reply) => permitted(reply)?.map(read_count).transpose()?,
        None => None,
    };
    Ok(Outcome::Survey { subscribers, list })
}

/// Parses an HMGET reply with one field.
fn read_list(reply: &Value) -> Result<Option<String>, Kind> {
    let Value::Array(fields) = reply else { return Err(Kind::Protocol) };
    let [list] = fields.as_slice() else { return Err(Kind::Protocol) };
    if *list == Value::Nil { Ok(None) } else { lossy_text(list).map(Some) }
}

/// Parses a PUBSUB NUMSUB reply with one channel.
fn read_count(reply: &Value) -> Result<u64, Kind> {
    let Value::Array(fields) = reply else { return Err(Kind::Protocol) };
    let [_, Value::Int(count)] = fields.as_slice() else { return Err(Kind::Protocol) };
    u64::try_from(*count).map_err(|_| Kind::Protocol)
}

/// Returns the reply, or `None` if the command is denied or unsupported.
fn permitted(reply: &Value) -> Result<Option<&Value>, Kind> {
    let Value::ServerError(error) = reply else { return Ok(Some(reply)) };
    let kind = error::classify(&error::text(error));
    if matches!(kind.general(), Kind::Noperm | Kind::Unsupported) { Ok(None) } else { Err(kind) }
}

fn bytes(value: &Value) -> Result<&[u8], Kind> {
    let Value::BulkString(bytes) = value else { return Err(Kind::Protocol) };
    Ok(bytes)
}

fn text(value: &Value) -> Result<&str, Kind> {
    std::str::from_utf8(bytes(value)?).map_err(|_| Kind::Protocol)
}

/// Decodes a value that another program may have set to arbitrary bytes.
fn lossy_text(value: &Value) -> Result<String, Kind> {
    Ok(String::from_utf8_lossy(bytes(value)?).into_owned())
}

fn number(text: &str) -> Result<u64, Kind> {
    // `parse` alone would accept a leading `+`.
    if !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(Kind::Protocol);
    }
    text.parse().map_err(|_| Kind::Protocol)
}

/// Parses a node's time. Values from 2^53 microseconds (the year 2255) are rejected: Lua cannot represent them, and the
/// limit keeps clock differences from overflowing.
fn read_time(text: &str) -> Result<u64, Kind> {
    number(text).ok().filter(|time| *time < TOKEN_LIMIT).ok_or(Kind::Protocol)
}

fn read_token(text: &str) -> Result<Token, Kind> {
    number(text).ok().filter(|token| *token < TOKEN_LIMIT).ok_or(Kind::BadState)
}

#[cfg(test)]
mod tests {
    use super::*;
    use redleader_core::name::Identity;
    use redleader_core::reply::Claim;

    fn bulk(text: &str) -> Value {
        Value::BulkString(text.as_bytes().to_vec())
    }

    fn claim() -> Claim {
        Claim {
            owner: Owner::new(&Identity::parse("a").unwrap(), [1; 16]),
            ttl: Duration::from_secs(8),
            token: 7,
            quarantine: Duration::from_micros(8_800_001),
        }
    }

    const CHECK_OF_1S: Operation = Operation::Check { quarantine: Duration::from_secs(1) };
    const GRANTED: &str = "granted 0 7 500 7 6 500 1795988714504742 0123456789ab a:1";

    /// Returns `GRANTED` with one field replaced.
    fn with(at: usize, part: &str) -> Value {
        let mut parts: Vec<&str> = GRANTED.split(' ').collect();
        parts[at] = part;
        bulk(&parts.join(" "))
    }

    #[test]
    fn a_full_answer_is_read() {
        let expected = Answer {
            verdict: Verdict::Granted,
            owner: Some(Owner::found("a:1")),
            owner_token: Some(7),
            left: Some(Duration::from_millis(500)),
            token: 7,
            over: 6,
            ttl: Duration::from_millis(500),
            time_us: 1_795_988_714_504_742,
            run: RunId(0x0123_4567_89ab),
            quarantined: false,
        };
        let acquire = Operation::Acquire(claim());
        assert_eq!(outcome(&acquire, &bulk(GRANTED)), Outcome::Answer(expected.clone()));
        let foreign = Some(Owner::found("what ever\n it is "));
        let read = outcome(&acquire, &with(9, "what ever\n it is "));
        assert_eq!(read, Outcome::Answer(Answer { owner: foreign, ..expected }));
    }

    #[test]
    fn a_malformed_reply_is_not_a_vote() {
        let acquire = Operation::Acquire(claim());
        let release = Operation::Release { owner: claim().owner, token: 7, ended: Ended::Aborted, successor: None };
        for (what, value, kind) in [
            (&acquire, Value::Nil, Kind::Protocol),
            (&acquire, Value::Int(0), Kind::Protocol),
            (&acquire, Value::Okay, Kind::Protocol),
            (&acquire, Value::Array(vec![bulk(GRANTED)]), Kind::Protocol),
            (&acquire, bulk("granted"), Kind::Protocol),
            (&acquire, bulk(GRANTED.strip_suffix(" a:1").unwrap()), Kind::Protocol),
            (&acquire, with(0, "GRANTED"), Kind::Protocol),
            (&acquire, with(0, "extended"), Kind::Protocol),
            (&CHECK_OF_1S, bulk(GRANTED), Kind::Protocol),
            (&acquire, with(1, "3"), Kind::Protocol),
            (&acquire, with(1, ""), Kind::Protocol),
            (&acquire, with(3, "-2"), Kind::Protocol),
            (&acquire, with(3, "+5"), Kind::Protocol),
            (&acquire, with(3, "99999999999999999999999"), Kind::Protocol),
            (&acquire, with(4, "1e3"), Kind::BadState),
            (&acquire, with(4, "9007199254740992"), Kind::BadState),
            (&acquire, with(5, "-1"), Kind::BadState),
            (&acquire, with(7, "9007199254740992"), Kind::Protocol),
            (&acquire, with(8, "0123"), Kind::Protocol),
            (&acquire, with(8, "+123456789ab"), Kind::Protocol),
            (&release, bulk(GRANTED), Kind::Protocol),
            (&release, bulk("gone 1"), Kind::Protocol),
            (&release, bulk("deleted"), Kind::Protocol),
            (&release, bulk("deleted 1 1"), Kind::Protocol),
            (&Operation::Survey, Value::Array(vec![]), Kind::Protocol),
            (&Operation::Survey, Value::Int(3), Kind::Protocol),
        ] {
            assert_eq!(outcome(what, &value), Outcome::Failed(kind), "{what:?} {value:?}");
        }
    }

    #[test]
    fn no_expiry_no_owner_and_the_largest_token_are_read() {
        let free = bulk("free 1  -1 9007199254740991 6 500 1795988714504742 0123456789ab ");
        let Outcome::Answer(answer) = outcome(&CHECK_OF_1S, &free) else { panic!() };
        assert_eq!((answer.left, answer.owner, answer.owner_token), (None, None, None));
        assert_eq!(answer.token, TOKEN_LIMIT - 1);
        assert!(answer.quarantined);
    }

    #[test]
    fn commands_have_the_documented_arguments() {
        let urls = [NodeUrl::parse("redis://b:2").unwrap(), NodeUrl::parse("redis://a:1").unwrap()];
        let scripts = Scripts::new(&LockName::parse("job").unwrap(), urls.iter());
        let acquire = Operation::Acquire(claim());
        let call = scripts.call(&acquire, "").unwrap();
        let args: Vec<String> = call.by_sha().args_iter().map(arg).collect();
        assert_eq!(args[0..5], ["EVALSHA", &call.script.sha, "2", "job", "{job}:redleader"]);
        let quarantine = "8801";
        assert_eq!(args[5..], [claim().owner.as_str(), "8000", "7", quarantine, "", "2", scripts.list()]);
        let hashes: Vec<&str> = scripts.list().split(',').collect();
        assert!(hashes.is_sorted() && hashes.len() == 2 && hashes.iter().all(|hash| hash.len() == 8));
        assert_eq!(fnv1a("a"), 0xe40c_292c);
    }

    fn arg(arg: redis::Arg<&[u8]>) -> String {
        let redis::Arg::Simple(bytes) = arg else { panic!("unexpected cursor argument") };
        String::from_utf8(bytes.to_vec()).unwrap()
    }
}
