//! Asks all replicas of a lock to describe themselves. It stores nothing.

use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::{self, StreamExt as _};
use tokio::time::timeout;

use super::{Channels, LIST, LISTED, publish};
use crate::backend::redis::error::Failure;
use crate::backend::redis::node::dial::{Budget, dial};
use crate::backend::redis::node::resolver::Resolver;
use crate::backend::redis::node::settings::NodeSettings;
use crate::backend::redis::replica_info::ReplicaInfo;
use redleader_core::name::LockName;
use redleader_core::reply::Kind;

/// The wait for the next answer while a subscriber has not answered.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// The wait after all subscribers have answered, because a proxy may count only some of them.
const LINGER: Duration = Duration::from_millis(50);
/// Every answer goes to every subscriber, so the load on a node is quadratic in their number. With 250
/// subscribers, it can delay other requests beyond the default node timeout.
const MAX_SUBSCRIBERS: usize = 150;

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
pub(crate) async fn list(lock: &LockName, nodes: &[NodeSettings], number: u64) -> Listing {
    let (mut listing, mut streams) = (Listing::default(), Vec::new());
    for (node, asked) in nodes.iter().zip(join_all(nodes.iter().map(|node| ask(lock, node, number))).await) {
        match asked {
            Ok((channels, subscribers)) => {
                listing.unanswered = listing.unanswered.max(subscribers);
                let next = async |mut channels: Channels| Some((channels.next().await.ok()?, channels));
                streams.push(Box::pin(stream::unfold(channels, next)));
            }
            Err(failure) => listing.failures.push((node.url.name(), failure)),
        }
    }
    let prefix = &format!("{LISTED}{number}\n");
    let answer = async |message: Option<[String; 2]>| Some(message?[1].strip_prefix(prefix)?.to_owned());
    let mut answers = Box::pin(stream::select_all(streams).filter_map(answer).take(MAX_SUBSCRIBERS * nodes.len()));
    let patience = |listing: &Listing| if listing.unanswered > 0 { ANSWER_TIMEOUT } else { LINGER };
    while let Ok(Some(lines)) = timeout(patience(&listing), answers.next()).await {
        listing.unanswered = listing.unanswered.saturating_sub(1);
        listing.replicas.extend(lines.split('\n').filter_map(ReplicaInfo::parse));
    }
    listing
}

/// Subscribes and sends the request on one node. Returns the subscription and the number of other subscribers.
async fn ask(lock: &LockName, node: &NodeSettings, number: u64) -> Result<(Channels, usize), Failure> {
    let (_, endpoint) = dial(&node.url, &node.tls, &mut Resolver::default(), Budget::new(node.connect_timeout)).await?;
    let subscribers = publish(node, &endpoint, &lock.channel(), "here 0 ").await?;
    if subscribers > MAX_SUBSCRIBERS {
        let text = format!("{subscribers} processes use this lock, and at most {MAX_SUBSCRIBERS} can be listed");
        return Err(Failure::new(Kind::Unsupported, text));
    }
    let channels = Channels::subscribed(node, &endpoint, lock).await?;
    let receivers = publish(node, &endpoint, &lock.channel(), &format!("{LIST}{number}")).await?;
    Ok((channels, receivers.saturating_sub(1)))
}
