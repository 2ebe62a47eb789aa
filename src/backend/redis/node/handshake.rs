//! The handshake on a new connection: authenticates, and checks that the server can vote (docs/guides/redis.md).
//!
//! AUTH, SELECT, INFO and a probing EVAL are pipelined in one round trip. The client library's handshake is not used,
//! because it reports every error as a wrong password and ignores unsolicited errors such as "max number of clients
//! reached".

pub(super) mod batch;

use std::time::Duration;

use redis::Value;

use crate::backend::redis::error::Failure;
use crate::backend::redis::node::credentials::Credentials;
use crate::backend::redis::node::dial::{Budget, dial};
use crate::backend::redis::node::resolver::Resolver;
use crate::backend::redis::node::settings::NodeSettings;
use crate::backend::redis::node::wire::Wire;
use crate::backend::redis::script::Scripts;
use crate::clock;
pub(super) use batch::command;
use batch::{Batch, call, expect_ok, text, unanswered};
use redleader_core::reply::{Cause, Kind, RunId};

/// A server that can vote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Server {
    /// The id of the server process, from `run_id`.
    pub(super) run: RunId,
    /// The source from which scripts get the server's identity.
    pub(super) run_source: RunSource,
    pub(super) identity: ServerIdentity,
    /// True if a failover is likely enough to poll the identity between scripts. This only starts a quarantine sooner.
    pub(super) polls_identity: bool,
    /// 16 hex digits of `master_replid`.
    pub(super) replid: u64,
    /// True if the server has a memory limit and a policy that may evict the lock's keys.
    pub(super) evicts: bool,
    /// True if a failover to a Redis replica would be undetectable.
    pub(super) hides_failover: bool,
    /// The number of connected Redis replicas.
    pub(super) redis_replicas: u64,
    /// True if the server is a promoted Redis replica.
    pub(super) was_promoted: bool,
    /// Round-trip time of the handshake.
    pub(super) trip: Duration,
}

/// The source from which a script gets the identity of the server that runs it (protocol rule 2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RunSource {
    /// The script calls INFO. INFO must show promotions, unless the user has allowed unseen failovers.
    Info { needs_promotions: bool },
    /// Scripts may not call INFO. The client passes the identity as an argument, and checks it before and after each
    /// script.
    Argument,
}

/// The fields of INFO that distinguish a server from one that replaces it behind the same connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ServerIdentity {
    run_id: String,
    /// The replication id from the last promotion, or empty if there was none. `None` if INFO shows no replication ids.
    promotion: Option<String>,
}

impl RunSource {
    /// Encodes the script argument. `is_confirmed` is true if the server behind the connection was just confirmed.
    pub(super) fn argument(self, server: &ServerIdentity, is_confirmed: bool) -> String {
        match self {
            Self::Info { needs_promotions: true } => String::new(),
            Self::Info { needs_promotions: false } => "?".to_owned(),
            Self::Argument => {
                let mark = if is_confirmed { "!" } else { "" };
                let promotion = server.promotion().map_or_else(String::new, |promotion| format!(" {promotion}"));
                format!("{mark}{}{promotion}", server.run_id)
            }
        }
    }
}

impl ServerIdentity {
    /// The INFO sections that [`Self::confirm`] checks.
    pub(super) const INFO_SECTIONS: [&str; 2] = ["server", "replication"];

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

    /// Returns true if the INFO sections show the same server, still a primary and not promoted since. If the server no
    /// longer shows its promotion, it is cleared here too, so that all connections pass the same argument to scripts.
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

/// Authenticates without the rest of the handshake.
pub(super) async fn log_in(wire: &mut Wire, settings: &NodeSettings) -> Result<(), Failure> {
    let credentials = Credentials::read(settings).await?;
    let replies = Batch::login(&credentials).send(wire).await;
    let accepted = replies.and_then(|replies| replies.iter().try_for_each(|reply| expect_ok("AUTH", reply)));
    accepted.map_err(|failure| credentials.explain(failure))
}

/// Connects, authenticates and selects the database, for commands outside an election.
pub(super) async fn connect(settings: &NodeSettings) -> Result<Wire, Failure> {
    let budget = Budget::new(settings.connect_timeout);
    let (mut wire, _) = dial(settings, &mut Resolver::default(), budget).await?;
    budget.wait(Kind::Timeout, "AUTH", log_in(&mut wire, settings)).await?;
    if settings.url.has_database() {
        let number = settings.url.db.to_string();
        expect_ok("SELECT", &budget.wait(Kind::Timeout, "SELECT", call(&mut wire, "SELECT", &[&number])).await?)?;
    }
    Ok(wire)
}

/// Runs the handshake. Fails with the first problem that prevents the server from voting.
pub(super) async fn handshake(wire: &mut Wire, settings: &NodeSettings, scripts: &Scripts) -> Result<Server, Failure> {
    let profile = Profile::read(wire, settings, scripts).await?;
    profile.faults.first().cloned().map_or_else(|| Ok(profile.server(settings)), Err)
}

/// The result of a handshake. Replicas and `doctor` both use it to decide if a server can vote.
#[derive(Clone, Debug, Default)]
pub(crate) struct Profile {
    /// Every reason why the server cannot vote, the most precise one first.
    pub faults: Vec<Failure>,
    /// True if scripts may call INFO; `None` if scripts do not run.
    pub has_info_in_scripts: Option<bool>,
    /// True if the server is of the wrong kind or lacks the database. Further commands would give misleading errors.
    pub(super) is_unfit: bool,
    info: String,
    trip: Duration,
}

impl Profile {
    /// Runs the handshake. Fails only if the connection fails, or if the server rejects all commands from this client.
    pub(super) async fn read(wire: &mut Wire, settings: &NodeSettings, scripts: &Scripts) -> Result<Self, Failure> {
        let credentials = Credentials::read(settings).await?;
        Self::ask(wire, settings, scripts, &credentials).await.map_err(|failure| credentials.explain(failure))
    }

    async fn ask(
        wire: &mut Wire,
        settings: &NodeSettings,
        scripts: &Scripts,
        credentials: &Credentials,
    ) -> Result<Self, Failure> {
        let mut batch = Batch::login(credentials);
        if settings.url.has_database() {
            batch.add("SELECT", &[&settings.url.db.to_string()]);
        }
        // One INFO per section: only Redis 7.0 and later accept several, and a full INFO can exceed the reply limit
        // through the script errors of other users. `server` is requested twice to detect a round-robin proxy.
        for section in ["server", "server", "replication", "memory", "cluster"] {
            batch.add("INFO", &[section]);
        }
        batch.add_script(&scripts.probe());

        let began = clock::now();
        let replies = batch.send(wire).await?;
        let mut profile = Self { trip: clock::now().since(began), ..Self::default() };
        let [login @ .., server, again, replication, memory, cluster, probe] = replies.as_slice() else {
            return Err(unanswered());
        };

        let (auth, select) = login.split_at(usize::from(credentials.auth().is_some()));
        auth.iter().try_for_each(|reply| expect_ok("AUTH", reply))?;
        let no_database = select.first().and_then(|reply| expect_ok("SELECT", reply).err());

        let sections = [server, again, replication, memory, cluster].map(info_text);
        profile.info = sections.iter().flatten().copied().collect::<Vec<_>>().join("\n");
        let no_info = sections.into_iter().find_map(Result::err);
        if let Some(failure) = no_database.iter().chain(&no_info).find(|failure| rejects_client(failure.kind)) {
            return Err(failure.clone());
        }

        let info = Info(&profile.info);
        if let Some(fault) = wrong_kind(&info).or(no_database) {
            return Ok(Self { faults: vec![fault], is_unfit: true, ..profile });
        }

        let in_script = text("EVAL", probe);
        let faults = match no_info {
            Some(failure) => vec![Some(failure)],
            None => vec![
                role_fault(&info),
                info.old_version().map(|version| Failure::new(Kind::Unsupported, format!("its version is {version}"))),
                cluster_fault(wire, &info).await?,
                run_fault(&info, &Info(info_text(again)?), in_script.clone().unwrap_or_default()),
            ],
        };
        profile.has_info_in_scripts = in_script.as_ref().ok().map(|run_id| !run_id.is_empty());
        profile.faults = faults.into_iter().flatten().chain(in_script.err()).collect();
        Ok(profile)
    }

    /// Returns the INFO sections that the server sent.
    #[must_use]
    pub(crate) fn info(&self) -> Info<'_> {
        Info(&self.info)
    }

    /// Extracts the properties of the server that a connection needs.
    pub(super) fn server(&self, settings: &NodeSettings) -> Server {
        let info = self.info();
        let run_id = info.text("run_id");
        let run = leading_hex(run_id, 12).unwrap_or_default();
        let identity = ServerIdentity::of(run_id, &info);
        let needs_promotions = !settings.url.may_fail_over_unseen;
        let needs_run_id = self.has_info_in_scripts == Some(false) && !run_id.is_empty();

        Server {
            run: RunId(run),
            run_source: if needs_run_id { RunSource::Argument } else { RunSource::Info { needs_promotions } },
            polls_identity: info.number("connected_slaves") > 0 || identity.promotion().is_some() || needs_run_id,
            // `run_id` is not enough: a server keeps it when it is demoted, and a proxy may show its own.
            hides_failover: needs_promotions && identity.promotion.is_none(),
            redis_replicas: info.redis_replicas(),
            was_promoted: identity.promotion().is_some(),
            identity,
            // Two addresses of one server show the same id. Fall back to `run_id` if it is hidden.
            replid: leading_hex(info.get("master_replid").unwrap_or(run_id), 16).unwrap_or(run),
            evicts: info.evicts(),
            trip: self.trip,
        }
    }
}

fn rejects_client(kind: Kind) -> bool {
    matches!(kind.general(), Kind::Auth | Kind::ProtectedMode | Kind::Maxclients)
}

/// Returns an error if this kind of server can never be a Redis node.
fn wrong_kind(info: &Info<'_>) -> Option<Failure> {
    if ["redis_mode", "server_mode"].into_iter().any(|key| info.text(key) == "sentinel") {
        return Some(Failure::new(Kind::Sentinel, "it is a Sentinel, which holds no keys"));
    }
    let text = "it is Garnet, whose scripts are not atomic by default";
    info.get("garnet_version").map(|_| Failure::new(Kind::Exact(Cause::NotAtomic), text))
}

fn role_fault(info: &Info<'_>) -> Option<Failure> {
    let role = info.other_role()?;
    let of = info.get("master_host").map(|host| format!(" of {host}:{}", info.text("master_port"))).unwrap_or_default();
    Some(Failure::new(Kind::Readonly, format!("its role is {role}{of}, but a Redis node must be a primary")))
}

async fn cluster_fault(wire: &mut Wire, info: &Info<'_>) -> Result<Option<Failure>, Failure> {
    if info.text("cluster_enabled") != "1" {
        return Ok(None);
    }
    let reply = call(wire, "CLUSTER", &["INFO"]).await?;
    let reason = match text("CLUSTER INFO", &reply).map(|cluster| Info(cluster).number("cluster_size")) {
        // A single shard that serves every slot works like a server without a cluster.
        Ok(0 | 1) => return Ok(None),
        Ok(shards) => format!("it is one of {shards} shards of a cluster"),
        // A shard rejects keys of other shards anyway, and the probe has already used the lock's keys.
        Err(failure) if failure.kind == Kind::Noperm => return Ok(None),
        Err(failure) if failure.kind.general() == Kind::Unsupported => {
            format!("it is a cluster node, and CLUSTER INFO failed: {}", failure.text)
        }
        Err(failure) => return Ok(Some(failure)),
    };
    Ok(Some(Failure::new(Kind::Moved, reason)))
}

/// Checks that both INFO replies show the same `run_id`, and the script too if it may call INFO.
fn run_fault(info: &Info<'_>, again: &Info<'_>, in_script: &str) -> Option<Failure> {
    let reason = match info.text("run_id") {
        "" => "INFO gives no run_id",
        id if again.text("run_id") != id || !["", id].contains(&in_script) => {
            "INFO gives different run_ids on one connection: a proxy spreads the commands over several servers"
        }
        id if leading_hex(id, 12).is_none() => "INFO gives a run_id that is not valid",
        _ => return None,
    };
    Some(Failure::new(Kind::NoRunId, reason))
}

/// The `key:value` lines of INFO. The first line with a key wins, because some proxies always return all sections.
pub(crate) struct Info<'a>(pub(super) &'a str);

impl<'a> Info<'a> {
    pub(super) fn get(&self, key: &str) -> Option<&'a str> {
        self.0.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(':')).map(str::trim_end)
    }

    /// Returns a value, or an empty string if it is missing.
    pub(crate) fn text(&self, key: &str) -> &'a str {
        self.get(key).unwrap_or_default()
    }

    /// Returns a value as an integer, or 0 if it is missing.
    pub(crate) fn number(&self, key: &str) -> u64 {
        self.text(key).parse().unwrap_or(0)
    }

    /// Returns the server version if it is too old for the scripts.
    pub(crate) fn old_version(&self) -> Option<&'a str> {
        let version = self.get("redis_version")?;
        (version.split('.').next()?.parse::<u32>().ok()? < 5).then_some(version)
    }

    /// Returns true if the server has a memory limit and a policy that may evict the lock's keys.
    pub(crate) fn evicts(&self) -> bool {
        self.get("maxmemory").is_some_and(|limit| limit != "0")
            && self.get("maxmemory_policy").is_some_and(|policy| policy != "noeviction")
    }

    /// Returns the number of Redis replicas that could be promoted in place of this server, if it is a primary.
    pub(crate) fn redis_replicas(&self) -> u64 {
        if self.other_role().is_none() { self.number("connected_slaves") } else { 0 }
    }

    /// Returns the role, unless the server is a primary.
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

fn leading_hex(text: &str, digits: usize) -> Option<u64> {
    let head = text.get(..digits)?;
    let is_hex = head.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_hex { u64::from_str_radix(head, 16).ok() } else { None }
}
