//! Everything that `doctor` asks a node, without writing anything.
//!
//! A candidate's handshake ends at the first fault. A probe goes on, so that a person can mend all of them at once.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use redis::Value;

use crate::clock::{self, Moment};
use crate::nodes::error::{self, Failure};
use crate::nodes::node::credentials::Credentials;
use crate::nodes::node::dial::{self, Budget, Reached};
use crate::nodes::node::handshake::{Info, RunSource, ServerIdentity, Talk, accept, command, info_text, text, unfit};
use crate::nodes::node::resolver::Resolver;
use crate::nodes::node::settings::NodeSettings;
use crate::nodes::node::usage::Usage;
use crate::nodes::node::wire::Wire;
use crate::nodes::script::{self, Scripts};
use redleader_core::reply::{Answer, Kind, Operation, Outcome};

/// The answers of a node.
#[derive(Clone, Debug)]
pub struct Facts {
    /// The address that answered; `None` for a unix socket.
    pub address: Option<IpAddr>,
    /// The user that the server knows us as.
    pub user: String,
    /// The answers to INFO, or why there are none.
    pub info: Result<Properties, Failure>,
    /// Why it can never be a node, judging by INFO. It was not asked anything else then.
    pub unfit: Option<Failure>,
    /// Two INFOs on this connection came from different servers.
    pub is_spread: bool,
    /// Whether scripts run and, if so, whether they may call INFO.
    pub scripts: Result<bool, Failure>,
    /// The lock, as an observation sees it. Nothing was written.
    pub seen: Result<Answer, Failure>,
    /// The fields of the lock's state, or why they cannot be read.
    pub state: Result<Properties, Failure>,
    /// The types of the lock's key and of its state's key, if the user may ask: `none`, `string`, `hash`…
    pub types: [Option<String>; 2],
    /// Whether EVALSHA works; otherwise every script is sent whole.
    pub may_name_scripts: bool,
    /// Commands and subscriptions that the user has no right to.
    pub denied: Vec<String>,
    /// What else the server refuses inside scripts, for lack of memory, replicas or disk space, or for another reason.
    pub refusals: Vec<Failure>,
    /// Whether releases can be announced on the lock's channel, as far as the server shows it.
    pub may_publish: bool,
    /// The answers to CLUSTER INFO, on a server with a cluster, or why there are none.
    pub cluster: Option<Result<Properties, Failure>>,
}

/// Names with their values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Properties(BTreeMap<String, String>);

impl Properties {
    fn of_info(text: &str) -> Self {
        let mut properties = Self::default();
        properties.add(text);
        properties
    }

    /// Earlier values stay: some proxies answer every question with all sections.
    fn add(&mut self, text: &str) {
        for (name, value) in text.lines().filter_map(|line| line.split_once(':')) {
            self.0.entry(name.to_owned()).or_insert_with(|| value.trim_end().to_owned());
        }
    }

    /// The value; empty if it is missing.
    #[must_use]
    pub fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    /// The value as a whole number; 0 if it is missing.
    #[must_use]
    pub fn number(&self, name: &str) -> u64 {
        self.text(name).parse().unwrap_or(0)
    }
}

/// One reading of a node's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reading {
    /// The time before the question was written.
    pub sent: Moment,
    /// The time after the answer was read.
    pub received: Moment,
    /// The node's TIME, in microseconds.
    pub time_us: u64,
}

/// The connection of a probe, for later questions.
pub struct ClockLine {
    wire: Wire,
    patience: Duration,
    channel: String,
}

/// The fields of a state, in the order of the question.
const STATE: [&str; 10] = ["run", "born", "token", "owner", "ttl", "until", "over", "n", "list", "v"];

/// The sections of INFO, each in a question of its own: several in one command are known only since 7.0, and all
/// together may exceed the limit of a reply. The first comes twice, since a proxy that spreads commands over servers
/// gives two answers.
const SECTIONS: [&str; 5] = ["server", "server", "replication", "memory", "cluster"];

/// Connects to a node and asks it everything. `quarantine`: the one in use, for the observation.
///
/// # Errors
/// When it cannot be reached, or refuses the login.
pub async fn probe(
    settings: &NodeSettings,
    scripts: &Scripts,
    quarantine: Duration,
) -> Result<(Facts, ClockLine), Failure> {
    let Entry { mut wire, reached, credentials, database } = enter(settings).await?;
    // About fifteen questions in two round trips, to a node that may be far away or busy.
    let budget = Budget::new(settings.connect_timeout);
    let asked = ask_all(&mut wire, settings, scripts, quarantine, database);
    let asked = budget.wait(Kind::Timeout, "the answer to all questions", asked).await;
    let mut facts = asked.map_err(|failure| credentials.explain(failure))?;
    facts.address = match reached {
        Reached::Tcp(address) => Some(address.ip()),
        Reached::Unix => None,
    };
    let line = ClockLine { wire, patience: settings.node_timeout, channel: scripts.channel() };
    Ok((facts, line))
}

/// Why a node that answers would refuse its vote to a new leader: a missing right, memory, replicas, a disk. Writes
/// nothing.
pub async fn refusal(settings: &NodeSettings, scripts: &Scripts) -> Option<Kind> {
    let mut entry = enter(settings).await.ok()?;
    let mut talk = Talk::default();
    talk.say("EVAL", scripts.rights());
    let budget = Budget::new(settings.connect_timeout);
    let replies = budget.wait(Kind::Timeout, "EVAL", talk.exchange(&mut entry.wire)).await.ok()?;
    let (denied, refusals) = read_rights(replies.first()?);
    if denied.is_empty() { refusals.first().map(|refusal| refusal.kind) } else { Some(Kind::Noperm) }
}

/// How else a node is used, as far as it shows that. It has a connection of its own, since a proxy may hang up on these
/// questions.
pub async fn usage(settings: &NodeSettings, scripts: &Scripts) -> Usage {
    let mut usage = Usage::default();
    if let (Some(lock), Ok(mut entry)) = (scripts.lock(), enter(settings).await) {
        let asked = usage.ask(&mut entry.wire, settings.url.db, lock);
        // What was answered until then counts.
        let _ = Budget::new(settings.connect_timeout).wait(Kind::Timeout, "INFO and CONFIG", asked).await;
    }
    usage
}

/// A connection after the login.
struct Entry {
    wire: Wire,
    reached: Reached,
    credentials: Credentials,
    /// Why the URL's database cannot be selected, if so. INFO may show the reason.
    database: Option<Failure>,
}

async fn enter(settings: &NodeSettings) -> Result<Entry, Failure> {
    let budget = Budget::new(settings.connect_timeout);
    let (mut wire, reached) = dial::dial(&settings.url, &settings.tls, &mut Resolver::default(), budget).await?;
    let credentials = Credentials::read(settings).await?;
    let asked = budget.wait(Kind::Timeout, "the server's first answer", log_in(&mut wire, settings, &credentials));
    let database = asked.await.map_err(|failure| credentials.explain(failure))?;
    Ok(Entry { wire, reached, credentials, database })
}

impl ClockLine {
    /// Reads the node's clock.
    ///
    /// # Errors
    /// When TIME gets no answer within the node timeout. The connection is unusable then.
    pub async fn read(&mut self) -> Result<Reading, Failure> {
        let budget = Budget::new(self.patience);
        let sent = clock::now();
        let mut talk = Talk::default();
        talk.say("TIME", command("TIME", &[]));
        let replies = budget.wait(Kind::Timeout, "TIME", talk.exchange(&mut self.wire)).await?;
        let received = clock::now();
        let no_time = || Failure::new(Kind::Protocol, "TIME is answered with no time");
        if let Some(Value::ServerError(error)) = replies.first() {
            return Err(Failure::from_server(error));
        }
        let Some(Value::Array(parts)) = replies.first() else { return Err(no_time()) };
        let [seconds, micros] = parts.as_slice() else { return Err(no_time()) };
        let (seconds, micros) = number(seconds).zip(number(micros)).ok_or_else(no_time)?;
        let time_us = seconds.checked_mul(1_000_000).and_then(|seconds| seconds.checked_add(micros));
        Ok(Reading { sent, received, time_us: time_us.ok_or_else(no_time)? })
    }
}

impl ClockLine {
    /// Checks whether the lock's channel can be subscribed to. The connection cannot be used for anything else
    /// afterwards.
    ///
    /// # Errors
    /// When there is no answer within the node timeout.
    pub async fn may_subscribe(mut self) -> Result<bool, Failure> {
        let mut talk = Talk::default();
        talk.say("SUBSCRIBE", command("SUBSCRIBE", &[&self.channel]));
        let budget = Budget::new(self.patience);
        let replies = budget.wait(Kind::Timeout, "SUBSCRIBE", talk.exchange(&mut self.wire)).await?;
        Ok(!replies.first().is_some_and(is_not_to_be_had))
    }
}

/// Logs in, and returns why the database cannot be selected, if so.
async fn log_in(
    wire: &mut Wire,
    settings: &NodeSettings,
    credentials: &Credentials,
) -> Result<Option<Failure>, Failure> {
    let mut talk = Talk::default();
    talk.enter(settings, credentials);
    let names = talk.names.clone();
    let replies = talk.exchange(wire).await?;
    let mut refused = names.iter().zip(&replies).filter_map(|(name, reply)| Some((*name, accept(name, reply).err()?)));
    match refused.next() {
        Some(("SELECT", failure)) if !is_shut_out(failure.kind) => Ok(Some(failure)),
        Some((_, failure)) => Err(failure),
        None => Ok(None),
    }
}

/// Checks that the server accepts any command at all.
fn is_shut_out(kind: Kind) -> bool {
    matches!(kind.general(), Kind::Auth | Kind::ProtectedMode | Kind::Maxclients)
}

async fn ask_all(
    wire: &mut Wire,
    settings: &NodeSettings,
    scripts: &Scripts,
    quarantine: Duration,
    database: Option<Failure>,
) -> Result<Facts, Failure> {
    let mut talk = Talk::default();
    for section in SECTIONS {
        talk.say("INFO", command("INFO", &[section]));
    }
    talk.say("EVAL", scripts.probe());
    talk.say("ACL", command("ACL", &["WHOAMI"]));
    let replies = talk.exchange(wire).await?;
    let [server, again, others @ .., eval, whoami] = replies.as_slice() else { return Err(unanswered()) };
    // On a server without a password or without users, an unknown user is refused.
    if let Value::ServerError(error) = server {
        let failure = Failure::from_server(error);
        if is_shut_out(failure.kind) {
            return Err(failure);
        }
    }
    let mut info = info_text(server).map(Properties::of_info);
    if let Ok(info) = &mut info {
        others.iter().filter_map(|section| info_text(section).ok()).for_each(|section| info.add(section));
    }
    let run_id = info.as_ref().map(|info| info.text("run_id").to_owned()).unwrap_or_default();
    let again = info_text(again).map(Properties::of_info).unwrap_or_default();
    let inside = text("EVAL", eval).map(str::to_owned);
    let is_spread = !run_id.is_empty()
        && (again.text("run_id") != run_id
            || inside.as_ref().is_ok_and(|inside| !inside.is_empty() && *inside != run_id));
    let named = settings.url.username.clone().or_else(|| settings.username.clone());
    let user = text("ACL", whoami).map(str::to_owned).ok().or(named).unwrap_or_else(|| "default".to_owned());
    // The later errors of an unfit server would point to something else.
    let mut facts = match unfit(&Info(info_text(server).unwrap_or_default())).or(database) {
        Some(unfit) => Facts::of_unfit(unfit),
        None => {
            let is_told = inside.as_ref().is_ok_and(String::is_empty) && !run_id.is_empty();
            let needs_promotions = !settings.url.may_fail_over_unseen;
            let source = if is_told { RunSource::Told } else { RunSource::Asks { needs_promotions } };
            let replication = others.first().and_then(|section| info_text(section).ok()).unwrap_or_default();
            let told_run = &source.argument(&ServerIdentity::of(&run_id, &Info(replication)), false);
            let has_cluster = info.as_ref().is_ok_and(|info| info.text("cluster_enabled") == "1");
            Second { scripts, quarantine, told_run, user: &user, has_cluster }.ask(wire).await?
        }
    };
    facts.info = info;
    facts.is_spread = is_spread;
    facts.scripts = inside.map(|inside| !inside.is_empty());
    facts.user = user;
    Ok(facts)
}

impl Facts {
    fn of_unfit(unfit: Failure) -> Self {
        Self {
            address: None,
            user: String::new(),
            info: Err(unanswered()),
            is_spread: false,
            scripts: Err(unanswered()),
            seen: Err(unfit.clone()),
            state: Err(unfit.clone()),
            types: [None, None],
            may_name_scripts: true,
            denied: Vec::new(),
            refusals: Vec::new(),
            may_publish: true,
            cluster: None,
            unfit: Some(unfit),
        }
    }
}

/// The second round of questions, which depends on the first answers.
struct Second<'a> {
    scripts: &'a Scripts,
    quarantine: Duration,
    told_run: &'a str,
    user: &'a str,
    has_cluster: bool,
}

impl Second<'_> {
    async fn ask(&self, wire: &mut Wire) -> Result<Facts, Failure> {
        let keys = self.scripts.keys();
        let [lock, state] = keys.as_slice() else { return Err(unanswered()) };
        let channel = self.scripts.channel();
        let what = Operation::Observe { quarantine: self.quarantine };
        let call = self.scripts.call(&what, self.told_run).expect("an observation is a script");
        let mut talk = Talk::default();
        talk.say("EVAL", call.whole());
        talk.say("EVAL", self.scripts.rights());
        // No script has this hash: a NOSCRIPT shows that the command works.
        talk.say("EVALSHA", command("EVALSHA", &["0000000000000000000000000000000000000000", "0"]));
        let mut fields = command("HMGET", &[state]);
        fields.arg(&STATE);
        talk.say("HMGET", fields);
        talk.say("TYPE", command("TYPE", &[lock]));
        talk.say("TYPE", command("TYPE", &[state]));
        // These commands cannot be tried without effect, and the server answers only its administrators about them.
        talk.say("ACL", command("ACL", &["DRYRUN", self.user, "DEL", lock]));
        talk.say("ACL", command("ACL", &["DRYRUN", self.user, "PUBLISH", &channel, "0"]));
        if self.has_cluster {
            talk.say("CLUSTER", command("CLUSTER", &["INFO"]));
        }
        let replies = talk.exchange(wire).await?;
        let [seen, rights, by_sha, fields, lock_type, state_type, may_delete, may_publish, rest @ ..] =
            replies.as_slice()
        else {
            return Err(unanswered());
        };
        let (mut denied, refusals) = read_rights(rights);
        denied.extend(is_denied(fields).then(|| "hmget".to_owned()));
        denied.extend(is_dry_run_denied(may_delete).then(|| "del".to_owned()));
        denied.sort_unstable();
        denied.dedup();
        Ok(Facts {
            address: None,
            user: String::new(),
            info: Err(unanswered()),
            is_spread: false,
            scripts: Err(unanswered()),
            seen: read_seen(&what, seen),
            state: read_state(fields),
            types: [lock_type, state_type].map(read_type),
            may_name_scripts: !error::is_evalsha_refused(by_sha),
            denied,
            refusals,
            may_publish: !is_dry_run_denied(may_publish),
            unfit: None,
            cluster: rest.first().map(|cluster| text("CLUSTER INFO", cluster).map(Properties::of_info)),
        })
    }
}

fn unanswered() -> Failure {
    Failure::new(Kind::Protocol, "the server left commands unanswered")
}

fn read_seen(what: &Operation, reply: &Value) -> Result<Answer, Failure> {
    if let Value::ServerError(error) = reply {
        return Err(Failure::from_server(error));
    }
    match script::outcome(what, reply) {
        Outcome::Answer(answer) => Ok(answer),
        Outcome::Failed(kind) => Err(Failure::new(kind, kind.advice())),
        Outcome::Released { .. } | Outcome::Survey { .. } | Outcome::Plain { .. } | Outcome::Unsent => {
            Err(unanswered())
        }
    }
}

/// A command with invalid arguments, and a part of the error that this causes.
const PROVOKED: [(&str, &str); 3] =
    [("set", "syntax error"), ("pexpire", "not an integer"), ("hset", "wrong number of arguments")];

/// Commands that are denied, and other refusals inside scripts.
fn read_rights(reply: &Value) -> (Vec<String>, Vec<Failure>) {
    let (mut denied, mut refusals): (Vec<String>, Vec<Failure>) = (Vec::new(), Vec::new());
    if let Value::ServerError(error) = reply {
        return (denied, vec![Failure::from_server(error)]);
    }
    let Value::Array(said) = reply else { return (denied, refusals) };
    for line in said {
        let Value::BulkString(line) = line else { continue };
        let line = String::from_utf8_lossy(line);
        let Some((name, text)) = line.split_once(' ') else { continue };
        // Errors look the same here as in a script's error before 7.0.
        let kind = error::classify(&format!("ERR Error running script: {text}"));
        let is_provoked = PROVOKED.iter().any(|(command, part)| *command == name && text.contains(part));
        // The type of a key is found out elsewhere.
        if is_provoked || kind == Kind::Wrongtype {
            continue;
        }
        let is_known = |known: &Failure| known.kind == kind;
        if kind == Kind::Noperm {
            denied.push(name.to_owned());
        } else if !refusals.iter().any(is_known) {
            refusals.push(Failure::new(kind, format!("{name}: {}", without_place(text))));
        }
    }
    (denied, refusals)
}

/// The error of a script, without the position that some versions put first.
fn without_place(text: &str) -> &str {
    let text = match text.strip_prefix("@user_script").and_then(|rest| rest.split_once(": ")) {
        Some((_, rest)) => rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == ':' || c == ' '),
        None => text,
    };
    text.trim_start_matches('-')
}

fn read_state(reply: &Value) -> Result<Properties, Failure> {
    if let Value::ServerError(error) = reply {
        return Err(Failure::from_server(error));
    }
    let Value::Array(values) = reply else {
        return Err(Failure::new(Kind::Protocol, "HMGET is answered with no fields"));
    };
    let text = |value: &Value| {
        let Value::BulkString(bytes) = value else { return None };
        Some(String::from_utf8_lossy(bytes).into_owned())
    };
    let fields = STATE.iter().zip(values).filter_map(|(name, value)| Some(((*name).to_owned(), text(value)?)));
    Ok(Properties(fields.collect()))
}

fn read_type(reply: &Value) -> Option<String> {
    if let Value::SimpleString(name) = reply { Some(name.clone()) } else { None }
}

fn number(value: &Value) -> Option<u64> {
    let Value::BulkString(digits) = value else { return None };
    std::str::from_utf8(digits).ok()?.parse().ok()
}

fn is_denied(reply: &Value) -> bool {
    matches!(reply, Value::ServerError(error) if error::classify(&error::text(error)) == Kind::Noperm)
}

fn is_not_to_be_had(reply: &Value) -> bool {
    let kind = |error| error::classify(&error::text(error));
    matches!(reply, Value::ServerError(error) if matches!(kind(error).general(), Kind::Noperm | Kind::Unsupported))
}

/// DRYRUN answers OK, or names what is missing. It fails if the user may not use it.
fn is_dry_run_denied(reply: &Value) -> bool {
    matches!(reply, Value::BulkString(text) if text.windows(14).any(|part| part == b"no permissions"))
}
