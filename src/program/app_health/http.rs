//! The checks over the network. An HTTP check sends a GET request, and its result depends only on the head of the
//! response.

use std::net::{SocketAddr, ToSocketAddrs as _};

use axum::http::header::{HOST, LOCATION};
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use tokio::net::TcpStream;
use url::{Host, Url};

use super::blocking::BlockingCall;
use super::failure::Failure;
use super::tls;
use crate::clock::{self, Moment};
use crate::program::http::client::{self, ReadBody, Response};

/// The kubelet's limit of requests in one check.
const MAX_REQUESTS: usize = 10;
/// The kubelet's limit of a body. An app whose body is not read logs a broken pipe.
const MAX_BODY_BYTES: usize = 10 * 1024;

/// The way in which a check has passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pass {
    Complete,
    /// The status passes, but the body broke off or stalled, which the kubelet counts as a failure.
    BrokenBody,
}

/// Passes if the status is 2xx.
pub(super) async fn get(url: &Url, read_until: Moment, call: &mut BlockingCall) -> Result<(), Failure> {
    let status = request(url, &HeaderMap::new(), read_until, call).await?.status;
    status.is_success().ok_or(Failure::Status(status))
}

/// Applies the kubelet's rules: follows redirects on the same host, and passes if the last status is 200 to 399.
pub(super) async fn probe(
    first: &Url,
    headers: &HeaderMap,
    read_until: Moment,
    call: &mut BlockingCall,
) -> Result<Pass, Failure> {
    let mut url = first.clone();
    let mut headers = headers.clone();

    for _ in 0..MAX_REQUESTS {
        let response = request(&url, &headers, read_until, call).await?;
        let status = response.status;
        let pass = if response.is_body_broken { Pass::BrokenBody } else { Pass::Complete };
        let Some(location) = location(&response) else {
            return if status.is_success() || status.is_redirection() {
                Ok(pass)
            } else {
                Err(Failure::Status(status))
            };
        };

        url = url.join(&location).map_err(|_| Failure::Redirect("its target is no valid URL"))?;
        if url.host() != first.host() {
            return Ok(pass);
        }
        if !["http", "https"].contains(&url.scheme()) {
            return Err(Failure::Redirect("its target is not HTTP"));
        }

        // The probe's own `Host` stays only with a relative target.
        if Url::parse(&location).is_ok() {
            headers.remove(HOST);
        }
    }

    Err(Failure::Redirect("it is the tenth in a row"))
}

/// Returns the target of a redirect that clients follow.
fn location(response: &Response) -> Option<String> {
    let followed = [
        StatusCode::MOVED_PERMANENTLY,
        StatusCode::FOUND,
        StatusCode::SEE_OTHER,
        StatusCode::TEMPORARY_REDIRECT,
        StatusCode::PERMANENT_REDIRECT,
    ];
    let target = response.headers.get(LOCATION).filter(|it| !it.is_empty() && followed.contains(&response.status))?;
    Some(String::from_utf8_lossy(target.as_bytes()).into_owned())
}

async fn request(
    url: &Url,
    headers: &HeaderMap,
    read_until: Moment,
    call: &mut BlockingCall,
) -> Result<Response, Failure> {
    let host = url.host().map_or(Host::Domain(String::new()), |host| host.to_owned());
    let stream = connect(&host, url.port_or_known_default().unwrap_or(80), call).await?;

    let authority = url.port().map_or_else(|| host.to_string(), |port| format!("{host}:{port}"));
    let mut request = client::request(Method::GET, &authority, target(url));
    request.headers_mut().extend(headers.clone());
    // An empty value removes a default header, except that a request needs its `Host`.
    for (name, _) in headers.iter().filter(|(name, value)| value.is_empty() && **name != HOST) {
        request.headers_mut().remove(name);
    }

    let read = || ReadBody::Discard { bytes: MAX_BODY_BYTES, within: read_until.since(clock::now()) };
    if url.scheme() == "https" {
        let stream = tls::connect(stream, url.domain()).await.map_err(Failure::Tls)?;
        return Ok(client::send(stream, request, read()).await?);
    }
    Ok(client::send(stream, request, read()).await?)
}

/// Opens a TCP connection.
pub(super) async fn connect(host: &Host, port: u16, call: &mut BlockingCall) -> Result<TcpStream, Failure> {
    let addresses: Vec<SocketAddr> = match host {
        Host::Ipv4(address) => vec![(*address, port).into()],
        Host::Ipv6(address) => vec![(*address, port).into()],
        Host::Domain(name) => {
            let name = name.clone();
            let look_up = move || Ok((name.as_str(), port).to_socket_addrs()?.collect());
            call.run(look_up).await.map_err(Failure::Name)?
        }
    };
    TcpStream::connect(&*addresses).await.map_err(Failure::Connect)
}

fn target(url: &Url) -> Uri {
    let target = url.query().map_or_else(|| url.path().to_owned(), |query| format!("{}?{query}", url.path()));
    // The path and query of a parsed URL are also a valid URI.
    target.parse().unwrap_or_default()
}
