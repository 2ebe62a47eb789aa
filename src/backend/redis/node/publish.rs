//! PUBLISH on a node's main connection, for the Pub/Sub connection, which cannot publish while it is subscribed.

use redis::Value;
use tokio::sync::{mpsc, oneshot};

use crate::backend::redis::error::Failure;
use redleader_core::reply::Kind;

/// The receiver of the number of subscribers that a message reached.
pub(super) type Receipt = oneshot::Sender<Result<usize, Failure>>;

/// A message that waits for the main connection.
pub(super) struct Publication {
    pub(super) command: redis::Cmd,
    pub(super) receipt: Receipt,
}

/// A handle with which other tasks publish on the main connection.
#[derive(Clone)]
pub(crate) struct Publisher(mpsc::Sender<Publication>);

impl Publisher {
    pub(super) fn channel() -> (Self, mpsc::Receiver<Publication>) {
        let (sender, publications) = mpsc::channel(1);
        (Self(sender), publications)
    }

    /// Publishes a message, and returns the number of subscribers that it reached.
    pub(super) async fn publish(&self, channel: &str, message: &str) -> Result<usize, Failure> {
        let no_connection = || Failure::new(Kind::Connect, "there is no connection to publish on");
        let (receipt, result) = oneshot::channel();
        let publication = Publication { command: command(channel, message), receipt };
        self.0.send(publication).await.map_err(|_| no_connection())?;
        result.await.map_err(|_| no_connection())?
    }
}

pub(super) fn command(channel: &str, message: &str) -> redis::Cmd {
    let mut command = redis::cmd("PUBLISH");
    command.arg(channel).arg(message);
    command
}

/// Reads the number of subscribers from the reply to PUBLISH.
pub(super) fn subscribers(reply: Value) -> Result<usize, Failure> {
    if let Value::ServerError(error) = &reply {
        return Err(Failure::from_server(error));
    }
    redis::from_redis_value(reply).map_err(|_| Failure::new(Kind::Protocol, "the reply to PUBLISH is no count"))
}
