//! Read-only queries that `doctor` sends to a node.

use std::net::IpAddr;
use std::time::Duration;

use redis::Value;
use tokio::time::timeout;

use crate::backend::redis::error::{self, Failure};
use crate::backend::redis::node::credentials::Credentials;
use crate::backend::redis::node::dial::{Budget, Reached, dial};
use crate::backend::redis::node::handshake::batch::{Batch, accepted, call, text, unanswered};
pub(crate) use crate::backend::redis::node::handshake::{Info, Profile};
use crate::backend::redis::node::handshake::{Server, connect};
use crate::backend::redis::node::resolver::Resolver;
use crate::backend::redis::node::settings::NodeSettings;
use crate::backend::redis::node::usage::Usage;
use crate::backend::redis::node::wire::Wire;
use crate::backend::redis::script::{self, Scripts};
use crate::clock::{self, Moment};
use redleader_core::reply::{Answer, Cause, Kind, Operation, Outcome};

/// The results of probing a node.
#[derive(Clone, Debug)]
pub(crate) struct Facts {
    /// The address that answered; `None` for a unix socket.
    pub address: Option<IpAddr>,
    /// The ACL user of the connection.
    pub user: String,
    /// The result of the handshake that a replica would run.
    pub profile: Profile,
    /// `None` if the server can never be a Redis node, in which case the lock is not queried.
    pub lock: Option<LockFacts>,
}

/// The lock on a node, and the user's ACL permissions for it.
#[derive(Clone, Debug)]
pub(crate) struct LockFacts {
    /// The reply to an `observe` request.
    pub seen: Result<Answer, Failure>,
    /// The lock's state.
    pub state: Result<LockState, Failure>,
    /// The types of the lock key and the state key, such as `string` or `hash`; `None` if TYPE fails.
    pub types: [Option<String>; 2],
    /// True if EVALSHA works. Otherwise every script is sent with EVAL.
    pub can_use_evalsha: bool,
    /// True if TIME is denied or unknown in scripts.
    pub lacks_time: bool,
    /// Commands that a vote needs, and that the ACL denies.
    pub denied: Vec<String>,
    /// Other errors inside scripts, such as a lack of memory, Redis replicas or disk space.
    pub rejections: Vec<Failure>,
    /// False if the ACL is known to deny PUBLISH on the lock's channel.
    pub may_publish: bool,
}

/// Fields of a lock's state; empty or 0 if they are missing.
#[derive(Clone, Debug, Default)]
pub(crate) struct LockState {
    /// The `run_id` in the marker.
    pub run: String,
    /// Creation time of the marker, in milliseconds on the node's clock.
    pub born: u64,
    /// The fingerprint of the holder's list of nodes.
    pub list: String,
    /// The version of the state.
    pub version: String,
}

/// One reading of a node's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Reading {
    /// The local time before the request was written.
    pub sent: Moment,
    /// The local time after the reply was read.
    pub received: Moment,
    /// The node's TIME, in microseconds.
    pub time_us: u64,
}

/// The reply to one command, and the local times around it.
struct TimedReply {
    value: Value,
    sent: Moment,
    received: Moment,
}

/// A connection for the queries of `doctor`.
pub(crate) struct Probe {
    wire: Wire,
    settings: NodeSettings,
    waits: Vec<Duration>,
}

impl Probe {
    /// Connects to a node and queries the server and the lock. `quarantine` is the configured quarantine.
    ///
    /// # Errors
    /// Fails if the node is unreachable or rejects the credentials.
    pub(crate) async fn open(
        settings: &NodeSettings,
        scripts: &Scripts,
        quarantine: Duration,
    ) -> Result<(Self, Facts), Failure> {
        let budget = Budget::new(settings.connect_timeout);
        let (mut wire, reached) = dial(settings, &mut Resolver::default(), budget).await?;
        let profile = Profile::read(&mut wire, settings, scripts);
        let mut profile = budget.wait(Kind::Timeout, "the server's first answer", profile).await?;

        let server = profile.server(settings);
        // The handshake does not report this, because plain locks can use such a server.
        if server.hides_failover && profile.has_info_in_scripts.is_some() && !profile.info().0.is_empty() {
            profile.faults.push(Failure::new(Kind::UnseenFailover, "INFO shows no master_replid"));
        }

        // Two more round trips follow, and the node may be distant or busy.
        let budget = Budget::new(settings.connect_timeout);
        let whoami = budget.wait(Kind::Timeout, "ACL WHOAMI", call(&mut wire, "ACL", &["WHOAMI"])).await?;
        let named = settings.url.username.as_deref().or(settings.username.as_deref());
        let user = text("ACL", &whoami).ok().or(named).unwrap_or("default").to_owned();

        let mut lock = None;
        if !profile.is_unfit {
            let asked = query_lock(&mut wire, scripts, quarantine, &server, &user);
            lock = Some(budget.wait(Kind::Timeout, "the answer to all questions", asked).await?);
        }

        let address = if let Reached::Tcp(address) = reached { Some(address.ip()) } else { None };
        let probe = Self { wire, settings: settings.clone(), waits: Vec::new() };
        Ok((probe, Facts { address, user, profile, lock }))
    }

    /// Reads the node's clock. Returns `None` if TIME is denied or unsupported.
    ///
    /// # Errors
    /// Fails if the reply is invalid, the connection breaks, or the node has stopped answering.
    pub(crate) async fn read_clock(&mut self) -> Result<Option<Reading>, Failure> {
        let Some(TimedReply { value, sent, received }) = self.call_if_allowed("TIME", &[]).await? else {
            return Ok(None);
        };

        let time_us = read_time(accepted("TIME", &value)?);
        let time_us = time_us.ok_or_else(|| Failure::new(Kind::Protocol, "TIME is answered with no time"))?;
        Ok(Some(Reading { sent, received, time_us }))
    }

    /// Returns true if the user may subscribe to `channel`. This must be the last query, because a subscribed
    /// connection accepts no other commands.
    ///
    /// # Errors
    /// Fails if the connection breaks, or the node has stopped answering.
    pub(crate) async fn may_subscribe(&mut self, channel: &str) -> Result<bool, Failure> {
        Ok(self.call_if_allowed("SUBSCRIBE", &[channel]).await?.is_some())
    }

    /// Closes the connection, and returns the time that each request since [`Self::open`] has waited for a reply.
    #[must_use]
    pub(crate) fn close(self) -> Vec<Duration> {
        self.waits
    }

    async fn call_if_allowed(&mut self, name: &'static str, args: &[&str]) -> Result<Option<TimedReply>, Failure> {
        let mut reply = self.timed_call(name, args).await?;

        // Only a new connection can tell a lost connection from a node that hangs.
        if reply.is_none() {
            self.wire = connect(&self.settings).await?;
            reply = self.timed_call(name, args).await?;
        }
        let Some(reply) = reply else {
            let text = format!("{name} is not answered within the node timeout, even on a new connection");
            return Err(Failure::new(Kind::Exact(Cause::SlowReply), text));
        };

        let error = accepted(name, &reply.value).err().map(|failure| failure.kind.general());
        Ok((!matches!(error, Some(Kind::Noperm | Kind::Unsupported))).then_some(reply))
    }

    /// Sends a command, and records the wait. Returns `None` if no reply arrives, which leaves the connection unusable.
    async fn timed_call(&mut self, name: &'static str, args: &[&str]) -> Result<Option<TimedReply>, Failure> {
        // One TCP retransmission can outlast the node timeout, and costs a replica only one request.
        let limit = self.settings.node_timeout + self.settings.connect_timeout;
        let sent = clock::now();
        let reply = timeout(limit, call(&mut self.wire, name, args)).await;
        let received = clock::now();
        self.waits.push(received.since(sent));

        let Ok(value) = reply else { return Ok(None) };
        Ok(Some(TimedReply { value: value?, sent, received }))
    }
}

/// Returns the reason why a reachable node would reject an acquire: a lack of ACL permissions, memory, Redis replicas
/// or disk space.
pub(crate) async fn rejection(settings: &NodeSettings, scripts: &Scripts) -> Option<Kind> {
    let mut wire = connect(settings).await.ok()?;
    let mut batch = Batch::default();
    batch.add_script(&scripts.permission_probe());
    let replies =
        Budget::new(settings.connect_timeout).wait(Kind::Timeout, "EVAL", batch.send(&mut wire)).await.ok()?;
    let Permissions { denied, rejections, .. } = read_permissions(replies.first()?);
    if denied.is_empty() { rejections.first().map(|rejection| rejection.kind) } else { Some(Kind::Noperm) }
}

/// Describes a likely mistake in the credentials for a node, or the reason why they cannot be read.
pub(crate) async fn credentials_hint(settings: &NodeSettings) -> Option<String> {
    match Credentials::read(settings).await {
        Ok(credentials) => credentials.hint(),
        Err(failure) => Some(failure.text),
    }
}

/// Returns true if a reachable node reports that it has Redis replicas.
pub(crate) async fn is_replicated(settings: &NodeSettings) -> bool {
    let Ok(mut wire) = connect(settings).await else { return false };
    let asked = call(&mut wire, "INFO", &["replication"]);
    let Ok(reply) = Budget::new(settings.connect_timeout).wait(Kind::Timeout, "INFO", asked).await else {
        return false;
    };
    text("INFO", &reply).is_ok_and(|info| Info(info).redis_replicas() > 0)
}

/// Queries other uses of the node. Opens a separate connection, because a proxy may disconnect on these commands.
pub(crate) async fn usage(settings: &NodeSettings, scripts: &Scripts) -> Usage {
    let mut usage = Usage::default();
    let connected = connect(settings).await;
    if let Some(lock) = scripts.lock()
        && let Ok(mut wire) = connected
    {
        let asked = usage.ask(&mut wire, settings.url.db, lock);
        // Partial results are kept.
        let _ = Budget::new(settings.connect_timeout).wait(Kind::Timeout, "INFO and CONFIG", asked).await;
    }
    usage
}

/// Returns the number of the channel's subscribers, without publishing. Opens a separate connection, because a proxy
/// may disconnect on this command.
///
/// # Errors
/// Fails if the node does not answer, or does not allow PUBSUB.
pub(crate) async fn subscribers(settings: &NodeSettings, channel: &str) -> Result<i64, Failure> {
    let mut wire = connect(settings).await?;
    let args = ["NUMSUB", channel];
    let asked = call(&mut wire, "PUBSUB", &args);
    let reply = Budget::new(settings.connect_timeout).wait(Kind::Timeout, "PUBSUB", asked).await?;
    match accepted("PUBSUB", &reply)?.as_sequence() {
        Some([_, Value::Int(count)]) => Ok(*count),
        _ => Err(Failure::new(Kind::Protocol, "PUBSUB NUMSUB is answered with no count")),
    }
}

async fn query_lock(
    wire: &mut Wire,
    scripts: &Scripts,
    quarantine: Duration,
    server: &Server,
    user: &str,
) -> Result<LockFacts, Failure> {
    let keys = scripts.keys();
    let [lock, state] = &keys[..] else { return Err(unanswered()) };
    let what = Operation::Observe { quarantine };
    let run = server.run_source.argument(&server.identity, false);

    let mut batch = Batch::default();
    batch.add_script(&scripts.call(&what, &run).expect("an observation is a script").whole());
    batch.add_script(&scripts.permission_probe());
    // No script has this hash: a NOSCRIPT shows that the command works.
    batch.add("EVALSHA", &["0000000000000000000000000000000000000000", "0"]);
    batch.add("HMGET", &[state, "run", "born", "list", "v"]);
    batch.add("TYPE", &[lock]);
    batch.add("TYPE", &[state]);
    // These commands have side effects, so use ACL DRYRUN, which only administrators may call.
    batch.add("ACL", &["DRYRUN", user, "DEL", lock]);
    batch.add("ACL", &["DRYRUN", user, "PUBLISH", &scripts.channel(), "0"]);

    let replies = batch.send(wire).await?;
    let [seen, permission_probe, by_sha, fields, lock_type, state_type, may_delete, may_publish] = replies.as_slice()
    else {
        return Err(unanswered());
    };

    let state = read_state(fields);
    let seen = read_seen(&what, seen);
    let Permissions { mut denied, rejections, lacks_time } = read_permissions(permission_probe);
    if lacks_time && seen.as_ref().is_err_and(|failure| failure.kind == Kind::Noperm) {
        denied.push("time".to_owned());
    }
    denied.extend(state.as_ref().is_err_and(|failure| failure.kind == Kind::Noperm).then(|| "hmget".to_owned()));
    denied.extend(is_dry_run_denied(may_delete).then(|| "del".to_owned()));
    denied.sort_unstable();
    denied.dedup();

    Ok(LockFacts {
        seen,
        state,
        types: [lock_type, state_type].map(read_type),
        can_use_evalsha: !error::is_evalsha_rejected(by_sha),
        lacks_time,
        denied,
        rejections,
        may_publish: !is_dry_run_denied(may_publish),
    })
}

fn read_seen(what: &Operation, reply: &Value) -> Result<Answer, Failure> {
    match script::outcome(what, accepted("", reply)?) {
        Outcome::Answer(answer) => Ok(answer),
        Outcome::Failed(kind) => Err(Failure::new(kind, kind.advice())),
        Outcome::Released { .. } | Outcome::Survey { .. } | Outcome::Plain { .. } | Outcome::Unsent => {
            Err(unanswered())
        }
    }
}

/// Commands that the probe script calls with invalid arguments, each with a part of the expected error.
const EXPECTED_ERRORS: [(&str, &str); 3] =
    [("set", "syntax error"), ("pexpire", "not an integer"), ("hset", "wrong number of arguments")];

/// The result of the permission probe. The fields are those of [`LockFacts`].
#[derive(Default)]
struct Permissions {
    denied: Vec<String>,
    rejections: Vec<Failure>,
    lacks_time: bool,
}

/// Parses the reply to the permission probe.
fn read_permissions(reply: &Value) -> Permissions {
    if let Value::ServerError(error) = reply {
        return Permissions { rejections: vec![Failure::from_server(error)], ..Permissions::default() };
    }

    let mut denied: Vec<String> = Vec::new();
    let mut rejections: Vec<Failure> = Vec::new();
    let mut lacks_time = false;
    for line in reply.as_sequence().unwrap_or_default() {
        let Value::BulkString(line) = line else { continue };
        let line = String::from_utf8_lossy(line);
        let Some((name, text)) = line.split_once(' ') else { continue };

        // These errors have the same form as script errors before Redis 7.0.
        let kind = error::classify(&format!("ERR Error running script: {text}"));
        let is_expected = EXPECTED_ERRORS.iter().any(|(command, part)| *command == name && text.contains(part));
        // Key types are checked separately.
        if is_expected || kind == Kind::Wrongtype {
            continue;
        }

        let is_known = |known: &Failure| known.kind == kind;
        if name == "time" {
            // A vote needs TIME only if INFO does not have the time, and the lock check then fails too.
            lacks_time = true;
        } else if kind == Kind::Noperm {
            denied.push(name.to_owned());
        } else if !rejections.iter().any(is_known) {
            rejections.push(Failure::new(kind, format!("{name}: {}", without_line_number(text))));
        }
    }
    Permissions { denied, rejections, lacks_time }
}

/// Strips the line number that some versions put before a script error.
fn without_line_number(text: &str) -> &str {
    let text = match text.strip_prefix("@user_script").and_then(|rest| rest.split_once(": ")) {
        Some((_, rest)) => rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == ':' || c == ' '),
        None => text,
    };
    text.trim_start_matches('-')
}

fn read_state(reply: &Value) -> Result<LockState, Failure> {
    let Some([run, born, list, version, ..]) = accepted("HMGET", reply)?.as_sequence() else {
        return Err(Failure::new(Kind::Protocol, "HMGET is answered with no fields"));
    };
    let field = |value| text("HMGET", value).unwrap_or_default().to_owned();
    Ok(LockState {
        run: field(run),
        born: field(born).parse().unwrap_or(0),
        list: field(list),
        version: field(version),
    })
}

fn read_type(reply: &Value) -> Option<String> {
    if let Value::SimpleString(name) = reply { Some(name.clone()) } else { None }
}

/// Parses the reply to TIME into microseconds.
fn read_time(reply: &Value) -> Option<u64> {
    let [seconds, micros] = reply.as_sequence()? else { return None };
    let number = |value| text("TIME", value).ok()?.parse::<u64>().ok();
    number(seconds)?.checked_mul(1_000_000)?.checked_add(number(micros)?)
}

/// Returns true if ACL DRYRUN reports a missing permission. An error reply means that DRYRUN itself is denied.
fn is_dry_run_denied(reply: &Value) -> bool {
    matches!(reply, Value::BulkString(text) if text.windows(14).any(|part| part == b"no permissions"))
}
