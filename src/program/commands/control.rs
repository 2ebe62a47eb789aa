//! The HTTP client for the local replica's control address. `resign`, `drain`, `status` and `demo` use it.

use std::error::Error as _;
use std::io;
use std::time::Duration;

use serde::de::DeserializeOwned;
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};

use crate::program::commands::CommandOutput;
use crate::program::http::client::{self, ClientError, Method, ReadBody};
use crate::program::http::{ControlAddress, Faults, OwnWork, Report};
use crate::program::output::exit::ExitCode;
use crate::program::output::log;
use crate::replica::app_fault::AppFault;

/// The error of a request to the local replica.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ControlError {
    /// The connection failed.
    #[error(
        "cannot connect to a replica at {at}: {err}; run this command in its pod or on its host, with its \
         --listen or --control"
    )]
    Connect {
        /// The control address.
        at: ControlAddress,
        /// The underlying error.
        err: io::Error,
    },
    /// The request timed out.
    #[error("the replica at {0} does not answer within {limit} s (--control)", limit = LIMIT.as_secs())]
    Timeout(ControlAddress),
    /// The replica closed the connection without a response, as it does for a peer with another UID.
    #[error("the replica at {0} closed the connection: only its own user and root may control it (--control)")]
    HungUp(ControlAddress),
    /// Another server listens at the address.
    #[error("the server at {0} is not redleader (--control)")]
    NotRedleader(ControlAddress),
    /// The connection was closed during the response.
    #[error("the replica at {0} closed the connection during its answer: it may have just exited (--control)")]
    Cut(ControlAddress),
    /// The replica rejected the request.
    #[error("the replica at {at} rejected the request with status {status}: {body}")]
    Refused {
        /// The control address.
        at: ControlAddress,
        /// The HTTP status.
        status: u16,
        /// The first line of the response body.
        body: String,
    },
}

/// The request timeout. A healthy replica responds within a millisecond, so this only allows for an overloaded host.
const LIMIT: Duration = Duration::from_secs(5);
/// The maximum response size, far above that of `/leader` with the largest node list.
const MAX_ANSWER_BYTES: usize = 256 * 1024;

impl From<ControlError> for CommandOutput {
    fn from(error: ControlError) -> Self {
        Self::error(ExitCode::Refused, error.to_string())
    }
}

/// Returns the local replica's report, the JSON of `GET /leader`.
///
/// # Errors
/// Fails if the response is missing or invalid.
pub(crate) async fn leader(control: &ControlAddress) -> Result<serde_json::Value, ControlError> {
    let body = ask(control, Method::GET, "/leader").await?;
    serde_json::from_str(&body).map_err(|_| ControlError::NotRedleader(control.clone()))
}

/// Returns the parsed result of [`leader`], or `None` on any error.
pub(super) async fn report(control: &ControlAddress) -> Option<Report> {
    serde_json::from_value(leader(control).await.ok()?).ok()
}

/// The state of the leader's app, according to its proxy.
pub(super) enum Serving {
    Yes,
    No(String),
    /// The local replica has no proxy, or has exited.
    Unknown,
}

/// Asks the local replica's proxy whether the leader's app serves.
pub(super) async fn serving(control: &ControlAddress) -> Serving {
    match ask(control, Method::GET, "/serving").await {
        Ok(_) => Serving::Yes,
        Err(ControlError::Refused { status: 503, body, .. }) => Serving::No(body),
        Err(err) => {
            warn_if_unexpected(&err);
            Serving::Unknown
        }
    }
}

/// Returns the faults that the local replica can find. One that has exited finds none.
pub(super) async fn faults(control: &ControlAddress) -> Faults {
    ask_about_apps(control, "/faults").await
}

/// Returns the fault of the local replica's own app, if it reports one.
pub(super) async fn own_fault(control: &ControlAddress) -> Option<AppFault> {
    ask_about_apps(control, "/fault").await
}

/// Returns the state of the local replica's named work.
pub(super) async fn own_work(control: &ControlAddress) -> OwnWork {
    ask_about_apps(control, "/work").await
}

async fn ask_about_apps<T: DeserializeOwned + Default>(control: &ControlAddress, path: &str) -> T {
    let body = ask(control, Method::GET, path).await;
    let parse = |body: String| serde_json::from_str(&body).map_err(|_| ControlError::NotRedleader(control.clone()));
    body.and_then(parse).inspect_err(warn_if_unexpected).unwrap_or_default()
}

/// Reports why a question about the apps stays unanswered, unless there is no local replica, or it has no proxy
/// and so lacks that route.
fn warn_if_unexpected(err: &ControlError) {
    if !matches!(err, ControlError::Connect { .. } | ControlError::Refused { status: 404, .. }) {
        log::print(format_args!("warning: the state of the apps is unknown: {err}"));
    }
}

/// Sends a POST request to the local replica, and returns the response body.
pub(super) async fn post(control: &ControlAddress, path: &str) -> Result<String, ControlError> {
    Ok(ask(control, Method::POST, path).await?.trim_end().to_owned())
}

/// Sends a POST request like [`post`], but without a timeout.
pub(super) async fn post_and_wait(control: &ControlAddress, path: &str) -> Result<String, ControlError> {
    Ok(connect(control, Method::POST, path).await?.trim_end().to_owned())
}

async fn ask(control: &ControlAddress, method: Method, path: &str) -> Result<String, ControlError> {
    match tokio::time::timeout(LIMIT, connect(control, method, path)).await {
        Err(_) => Err(ControlError::Timeout(control.clone())),
        Ok(answer) => answer,
    }
}

async fn connect(control: &ControlAddress, method: Method, path: &str) -> Result<String, ControlError> {
    let no_connection = |err| ControlError::Connect { at: control.clone(), err };
    match control {
        // tokio treats a path that starts with a zero byte as a name in the abstract namespace.
        ControlAddress::Abstract(name) => {
            let stream = UnixStream::connect(format!("\0{name}")).await.map_err(no_connection)?;
            exchange(control, stream, method, path).await
        }
        ControlAddress::Path(socket) => {
            exchange(control, UnixStream::connect(socket).await.map_err(no_connection)?, method, path).await
        }
        ControlAddress::Loopback(address) => {
            exchange(control, TcpStream::connect(address).await.map_err(no_connection)?, method, path).await
        }
    }
}

/// Sends a request over an open connection to `control`, and returns the response body.
///
/// # Errors
/// Fails if the status is not 2xx, or if the response is incomplete or does not come from redleader.
pub async fn exchange(
    control: &ControlAddress,
    connection: impl AsyncRead + AsyncWrite + Unpin,
    method: Method,
    path: &str,
) -> Result<String, ControlError> {
    let at = || control.clone();
    let request = client::request(method, "redleader", path.parse().unwrap_or_default());
    let answer = client::send(connection, request, ReadBody::AtMost(MAX_ANSWER_BYTES)).await;
    let answer = answer.map_err(|err| match err {
        ClientError::Head(err) if is_hang_up(&err) => ControlError::HungUp(at()),
        ClientError::Head(_) | ClientError::TooLong(_) => ControlError::NotRedleader(at()),
        ClientError::Body(_) => ControlError::Cut(at()),
    })?;
    let body = std::str::from_utf8(&answer.body).map_err(|_| ControlError::NotRedleader(at()))?;
    if answer.status.is_success() {
        return Ok(body.to_owned());
    }
    let body = body.lines().next().unwrap_or_default().to_owned();
    Err(ControlError::Refused { at: at(), status: answer.status.as_u16(), body })
}

/// Returns true if the peer closed or reset the connection, as opposed to sending invalid HTTP.
fn is_hang_up(error: &hyper::Error) -> bool {
    let is_reset = error.source().is_some_and(|source| source.is::<io::Error>());
    is_reset || error.is_incomplete_message() || error.is_canceled()
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    #[tokio::test]
    async fn an_error_says_whether_there_is_no_replica_or_another_server() {
        let nobody = ControlAddress::Abstract("redleader-nobody".to_owned());
        let error = leader(&nobody).await.unwrap_err().to_string();
        assert!(error.starts_with("cannot connect to a replica at @redleader-nobody: Connection refused"), "{error}");

        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let at = ControlAddress::Loopback(listener.local_addr().unwrap());
        let hang_up = async { drop(listener.accept().await.unwrap()) };
        let (error, ()) = tokio::join!(leader(&at), hang_up);
        assert!(matches!(error, Err(ControlError::HungUp(..))), "{error:?}");
        let foreign = async { listener.accept().await.unwrap().0.write_all(b"220 mail\r\n").await.unwrap() };
        let (error, ()) = tokio::join!(leader(&at), foreign);
        // If the socket closes with the request unread, the kernel may discard the data that was written.
        assert!(matches!(error, Err(ControlError::NotRedleader(..) | ControlError::HungUp(..))), "{error:?}");
    }
}
