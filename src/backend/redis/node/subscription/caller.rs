//! The connections from which a roll call or a request for the list of replicas is sent.

use super::Channels;
use super::callee::Callee;
use crate::backend::redis::error::Failure;
use crate::backend::redis::node::dial::{Budget, Reached, dial, dial_again};
use crate::backend::redis::node::handshake::log_in;
use crate::backend::redis::node::publish;
use crate::backend::redis::node::resolver::Resolver;
use crate::backend::redis::node::settings::NodeSettings;
use crate::backend::redis::node::wire::Wire;
use redleader_core::name::LockName;
use redleader_core::reply::Kind;

/// A connection that publishes on one lock's channel.
pub(super) struct Caller<'a> {
    node: &'a NodeSettings,
    lock: &'a LockName,
    wire: Wire,
    endpoint: Reached,
}

impl<'a> Caller<'a> {
    pub(super) async fn connect(callee: &'a Callee, lock: &'a LockName) -> Result<Self, Failure> {
        let node = &callee.settings;
        let budget = Budget::new(node.connect_timeout);
        let (mut wire, endpoint) = match &callee.reached {
            Some(reached) => (dial_again(&node.url, &node.tls, reached, budget).await?, reached.clone()),
            None => dial(node, &mut Resolver::default(), budget).await?,
        };

        budget.wait(Kind::Timeout, "the server's first answer", log_in(&mut wire, node)).await?;
        Ok(Self { node, lock, wire, endpoint })
    }

    /// Counts the subscribers by publishing a dummy answer, which needs no extra ACL permission.
    pub(super) async fn count_subscribers(&mut self) -> Result<usize, Failure> {
        self.publish("here 0 ").await
    }

    /// Opens a second connection, and waits until the server has confirmed its subscription.
    pub(super) async fn subscribe(&mut self) -> Result<Channels, Failure> {
        let mut channels = Channels::open(self.node, &self.endpoint).await?;
        channels.send("SUBSCRIBE", std::slice::from_ref(self.lock)).await?;
        Budget::new(channels.reply_timeout).wait(Kind::Timeout, "the subscription", channels.next()).await?;
        Ok(channels)
    }

    /// Publishes a message, and returns the number of subscribers that it reached.
    pub(super) async fn publish(&mut self, message: &str) -> Result<usize, Failure> {
        let bytes = publish::command(&self.lock.channel(), message).get_packed_command();
        let exchange = async {
            self.wire.send(&bytes).await.map_err(|error| Failure::from_io(&error))?;
            publish::subscribers(self.wire.value().await.map_err(|error| Failure::from_client(&error))?)
        };
        Budget::new(self.node.connect_timeout).wait(Kind::Timeout, "PUBLISH", exchange).await
    }
}
