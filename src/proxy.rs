//! The optional proxy in front of the app. It passes requests to the local app while this replica leads, holds them
//! during a change of leader, and otherwise forwards them to the leader's peer port.
//!
//! No byte of a request is sent before the leader has admitted it, and no request is sent twice. The proxy has its own
//! thread, so that load delays neither extends nor probes.
//!
//! A request passes through `server`, `http`, `router`, and then `gate` or `greeting`, which provide an `upstream`.

mod server;
mod http;
mod headers;
mod body;
mod router;
mod gate;
pub mod greeting;
mod upstream;
mod socket;
mod settings;

use std::io;
use std::sync::Arc;

use tokio::net::TcpListener;
use tokio::runtime::Builder;
use tokio::sync::Semaphore;

use crate::clock::BootTimer;
use redleader_core::event::StepDown;
use redleader_core::request::Request;

pub use gate::Gate;
pub use router::Context;
pub use settings::{Port, Protocol, Settings};

use router::Router;

/// The handle of a running proxy.
#[derive(Debug)]
pub struct Proxy(Arc<Router>);

impl Proxy {
    /// Starts the proxy's thread. Each listener belongs to a proxy port, or is the peer port. If `is_wrapped`, the
    /// wrapper opens the gate and reports the end of the work.
    ///
    /// # Errors
    /// Fails if the thread, a timer or a socket cannot be set up.
    pub fn start(
        context: Context,
        listeners: Vec<(Option<Port>, std::net::TcpListener)>,
        is_wrapped: bool,
    ) -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let inside = runtime.enter();
        let slots = Arc::new(Semaphore::new(context.settings.max_connections));
        let router = Arc::new(Router::new(context));
        for (port, listener) in listeners {
            socket::configure(&listener)?;
            tokio::spawn(server::accept(TcpListener::from_std(listener)?, port, router.clone(), slots.clone()));
        }
        tokio::spawn(router.gate.clone().close_at_step_downs(BootTimer::new()?));
        if !is_wrapped {
            tokio::spawn(router.gate.clone().open_at_elections(router.context.requests.clone()));
        }
        tokio::spawn(router.clone().follow_holder());
        drop(inside);
        std::thread::Builder::new()
            .name("proxy".into())
            .spawn(move || runtime.block_on(std::future::pending::<()>()))?;
        Ok(Self(router))
    }

    /// Returns the gate, for the wrapper.
    #[must_use]
    pub fn gate(&self) -> Arc<Gate> {
        self.0.gate.clone()
    }

    /// Hands over, stops accepting, and waits for the open connections. The election must keep running meanwhile,
    /// because held requests need to find the next leader.
    pub async fn stop(&self) {
        let resign = Request::Resign { reason: StepDown::Shutdown, cooldown: std::time::Duration::ZERO };
        for request in [Request::Drain, resign] {
            // An error means that the election has ended, which the caller reports.
            let _ = self.0.context.requests.send(request).await;
        }
        self.0.stop().await;
    }
}
