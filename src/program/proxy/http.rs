//! Serves one HTTP connection, from a client or from another replica.
//!
//! hyper parses and writes the messages on a `wire`, and puts each request into the `inbox` of a `session`. That takes
//! an `outgoing` connection from its `source`, and leaves the request to `sending` and `responding`. Meanwhile an
//! `exchange` watches both connections until each `body` has ended. Between requests, the limits in `idle` apply,
//! and the outgoing connection is `kept`. Between two replicas, the leader admits each request of its `peer`.

mod body;
mod exchange;
mod headers;
mod idle;
mod inbox;
mod kept;
mod limits;
mod outgoing;
mod pace;
mod peer;
mod responding;
mod response;
mod sending;
mod session;
mod source;
mod wire;

use std::error::Error as _;
use std::pin::pin;
use std::rc::Rc;

use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use tokio::sync::oneshot;
use tracing::debug;

use super::failure::{Cause, Failure, describe};
use super::log::Event;
use super::router::Router;
use super::settings::{Port, Protocol};
use super::socket::Socket;
use super::stream::{self, ReadAhead};
use super::upstream::Upstream;
use inbox::Inbox;
use limits::HeadLimits;
use peer::PeerAdmission;
use responding::{Ending, Origin};
use session::Session;
use source::Source;
use wire::Wire;

/// A head that hyper has rejected, with a response of its own unless the client speaks HTTP/2.
#[derive(Debug, thiserror::Error)]
enum BadHead {
    #[error("the request's head exceeds {} bytes or {} headers", .0.bytes, .0.headers)]
    TooLarge(HeadLimits, #[source] hyper::Error),
    #[error("the request's head is not valid HTTP/1")]
    Invalid(#[source] hyper::Error),
    #[error("the client speaks HTTP/2, as gRPC does: change this proxy port's protocol from http to tcp")]
    Http2,
}

/// Serves a client on a proxy port.
pub(super) async fn serve_client(router: &Router, client: Rc<Socket>, port: Port) {
    let origin = Origin::client(&client);
    let client = Wire::new(client);
    let session = Session { router, client: &client, port, origin, source: Source::Router(None) };
    serve(session, HeadLimits::REQUEST).await;
}

/// Serves the requests of a replica whose own port has `protocol`. The first of them was admitted with `upstream`.
pub(super) async fn serve_replica(
    router: &Router,
    caller: Rc<Socket>,
    protocol: Protocol,
    port: Port,
    upstream: Upstream,
) {
    let (origin, limits) = match protocol {
        Protocol::Http => (Origin::Replica, HeadLimits::REQUEST.between_replicas()),
        // That replica passes on the bytes of its client unchanged.
        Protocol::Tcp => (Origin::client(&caller), HeadLimits::REQUEST),
    };
    let client = Wire::new(caller);
    let source = Source::Peer(PeerAdmission::new(upstream, protocol));
    serve(Session { router, client: &client, port, origin, source }, limits).await;
}

async fn serve(session: Session<'_>, limits: HeadLimits) {
    let Session { router, client, port, .. } = session;
    let inbox = Inbox::default();
    let service = service_fn(|request| inbox.put(request));

    let mut builder = Builder::new();
    builder.max_buf_size(limits.bytes).max_header_size(limits.bytes);
    if let Some(headers) = limits.custom_headers() {
        builder.max_headers(headers);
    }
    builder.preserve_header_case(true).title_case_headers(true).auto_date_header(false);
    // The session watches for timeouts, and for the client's FIN.
    builder.header_read_timeout(None).half_close(true);

    let mut connection = builder.serve_connection(client.io(), service);
    let mut session = pin!(session.run(&inbox));

    let mut early_ending = None;
    // With hyper first, the session needs no wake-up for a request.
    let both = async {
        tokio::select! {
            biased;
            served = &mut connection => Ok(served),
            ending = &mut session => match early_ending.insert(ending) {
                // hyper still has to write the 101. A client that does not read must not keep the gate from closing.
                Ending::Upgrade(upstream, _) => tokio::select! {
                    biased;
                    served = &mut connection => Ok(served),
                    cut = upstream.cut() => Err(cut),
                },
                Ending::Linger | Ending::Close | Ending::Reset => Ok(Ok(())),
            },
        }
    };
    let served = match inbox.deliver_during(pin!(both)).await {
        Ok(served) => served,
        Err(cut) => return router.log.error(Event::StreamClosed, port.app, &cut, Some(client.socket.address)),
    };

    if let Err(err) = served {
        report(err, router, port, &client.socket, limits);
    }
    inbox.close();
    let from_client = connection.into_parts().read_buf;

    let ending = match early_ending {
        Some(ending) => ending,
        None => session.await,
    };
    match ending {
        Ending::Linger => Box::pin(idle::linger(&client.socket, router)).await,
        Ending::Close => client.socket.half_close(),
        Ending::Reset => client.socket.reset_on_drop(),
        Ending::Upgrade(upstream, from_server) => {
            Box::pin(stream::relay(&client.socket, upstream, ReadAhead { from_client, from_server }, router)).await;
        }
    }
}

/// Reports the error with which hyper has ended a client's connection.
fn report(err: hyper::Error, router: &Router, port: Port, client: &Socket, limits: HeadLimits) {
    let is_ended_by_session = err.source().is_some_and(|source| source.is::<oneshot::error::RecvError>());
    if err.is_parse() {
        let err = if err.is_parse_version_h2() {
            BadHead::Http2
        } else if err.is_parse_too_large() {
            BadHead::TooLarge(limits, err)
        } else {
            BadHead::Invalid(err)
        };
        router.report(&Failure::bad_request(port, err), client);
    } else if err.is_user() && !is_ended_by_session {
        // hyper has read a response that it cannot write. The request has been counted already.
        router.log.failure(Event::RequestFailed, &Failure::new(Cause::ConnectionLost, port.app, err), client.address);
    } else {
        debug!(client = %client.address, error = describe(&err), "client connection lost");
    }
}
