//! The handshake on a new connection: logs in, and finds out what the server is (docs/servers.md).
//!
//! AUTH, SELECT, the needed sections of INFO and one probing EVAL are sent in one write and cost one round trip. They
//! are written and read here, not by the client library: its own handshake calls every error a wrong password, and
//! ignores what a server says before it is asked ("max number of clients reached").

use std::time::Duration;

use redis::{Cmd, Value};
use tokio::io::AsyncWriteExt;

use crate::clock;
use crate::nodes::error::{self, Failure};
use crate::nodes::node::credentials::Credentials;
use crate::nodes::node::settings::NodeSettings;
use crate::nodes::node::wire::Wire;
use crate::nodes::script::Scripts;
use redleader_core::reply::{Cause, Kind, RunId};

/// What a server says about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Server {
    /// The run of the server.
    pub(super) run: RunId,
    /// How scripts learn which server they run on.
    pub(super) told: RunSource,
    pub(super) identity: ServerIdentity,
    /// A fail-over is likely enough to ask for it between scripts. That only lets a quarantine begin sooner.
    pub(super) is_watched: bool,
    /// 16 hex digits of `master_replid`.
    pub(super) replid: u64,
    /// It has a memory limit and a policy that may evict the lock's keys.
    pub(super) evicts: bool,
    /// A replica could take its place without any sign.
    pub(super) hides_failover: bool,
    /// How long its answers took.
    pub(super) trip: Duration,
}

/// How a script learns on which run of the server it runs (protocol rule 2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RunSource {
    /// It asks INFO itself, which has to show promotions unless the user does without them.
    Asks { needs_promotions: bool },
    /// It may not ask. It is told what the server said outside of scripts, which is checked before and after each
    /// script.
    Told,
}

/// Distinguishes this server from one that takes its place behind a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ServerIdentity {
    run_id: String,
    /// The replication id that it took when it was promoted, or empty; `None` if INFO has no such ids.
    promotion: Option<String>,
}

impl RunSource {
    /// The argument for a script. `is_seen`: the server behind the connection was confirmed to be this one.
    pub(super) fn argument(self, server: &ServerIdentity, is_seen: bool) -> String {
        match self {
            Self::Asks { needs_promotions: true } => String::new(),
            Self::Asks { needs_promotions: false } => "?".to_owned(),
            Self::Told => {
                let mark = if is_seen { "!" } else { "" };
                let promotion = server.promotion().map_or_else(String::new, |promotion| format!(" {promotion}"));
                format!("{mark}{}{promotion}", server.run_id)
            }
        }
    }
}

impl ServerIdentity {
    /// The questions whose answers [`Self::confirm`] checks.
    pub(super) const QUESTIONS: [&str; 2] = ["server", "replication"];

    pub(super) fn of(run_id: &str, replication: &Info<'_>) -> Self {
        let promotion = replication.get("master_replid").map(|id| {
            let was_replica = replication.get("master_replid2").is_some_and(|old| old.bytes().any(|byte| byte != b'0'));
            if was_replica { id.to_owned() } else { String::new() }
        });
        Self { run_id: run_id.to_owned(), promotion }
    }

    fn promotion(&self) -> Option<&str> {
        self.promotion.as_deref().filter(|promotion| !promotion.is_empty())
    }

    /// Whether these answers come from the same server, as a primary and without a promotion in between. A promotion
    /// that it no longer shows is forgotten here too, so that all connections tell scripts the same.
    pub(super) fn confirm(&mut self, server: &Info<'_>, replication: &Info<'_>) -> bool {
        let now = Self::of(server.get("run_id").unwrap_or_default(), replication);
        let is_same = now.run_id == self.run_id
            && replication.other_role().is_none()
            && (now.promotion == self.promotion || now.promotion.as_deref() == Some(""));
        if is_same {
            *self = now;
        }
        is_same
    }
}

/// Logs in only, for a connection that just listens.
pub(super) async fn log_in(wire: &mut Wire, settings: &NodeSettings) -> Result<(), Failure> {
    let credentials = Credentials::read(settings).await?;
    let mut talk = Talk::default();
    talk.log_in(&credentials);
    let replies = talk.exchange(wire).await.map_err(|failure| credentials.explain(failure))?;
    replies.iter().try_for_each(|reply| accept("AUTH", reply)).map_err(|failure| credentials.explain(failure))
}

/// Logs in and deletes keys.
pub(super) async fn delete(wire: &mut Wire, settings: &NodeSettings, keys: [&str; 2]) -> Result<(), Failure> {
    let credentials = Credentials::read(settings).await?;
    let mut talk = Talk::default();
    talk.enter(settings, &credentials);
    talk.say("DEL", command("DEL", &keys));
    let names = talk.names.clone();
    let replies = talk.exchange(wire).await.map_err(|failure| credentials.explain(failure))?;
    let refused = names.iter().zip(&replies).find_map(|(name, reply)| {
        let Value::ServerError(error) = reply else { return None };
        Some(credentials.explain(Failure::of_command(name, error)))
    });
    refused.map_or(Ok(()), Err)
}

/// Logs in and finds out what the server is. If it cannot vote as it is, that is a failure.
pub(super) async fn handshake(wire: &mut Wire, settings: &NodeSettings, scripts: &Scripts) -> Result<Server, Failure> {
    let credentials = Credentials::read(settings).await?;
    let introduction = introduce(wire, settings, scripts, &credentials);
    introduction.await.map_err(|failure| credentials.explain(failure))
}

async fn introduce(
    wire: &mut Wire,
    settings: &NodeSettings,
    scripts: &Scripts,
    credentials: &Credentials,
) -> Result<Server, Failure> {
    let mut talk = Talk::default();
    talk.enter(settings, credentials);
    let settled = talk.names.len();
    // Only some sections of INFO: the errors of other users' scripts alone can exceed the limit of a reply.
    for section in ["server", "replication", "memory", "cluster", "server"] {
        talk.say("INFO", command("INFO", &[section]));
    }
    talk.say("EVAL", scripts.probe());
    let names = talk.names.clone();
    let began = clock::now();
    let replies = talk.exchange(wire).await?;
    let trip = clock::now().since(began);
    for (name, reply) in names.iter().zip(&replies).take(settled) {
        accept(name, reply)?;
    }
    let [server, replication, memory, cluster, again, probe] = &replies[settled..] else {
        return Err(Failure::new(Kind::Protocol, "the server left commands unanswered"));
    };
    let server = Info(info_text(server)?);
    let [replication, memory, cluster, again] = [replication, memory, cluster, again].map(info_text);
    let (replication, memory, cluster, again) = (Info(replication?), Info(memory?), Info(cluster?), Info(again?));
    check_server(wire, &server, &replication, &cluster).await?;
    let run_id = run_id_of(&server, &again)?;
    let run = leading_hex(run_id, 12).ok_or_else(|| Failure::new(Kind::NoRunId, "INFO gives a run_id that is none"))?;
    let identity = ServerIdentity::of(run_id, &replication);
    let has_replicas = replication.get("connected_slaves").is_some_and(|count| count != "0");
    let needs_promotions = !settings.url.may_fail_over_unseen;
    let told = match text("EVAL", probe)? {
        "" => RunSource::Told,
        same if same == run_id => RunSource::Asks { needs_promotions },
        _ => return Err(spread()),
    };
    // The `run_id` alone is not enough: a server keeps it when it is demoted, and a proxy may show its own.
    let hides_failover = needs_promotions && identity.promotion.is_none();
    Ok(Server {
        run: RunId(run),
        told,
        is_watched: has_replicas || identity.promotion().is_some() || told == RunSource::Told,
        identity,
        // Two addresses of one server show the same id. Where it is hidden, the run has to do.
        replid: leading_hex(replication.get("master_replid").unwrap_or(run_id), 16).unwrap_or(run),
        evicts: memory.evicts(),
        hides_failover,
        trip,
    })
}

/// Why this kind of server can never be a node, judging by the section `server` of INFO.
pub(super) fn unfit(server: &Info<'_>) -> Option<Failure> {
    if ["redis_mode", "server_mode"].into_iter().any(|key| server.get(key) == Some("sentinel")) {
        return Some(Failure::new(Kind::Sentinel, "it is a Sentinel, which holds no keys"));
    }
    let text = "it is Garnet, whose scripts are not atomic by default";
    server.get("garnet_version").map(|_| Failure::new(Kind::Exact(Cause::NotAtomic), text))
}

/// Refuses servers that are not independent primaries, or cannot run our scripts.
async fn check_server(
    wire: &mut Wire,
    server: &Info<'_>,
    replication: &Info<'_>,
    cluster: &Info<'_>,
) -> Result<(), Failure> {
    if let Some(unfit) = unfit(server) {
        return Err(unfit);
    }
    if let Some(role) = replication.other_role() {
        return Err(Failure::new(Kind::Readonly, format!("its role is {role}")));
    }
    if let Some(version) = server.get("redis_version")
        && version.split('.').next().and_then(|major| major.parse().ok()).is_some_and(|major: u32| major < 5)
    {
        return Err(Failure::new(Kind::Unsupported, format!("its version is {version}")));
    }
    if cluster.get("cluster_enabled") == Some("1") {
        let mut talk = Talk::default();
        talk.say("CLUSTER INFO", command("CLUSTER", &["INFO"]));
        let replies = talk.exchange(wire).await?;
        let cluster = match info_text(&replies[0]) {
            Ok(text) => Info(text),
            // The user may not ask about the cluster. But a shard refuses keys of other shards, and the probe has named
            // the lock's.
            Err(failure) if failure.kind == Kind::Noperm => return Ok(()),
            // The command is unknown, and so is the number of shards.
            Err(failure) if failure.kind == Kind::NoRunId => {
                let text = format!("it is a node of a cluster, and CLUSTER INFO says: {}", failure.text);
                return Err(Failure::new(Kind::Moved, text));
            }
            Err(failure) => return Err(failure),
        };
        // A single shard that serves every slot works like a server without a cluster.
        if let Some(size) = cluster.get("cluster_size").filter(|size| !matches!(*size, "0" | "1")) {
            return Err(Failure::new(Kind::Moved, format!("it is one of {size} shards of a cluster")));
        }
    }
    Ok(())
}

/// Two answers with different run_ids come from a proxy that spreads commands over several servers.
fn run_id_of<'a>(info: &Info<'a>, again: &Info<'_>) -> Result<&'a str, Failure> {
    let run_id = info.get("run_id").filter(|id| !id.is_empty());
    let run_id = run_id.ok_or_else(|| Failure::new(Kind::NoRunId, "INFO gives no run_id"))?;
    if again.get("run_id") == Some(run_id) { Ok(run_id) } else { Err(spread()) }
}

fn spread() -> Failure {
    Failure::new(Kind::NoRunId, "INFO gives different run_ids on one connection: a proxy spreads commands")
}

/// `key:value` lines.
pub(super) struct Info<'a>(pub(super) &'a str);

impl<'a> Info<'a> {
    pub(super) fn get(&self, key: &str) -> Option<&'a str> {
        self.0.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(':')).map(str::trim_end)
    }

    /// Whether the section `memory` shows a limit, and a policy that may evict the lock's keys.
    pub(super) fn evicts(&self) -> bool {
        self.get("maxmemory").is_some_and(|limit| limit != "0")
            && self.get("maxmemory_policy").is_some_and(|policy| policy != "noeviction")
    }

    /// The role, unless it is that of a primary.
    fn other_role(&self) -> Option<&'a str> {
        self.get("role").filter(|role| *role != "master")
    }
}

pub(super) fn info_text(reply: &Value) -> Result<&str, Failure> {
    text("INFO", reply).map_err(|failure| {
        // The command was renamed, so there is no run_id.
        let kind = if failure.kind.general() == Kind::Unsupported { Kind::NoRunId } else { failure.kind };
        Failure::new(kind, failure.text)
    })
}

pub(super) fn text<'a>(name: &str, reply: &'a Value) -> Result<&'a str, Failure> {
    let no_text = || Failure::new(Kind::Protocol, format!("{name} is not answered with a text"));
    if let Value::ServerError(error) = reply {
        return Err(Failure::of_command(name, error));
    }
    let Value::BulkString(bytes) = reply else { return Err(no_text()) };
    std::str::from_utf8(bytes).map_err(|_| no_text())
}

pub(super) fn leading_hex(text: &str, digits: usize) -> Option<u64> {
    let head = text.get(..digits)?;
    let is_hex = head.bytes().all(|byte| byte.is_ascii_hexdigit());
    u64::from_str_radix(head, 16).ok().filter(|_| is_hex)
}

pub(super) fn accept(name: &str, reply: &Value) -> Result<(), Failure> {
    if let Value::ServerError(error) = reply {
        return Err(Failure::of_command(name, error));
    }
    let is_ok = *reply == Value::Okay;
    is_ok.then_some(()).ok_or_else(|| Failure::new(Kind::Protocol, format!("{name} is not answered with OK")))
}

pub(super) fn command(name: &str, args: &[&str]) -> Cmd {
    let mut cmd = redis::cmd(name);
    for arg in args {
        cmd.arg(arg);
    }
    cmd
}

/// Commands that are sent together.
#[derive(Default)]
pub(super) struct Talk {
    pub(super) names: Vec<&'static str>,
    bytes: Vec<u8>,
}

impl Talk {
    pub(super) fn log_in(&mut self, credentials: &Credentials) {
        if let Some(args) = credentials.auth() {
            self.say("AUTH", command("AUTH", &args));
        }
    }

    /// Logs in, and selects the database of the URL.
    pub(super) fn enter(&mut self, settings: &NodeSettings, credentials: &Credentials) {
        self.log_in(credentials);
        if settings.url.db != 0 {
            self.say("SELECT", command("SELECT", &[&settings.url.db.to_string()]));
        }
    }

    pub(super) fn say(&mut self, name: &'static str, cmd: Cmd) {
        self.names.push(name);
        self.bytes.extend(cmd.get_packed_command());
    }

    /// Reads one reply for each command. A failed write does not matter if the server has said why it closes the
    /// connection.
    pub(super) async fn exchange(self, wire: &mut Wire) -> Result<Vec<Value>, Failure> {
        let written = wire.write_all(&self.bytes).await.and(wire.flush().await);
        let mut decoder = Default::default();
        let mut replies = Vec::with_capacity(self.names.len());
        for at in 0..self.names.len() {
            let read = redis::parse_redis_value_async(&mut decoder, wire).await;
            wire.renew();
            match read {
                Ok(reply) => replies.push(reply),
                Err(error) => {
                    // The first words are the reason: a server without room answers once and closes the connection.
                    if let Some(Value::ServerError(error)) = replies.first() {
                        return Err(Failure::of_command(self.names[0], error));
                    }
                    if wire.wants_tls() {
                        return Err(Failure::new(Kind::Tls, "the server wants TLS: use rediss://"));
                    }
                    let kind = error::classify_client(&error);
                    let is_tls = kind.general() == Kind::Tls;
                    let said = match written {
                        // An answer in another protocol can contain anything, also what was sent.
                        _ if !error.is_io_error() => "the answer is not the Redis protocol".to_owned(),
                        Err(error) if !is_tls => error.to_string(),
                        Ok(()) | Err(_) => error.to_string(),
                    };
                    // If the server already speaks TLS and reports a missing certificate, it needs no such hint.
                    let is_silent = replies.is_empty() && !is_tls;
                    let hint = if is_silent { " (if the server speaks TLS, use rediss://)" } else { "" };
                    // Everything without an answer: a proxy that closes the connection does not say because of which
                    // command.
                    let mut after: Vec<&str> = self.names[at..].to_vec();
                    after.dedup();
                    return Err(Failure::new(kind, format!("after {}: {said}{hint}", after.join(", "))));
                }
            }
        }
        Ok(replies)
    }
}
