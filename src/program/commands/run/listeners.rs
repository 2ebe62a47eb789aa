//! Binds and serves a replica's HTTP and control sockets. Failing to bind an explicit address is an error, but the
//! replica can run without some default addresses.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr};

use axum::Extension;
use tokio::sync::watch;
use tracing::warn;

use crate::backend::redis::node::subscription::callee::ElectionNodes;
use crate::program::config::{Config, Listen, default_control};
use crate::program::http::{self, BindError, ControlAddress, Endpoints, HasCommand, Listener};

/// The listening sockets.
pub(super) struct Listeners {
    public: Option<Listener>,
    control: Option<Listener>,
    has_command: HasCommand,
    /// The URL of `--listen` for local processes.
    pub(super) url: Option<String>,
    /// The bound control address.
    pub(super) control_address: Option<ControlAddress>,
}

impl Listeners {
    pub(super) fn bind(config: &Config) -> Result<Self, BindError> {
        let mut public = match config.listen {
            Listen::Off => Ok(None),
            Listen::At(address) => http::bind_tcp(address).map(Some),
            Listen::Everywhere(port) => http::bind_everywhere(port).map(Some),
        };

        // Unrelated run-once jobs may overlap on one host, so fall back to a free port.
        let is_once = config.work.once.wait_at_most.is_some() || config.work.once.keep_for.is_some();
        let uses_fallback_port = is_once && config.is_listen_default && public.as_ref().is_err_and(is_in_use);
        if uses_fallback_port {
            public = http::bind_tcp((Ipv4Addr::LOCALHOST, 0).into()).map(Some);
        }
        let public = skip_if_optional(public, config.is_listen_default && !config.work.command.is_empty())?;

        let address = public.as_ref().and_then(Listener::local_addr).map(|mut address| {
            // A dual-stack socket accepts connections on both loopback addresses.
            let is_ipv4 = address.is_ipv4() || matches!(config.listen, Listen::Everywhere(_));
            if address.ip().is_unspecified() {
                address.set_ip(if is_ipv4 { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() });
            }
            address
        });

        let control_address = if uses_fallback_port && config.is_control_default {
            address.map(|address| default_control(address.port().into()))
        } else {
            config.control.clone()
        };
        let control = control_address.as_ref().map(http::bind_control).transpose();
        let control = skip_if_optional(control, config.is_control_default)?;
        let control_address = if control.is_some() { control_address } else { None };

        Ok(Self {
            public,
            control,
            has_command: HasCommand(config.watched_app.has_command),
            url: address.map(|address| format!("http://{address}")),
            control_address,
        })
    }

    pub(super) fn serve(
        self,
        endpoints: &Endpoints,
        nodes: ElectionNodes,
        stopped: &watch::Receiver<bool>,
    ) -> tokio::task::JoinSet<io::Result<()>> {
        let mut serving = tokio::task::JoinSet::new();
        let until = |mut stopped: watch::Receiver<bool>| async move {
            // The sender is dropped only when the process exits.
            let _ = stopped.wait_for(|stopped| *stopped).await;
        };
        if let Some(listener) = self.public {
            serving.spawn(http::serve(listener, http::public(endpoints.clone()), until(stopped.clone())));
        }
        if let Some(listener) = self.control {
            let router = http::control(endpoints.clone()).layer(Extension(nodes)).layer(Extension(self.has_command));
            serving.spawn(http::serve(listener, router, until(stopped.clone())));
        }
        serving
    }
}

/// Continues without an optional socket that cannot be bound. An address that is in use remains an error, because
/// clients would reach another replica there.
fn skip_if_optional(
    bound: Result<Option<Listener>, BindError>,
    is_optional: bool,
) -> Result<Option<Listener>, BindError> {
    match bound {
        Err(err) if is_optional && !is_in_use(&err) => {
            warn!(reason = %format_args!("{err}: give it another address, or `off`"), "running without a socket");
            Ok(None)
        }
        bound => bound,
    }
}

fn is_in_use(error: &BindError) -> bool {
    matches!(error, BindError::Io { source, .. } if source.kind() == ErrorKind::AddrInUse)
}
