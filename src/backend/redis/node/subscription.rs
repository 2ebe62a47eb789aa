//! The Pub/Sub connection to a node, which subscribes to the channels of all locks and wakes standbys on a release.
//!
//! Wake-ups are only an optimization, because standbys also check the lock periodically. A failure here therefore does
//! not count as a node failure, and a message only triggers a lock check or an attempt.
//!
//! The channel also carries roll calls: each process answers `call NUMBER` with `here NUMBER` and its identities,
//! and [`LIST`] with [`LISTED`] and a line for each of its replicas.

#[cfg(feature = "program")]
pub(crate) mod listing;
#[cfg(feature = "program")]
pub(crate) mod roll_call;

use std::sync::Arc;
use std::time::Duration;

use redis::Value;
use tokio::sync::watch;
use tracing::{debug, warn};

use crate::backend::redis::error::Failure;
use crate::backend::redis::node::dial::{Budget, Reached, dial_again};
use crate::backend::redis::node::handshake::log_in;
use crate::backend::redis::node::settings::NodeSettings;
use crate::backend::redis::node::wire::{MAX_VALUE, Wire};
use crate::backend::redis::wakes::{Listener, Wakes};
use crate::clock::{self, Moment};
use redleader_core::name::LockName;
use redleader_core::reply::Kind;

/// Idle time after which the connection is probed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(45);

/// Maximum number of channels per command.
const MAX_CHANNELS: usize = 100;

/// Maximum number of unused subscriptions if the server rejects UNSUBSCRIBE. Beyond it, the connection is reopened.
const MAX_STALE: usize = 1000;

/// The prefixes of a request for the list of replicas, and of its answer. Both start with `here `, because older versions
/// ignore such a message and take any other for a release.
const LIST: &str = "here list ";
const LISTED: &str = "here replicas ";

/// The number of concurrent requests for the list that a process tells apart.
const MAX_ANSWERED: usize = 64;

/// Keeps a subscription open to the address in `reached`, until its sender is dropped.
pub(crate) async fn run(settings: NodeSettings, wakes: Arc<Wakes>, mut reached: watch::Receiver<Option<Reached>>) {
    let listener = wakes.listener();
    loop {
        let Some(endpoint) = reached.borrow_and_update().clone() else {
            if reached.changed().await.is_err() {
                return;
            }
            continue;
        };
        let failure = tokio::select! {
            // The main connection was replaced, possibly by one to another server, so reconnect too.
            changed = reached.changed() => {
                if changed.is_err() {
                    return;
                }
                continue;
            }
            Err(failure) = listen(&settings, &wakes, &listener, &endpoint) => failure,
        };
        listener.end();
        debug!(node = settings.url.name(), kind = failure.kind.as_str(), text = failure.text, "no wake-ups");
        // If the server denies subscriptions, wait until the main connection is replaced. Otherwise retry at the node's
        // reconnect interval.
        let is_denied = matches!(failure.kind.general(), Kind::Noperm | Kind::Unsupported);
        let pause = (!is_denied).then_some(settings.redial);
        let changed = match pause {
            Some(pause) => tokio::time::timeout(pause, reached.changed()).await.unwrap_or(Ok(())),
            None => reached.changed().await,
        };
        if changed.is_err() {
            return;
        }
    }
}

/// Subscribes and handles messages until the connection fails.
async fn listen(
    settings: &NodeSettings,
    wakes: &Wakes,
    listener: &Listener,
    endpoint: &Reached,
) -> Result<std::convert::Infallible, Failure> {
    let mut channels = Channels::open(settings, endpoint).await?;
    let all = wakes.begin(listener);
    let mut ping_lock = all.first().cloned();
    channels.send("SUBSCRIBE", &all).await?;
    loop {
        tokio::select! {
            read = tokio::time::timeout(channels.silent_until.since(clock::now()), channels.next()) => match read {
                Ok(Ok(Some([channel, message]))) => {
                    if let Some(databases) = databases(&message) {
                        warn_of_databases(settings, &channel, databases);
                    } else if let Some(Ok(call)) = message.strip_prefix("call ").map(str::parse::<u64>) {
                        let identities: Vec<_> = wakes.replicas(&channel).into_iter().map(|it| it.identity).collect();
                        let answer = format!("here {call} {}", identities.join(" "));
                        // A failure is harmless: the caller counts the responses, and draws no conclusion if one is
                        // missing.
                        let _ = Box::pin(publish(settings, endpoint, &channel, &answer)).await;
                    } else if let Some(Ok(number)) = message.strip_prefix(LIST).map(str::parse::<u64>) {
                        Box::pin(answer_list(settings, wakes, endpoint, &channel, number)).await;
                    } else if !message.starts_with("here ") {
                        wakes.wake(&channel);
                    }
                }
                Ok(Ok(None)) => {}
                Ok(Err(failure)) => return Err(failure),
                Err(_) if channels.unconfirmed > 0 => {
                    return Err(Failure::new(Kind::Timeout, "SUBSCRIBE has no answer"));
                }
                // Firewalls drop idle connections silently. A repeated SUBSCRIBE works as a ping, and needs no extra
                // ACL permission.
                Err(_) => channels.send("SUBSCRIBE", ping_lock.as_slice()).await?,
            },
            changes = listener.changes() => {
                let (added, removed): (Vec<_>, Vec<_>) = changes.keys().cloned().partition(|lock| changes[lock]);
                ping_lock = added.first().cloned().or(ping_lock);
                channels.send("SUBSCRIBE", &added).await?;
                channels.leave(&removed).await?;
            }
        }
    }
}

/// Answers a request for the list of replicas, unless another node has delivered the answer already.
async fn answer_list(settings: &NodeSettings, wakes: &Wakes, endpoint: &Reached, channel: &str, number: u64) {
    let mut answered = wakes.answered.lock().await;
    if answered.contains(&number) {
        return;
    }
    let mut answer = format!("{LISTED}{number}\n");
    for replica in wakes.replicas(channel) {
        // Subscribers drop their connection after a message that exceeds their limit.
        if answer.len() < MAX_VALUE / 2 {
            answer += &format!("{replica}\n");
        }
    }
    if publish(settings, endpoint, channel, &answer).await.is_ok() {
        answered.push_front(number);
        answered.truncate(MAX_ANSWERED);
    }
}

/// Publishes on a new connection, because a subscribed one cannot publish. Returns the number of receivers.
async fn publish(settings: &NodeSettings, endpoint: &Reached, channel: &str, message: &str) -> Result<usize, Failure> {
    let Channels { mut wire, reply_timeout, .. } = Channels::open(settings, endpoint).await?;
    let bytes = redis::cmd("PUBLISH").arg(channel).arg(message).get_packed_command();
    let exchange = async {
        wire.send(&bytes).await.map_err(|error| Failure::from_io(&error))?;
        let reply = wire.value().await.map_err(|error| Failure::from_client(&error))?;
        if let Value::ServerError(error) = &reply {
            return Err(Failure::from_server(error));
        }
        redis::from_redis_value(reply).map_err(|_| Failure::new(Kind::Protocol, "the reply to PUBLISH is no count"))
    };
    Budget::new(reply_timeout).wait(Kind::Timeout, "PUBLISH", exchange).await
}

/// Parses the two database numbers in a message from `script/databases.lua`.
fn databases(message: &str) -> Option<[u32; 2]> {
    let (one, other) = message.strip_prefix("databases ")?.split_once(' ')?;
    Some([one.parse().ok()?, other.parse().ok()?])
}

fn warn_of_databases(settings: &NodeSettings, channel: &str, [one, other]: [u32; 2]) {
    let reason = format!(
        "databases {one} and {other} each have a leader: give all replicas of a workload the same database, and each \
         workload its own lock name"
    );
    warn!(lock = LockName::of_channel(channel), node = settings.url.name(), reason, "lock in two databases");
}

/// A Pub/Sub connection. The client library's type is not used, because it keeps two copies of each channel name.
struct Channels {
    wire: Wire,
    /// Timeout for a confirmation.
    reply_timeout: Duration,
    /// Number of outstanding confirmations.
    unconfirmed: usize,
    /// Deadline for the next value from the server.
    silent_until: Moment,
    /// Number of unused subscriptions since the server rejected UNSUBSCRIBE; `None` if it never did.
    stale: Option<usize>,
}

impl Channels {
    async fn open(settings: &NodeSettings, endpoint: &Reached) -> Result<Self, Failure> {
        let reply_timeout = settings.connect_timeout;
        let budget = Budget::new(reply_timeout);
        let mut wire = dial_again(&settings.url, &settings.tls, endpoint, budget).await?;
        budget.wait(Kind::Timeout, "the subscription", log_in(&mut wire, settings)).await?;
        Ok(Self { wire, reply_timeout, unconfirmed: 0, silent_until: clock::now() + IDLE_TIMEOUT, stale: None })
    }

    /// Opens a connection, and waits until the server has confirmed its subscription to one lock.
    #[cfg(feature = "program")]
    async fn subscribed(settings: &NodeSettings, endpoint: &Reached, lock: &LockName) -> Result<Self, Failure> {
        let mut channels = Self::open(settings, endpoint).await?;
        channels.send("SUBSCRIBE", std::slice::from_ref(lock)).await?;
        Budget::new(channels.reply_timeout).wait(Kind::Timeout, "the subscription", channels.next()).await?;
        Ok(channels)
    }

    /// Sends SUBSCRIBE or UNSUBSCRIBE for the channels of `locks`.
    async fn send(&mut self, command: &str, locks: &[LockName]) -> Result<(), Failure> {
        if locks.is_empty() {
            return Ok(());
        }
        let mut bytes = Vec::new();
        for locks in locks.chunks(MAX_CHANNELS) {
            let mut command = redis::cmd(command);
            command.arg(locks.iter().map(LockName::channel).collect::<Vec<String>>());
            command.write_packed_command(&mut bytes);
        }
        let writing = async { self.wire.send(&bytes).await.map_err(|error| Failure::from_io(&error)) };
        Budget::new(self.reply_timeout).wait(Kind::Timeout, "the subscription", writing).await?;
        if self.unconfirmed == 0 {
            self.silent_until = clock::now() + self.reply_timeout;
        }
        self.unconfirmed += locks.len();
        Ok(())
    }

    async fn leave(&mut self, locks: &[LockName]) -> Result<(), Failure> {
        let Some(stale) = &mut self.stale else { return self.send("UNSUBSCRIBE", locks).await };
        *stale += locks.len();
        if *stale > MAX_STALE { Err(Failure::new(Kind::Connect, "the server rejects UNSUBSCRIBE")) } else { Ok(()) }
    }

    /// Reads one value. Returns the channel and payload of a message, or `None` for any other value.
    async fn next(&mut self) -> Result<Option<[String; 2]>, Failure> {
        let value = self.wire.value().await.map_err(|error| Failure::from_client(&error))?;
        if let Value::ServerError(error) = &value {
            let failure = Failure::from_server(error);
            if !failure.text.to_ascii_lowercase().contains("unsubscribe") {
                return Err(failure);
            }
            // Keep the connection for the other locks. One error replaces any number of confirmations.
            self.stale.get_or_insert(0);
            (self.unconfirmed, self.silent_until) = (0, clock::now() + IDLE_TIMEOUT);
            return Ok(None);
        }
        let Value::Array(parts) = &value else { return Ok(None) };
        let [Value::BulkString(kind), Value::BulkString(channel), text] = parts.as_slice() else { return Ok(None) };
        if kind != b"message" {
            self.unconfirmed = self.unconfirmed.saturating_sub(1);
        }
        self.silent_until = clock::now() + if self.unconfirmed > 0 { self.reply_timeout } else { IDLE_TIMEOUT };
        let Value::BulkString(text) = text else { return Ok(None) };
        Ok((kind == b"message").then(|| [channel, text].map(|part| String::from_utf8_lossy(part).into_owned())))
    }
}
