//! Asks all replicas of a lock to describe themselves. It stores nothing.

use std::pin::{Pin, pin};
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::{self, Stream, StreamExt as _};
use tokio::time::timeout;

use super::Channels;
use super::callee::Callee;
use super::caller::Caller;
use super::responder::{LIST, LISTED, Topic, pause_after_answer};
use crate::backend::redis::error::Failure;
use crate::clock;
use crate::replica::replica_info::ReplicaInfo;
use redleader_core::name::LockName;
use redleader_core::reply::Kind;

/// The wait for the next answer while a subscriber has not answered, in addition to the pause between two answers.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// The wait after all subscribers have answered, because a proxy may count only some of them.
const LINGER: Duration = Duration::from_millis(50);
/// Every answer goes to every subscriber, so the load on a node is quadratic in their number. With 250
/// subscribers, it can delay other requests beyond the default node timeout.
const MAX_SUBSCRIBERS: usize = 150;
/// The limit of the list, because any client of the node can publish answers.
const MAX_REPLICAS: usize = 200_000;

/// The answers to one request.
#[derive(Debug, Default)]
pub(crate) struct Listing {
    pub(crate) replicas: Vec<ReplicaInfo>,
    /// The number of subscribed processes that did not answer.
    pub(crate) unanswered: usize,
    /// The name of each node that could not be asked, and the error.
    pub(crate) failures: Vec<(String, Failure)>,
}

/// Sends request `number` through all nodes at once. Each process answers it once, on one of them.
pub(crate) async fn list(lock: &LockName, nodes: &[Callee], number: u64) -> Listing {
    let results = join_all(nodes.iter().map(|node| ask(lock, node, number))).await;

    let mut listing = Listing::default();
    let mut streams = Vec::new();
    for (node, result) in nodes.iter().zip(results) {
        match result {
            Ok(Subscribed { channels, other_subscribers }) => {
                // A process subscribes on every node and answers once, so the counts must not be added.
                listing.unanswered = listing.unanswered.max(other_subscribers);

                // A node's stream ends at its first error.
                let next = async |mut channels: Channels| {
                    let message = channels.next().await.ok()?;
                    Some((message, channels))
                };
                streams.push(Box::pin(stream::unfold(channels, next)));
            }
            Err(failure) => listing.failures.push((node.settings.url.name(), failure)),
        }
    }

    // Merge the streams, and skip the values that are not messages, such as the confirmation of a subscription.
    let messages = stream::select_all(streams).filter_map(async |message| message.map(|[_channel, text]| text));
    listing.collect(pin!(messages), number).await;
    listing
}

impl Listing {
    /// Reads the answers to request `number`, until all have arrived or the remaining processes are silent.
    async fn collect(&mut self, mut messages: Pin<&mut impl Stream<Item = String>>, number: u64) {
        let prefix = format!("{LISTED}{number}\n");
        let answer_timeout = ANSWER_TIMEOUT + pause_after_answer(self.unanswered);
        let ends_at = clock::now() + Topic::List.max_wait() + ANSWER_TIMEOUT;
        let mut heard_at = clock::now();

        loop {
            let max_silence = if self.unanswered > 0 { answer_timeout } else { LINGER };
            let wait_until = ends_at.min(heard_at + max_silence);
            let left = wait_until.since(clock::now());
            let Ok(Some(message)) = timeout(left, messages.next()).await else { return };

            if let Some(lines) = message.strip_prefix(&prefix) {
                self.unanswered = self.unanswered.saturating_sub(1);
                self.replicas.extend(lines.split('\n').filter_map(ReplicaInfo::parse));
                heard_at = clock::now();
            } else if self.unanswered > 0 && message.starts_with(LISTED) {
                // The processes answer requests in turn, and are still busy with an earlier one.
                heard_at = clock::now();
            }

            // `timeout` does not fire while messages are ready, so a flood needs its own limits.
            if ends_at <= clock::now() || self.replicas.len() >= MAX_REPLICAS {
                return;
            }
        }
    }
}

/// The subscription on a node that has published the request.
struct Subscribed {
    channels: Channels,
    /// The number of receivers of the request, without this subscription.
    other_subscribers: usize,
}

/// Subscribes and sends the request on one node.
async fn ask(lock: &LockName, node: &Callee, number: u64) -> Result<Subscribed, Failure> {
    let mut caller = Caller::connect(node, lock).await?;
    let subscribers = caller.count_subscribers().await?;
    if subscribers > MAX_SUBSCRIBERS {
        let text = format!("{subscribers} processes use this lock, and at most {MAX_SUBSCRIBERS} can be listed");
        return Err(Failure::new(Kind::Unsupported, text));
    }

    // Subscribe first, so that no answer is missed.
    let channels = caller.subscribe().await?;
    let receivers = caller.publish(&format!("{LIST}{number}")).await?;
    Ok(Subscribed { channels, other_subscribers: receivers.saturating_sub(1) })
}
