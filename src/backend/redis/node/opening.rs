//! Runs the connect and handshake of a node, one at a time.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use super::dial::{self, Budget, Reached};
use super::handshake::{self, Server};
use super::resolver::{Fallback, Resolver};
use super::settings::NodeSettings;
use super::wire::Wire;
use crate::backend::redis::error::Failure;
use crate::backend::redis::script::Scripts;
use crate::clock::{self, Moment};
use redleader_core::reply::Kind;

/// The result of a connect.
pub(super) type Opened = Result<(Wire, Reached, Server), Failure>;

type Connecting = Pin<Box<dyn Future<Output = Box<(Resolver, Opened)>> + Send>>;

/// The connect in progress, if any.
#[derive(Default)]
pub(super) struct Opening {
    connecting: Option<Connecting>,
    /// Kept between connects, because a DNS query may outlive the connect that started it.
    resolver: Resolver,
    /// Start time of the last connect.
    pub(super) began: Moment,
}

impl Opening {
    pub(super) fn begin(&mut self, settings: NodeSettings, scripts: Scripts, fallback: Option<Fallback>) {
        self.began = clock::now();
        let mut resolver = std::mem::take(&mut self.resolver);
        resolver.fallback = fallback;
        self.connecting = Some(Box::pin(async move {
            let budget = Budget::new(settings.connect_timeout);
            let result = async {
                let (mut wire, reached) = dial::dial(&settings, &mut resolver, budget).await?;
                let handshake = handshake::handshake(&mut wire, &settings, &scripts);
                let server = budget.wait(Kind::Timeout, "the server's first answer", handshake).await?;
                Ok((wire, reached, server))
            }
            .await;
            Box::new((resolver, result))
        }));
    }

    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Opened> {
        let Some(connecting) = &mut self.connecting else { return Poll::Pending };
        let (resolver, opened) = *ready!(connecting.as_mut().poll(cx));
        self.connecting = None;
        self.resolver = resolver;
        Poll::Ready(opened)
    }
}
