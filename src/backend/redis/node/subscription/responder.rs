//! Answers roll calls and requests for the list of replicas, at a rate that cannot delay an extend.
//!
//! Every process answers, and every answer reaches every process, so one request costs the node the square of their
//! number in deliveries. The limit is applied here and not by the caller, because there can be any number of callers.

use std::time::Duration;

use tokio::sync::mpsc;
use tracing::debug;

use crate::backend::redis::error::Failure;
use crate::backend::redis::node::dial::Budget;
use crate::backend::redis::node::publish::Publisher;
use crate::backend::redis::node::settings::NodeSettings;
use crate::backend::redis::node::wire::MAX_VALUE;
use crate::backend::redis::wakes::Wakes;
use crate::clock::{self, Moment};
use crate::util::backoff::sleep;
use redleader_core::reply::Kind;

/// The prefixes of a request for the list of replicas, and of its answer. Both start with `here `, because a standby
/// ignores such a message, and takes any other for a release.
pub(super) const LIST: &str = "here list ";
pub(super) const LISTED: &str = "here replicas ";

/// The share of a node's time that one delivery may take, which allows 10,000 a second for each kind of request.
const TIME_PER_DELIVERY: Duration = Duration::from_micros(100);
/// The longest pause after an answer.
const MAX_PAUSE: Duration = Duration::from_mins(1);
/// The number of waiting requests of one kind. Further ones get no answer.
const MAX_WAITING: usize = 64;
/// The number of concurrent requests for the list that a process tells apart.
const MAX_ANSWERED: usize = 64;

/// The kind of a request. Each has its own queue and rate, so that listings cannot keep a roll call from its answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Topic {
    RollCall,
    List,
}

impl Topic {
    /// Returns the age of a request at which its caller has stopped waiting.
    pub(super) const fn max_wait(self) -> Duration {
        match self {
            Self::RollCall => Duration::from_secs(1),
            Self::List => Duration::from_secs(10),
        }
    }
}

/// A request that waits for its answer.
struct Request {
    channel: String,
    number: u64,
    received: Moment,
}

/// The sending side of one topic's queue.
pub(super) struct Queue(mpsc::Sender<Request>);

impl Queue {
    /// Queues a request without waiting, so that release notifications are never held up.
    pub(super) fn push(&self, channel: String, number: u64) {
        if let Err(err) = self.0.try_send(Request { channel, number, received: clock::now() }) {
            debug!(number, reason = %err, "roll call not answered");
        }
    }
}

/// The answering side of one node's subscription.
pub(super) struct Responder<'a> {
    pub(super) settings: &'a NodeSettings,
    pub(super) wakes: &'a Wakes,
    pub(super) publisher: &'a Publisher,
}

impl Responder<'_> {
    /// Returns a queue, and a future that answers its requests until the queue is dropped.
    pub(super) fn serve(&self, topic: Topic) -> (Queue, impl Future<Output = ()>) {
        let (queue, mut requests) = mpsc::channel::<Request>(MAX_WAITING);
        let answers = async move {
            while let Some(request) = requests.recv().await {
                match Box::pin(self.answer(topic, &request)).await {
                    Ok(subscribers) => sleep(pause_after_answer(subscribers)).await,
                    // The caller counts the answers, and knows that this one is missing.
                    Err(Failure { kind, text }) => {
                        debug!(node = self.settings.url.name(), kind = kind.as_str(), text, "roll call not answered");
                    }
                }
            }
        };
        (Queue(queue), answers)
    }

    /// Answers a request if that is still needed. Returns the number of subscribers that the answer reached.
    async fn answer(&self, topic: Topic, request: &Request) -> Result<usize, Failure> {
        let Request { channel, number, received } = request;
        if clock::now().since(*received) > topic.max_wait() {
            return Err(Failure::new(Kind::Timeout, "the request has waited too long behind others"));
        }
        match topic {
            Topic::RollCall => {
                let identities = Vec::from_iter(self.wakes.replicas(channel).into_iter().map(|it| it.identity));
                self.publish(channel, &format!("here {number} {}", identities.join(" "))).await
            }
            Topic::List => self.answer_list(channel, *number).await,
        }
    }

    /// Answers a request for the list of replicas, unless another node has delivered the answer already.
    async fn answer_list(&self, channel: &str, number: u64) -> Result<usize, Failure> {
        let mut answered = self.wakes.answered.lock().await;
        if answered.contains(&number) {
            return Ok(0);
        }

        let mut answer = format!("{LISTED}{number}\n");
        for replica in self.wakes.replicas(channel) {
            // Subscribers drop their connection after a message that exceeds their limit.
            if answer.len() < MAX_VALUE / 2 {
                answer += &format!("{replica}\n");
            }
        }

        let subscribers = self.publish(channel, &answer).await?;
        answered.push_front(number);
        answered.truncate(MAX_ANSWERED);
        Ok(subscribers)
    }

    async fn publish(&self, channel: &str, message: &str) -> Result<usize, Failure> {
        let published = self.publisher.publish(channel, message);
        Budget::new(self.settings.connect_timeout).wait(Kind::Timeout, "PUBLISH", published).await
    }
}

/// Returns the time for which a process answers no other request of the same kind on the same node.
pub(super) fn pause_after_answer(subscribers: usize) -> Duration {
    let deliveries = u32::try_from(subscribers.saturating_mul(subscribers)).unwrap_or(u32::MAX);
    (TIME_PER_DELIVERY * deliveries).min(MAX_PAUSE)
}
