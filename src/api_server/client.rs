//! A client for the API server. Each request has a timeout, and retrying is left to the callers, except for
//! one retry with a fresh credential after a 401.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use futures_util::StreamExt as _;
use http_body_util::{BodyDataStream, BodyExt as _, Limited};
use hyper::body::Bytes;
use hyper::http::header::{ACCEPT, AUTHORIZATION, DATE, RETRY_AFTER};
use hyper::http::{HeaderMap, HeaderValue, Request, Response, Uri};
use k8s_openapi::jiff::fmt::rfc2822::DateTimeParser;
use kube::client::Body;
use kube::core::params::{GetParams, ListParams, Patch, PatchParams, PostParams};
use kube::core::{Resource, request};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::watch;
use tracing::warn;

use super::access::Access;
use super::authenticator::Presented;
use super::cluster::Cluster;
use super::error::ConnectError;
use super::failure::{Detail, Failure, within};
use super::pool::Pool;
use crate::clock::{self, Moment};
use crate::util::backoff::{sleep, spread};
use redleader_core::api_code::Code;
use redleader_core::timing::Short;

/// The timeout of one request, from acquiring a connection to the last byte of the response.
pub(crate) const REQUEST_LIMIT: Duration = Duration::from_secs(5);

/// The upper bound on a `Retry-After` delay.
const MAX_RETRY_AFTER: Duration = Duration::from_hours(1);

/// The maximum size of a response or a watch line. A Kubernetes object is at most 1.5 MiB.
const MAX_BYTES: usize = 4 << 20;

/// A client for the API server. Each request uses the latest credential.
pub struct Api {
    access: Arc<Access>,
    pool: Pool,
    reconnects: watch::Sender<u64>,
    /// The end of the latest `Retry-After` delay.
    busy_until: Mutex<Moment>,
    /// True if the server rejected the last token.
    is_token_rejected: AtomicBool,
    /// The timeout of one request.
    limit: Duration,
    /// The timeout that the server is asked to apply.
    server_limit: Duration,
    /// The upper bound on a `Retry-After` delay.
    max_retry_after: Duration,
    /// The `Date` header of the latest response.
    date: Mutex<Option<SystemTime>>,
    unavailable_at: Mutex<Option<Moment>>,
}

impl fmt::Debug for Api {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Api").field("url", &self.access.origin.server).finish_non_exhaustive()
    }
}

impl Api {
    /// Creates a client. Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// Fails if there is neither a usable service account nor a usable kubeconfig.
    pub fn connect(cluster: &Cluster) -> Result<Self, ConnectError> {
        let access = cluster.access()?;
        let pool = Pool::new(access.config.clone(), REQUEST_LIMIT).map_err(|err| access.error(err))?;
        if let Some(plugin) = access.authenticator.plugin() {
            plugin.start().map_err(|err| access.error(err.into()))?;
        }
        let (reconnects, _) = watch::channel(0);
        Ok(Self {
            access,
            pool,
            reconnects,
            busy_until: Mutex::new(clock::now()),
            is_token_rejected: AtomicBool::new(false),
            limit: REQUEST_LIMIT,
            // With equal timeouts, the server never applies a stale request late.
            server_limit: REQUEST_LIMIT,
            max_retry_after: MAX_RETRY_AFTER,
            date: Mutex::default(),
            unavailable_at: Mutex::default(),
        })
    }

    /// Adapts the client for the Lease backend, which has its own timeout and cannot wait for `Retry-After`.
    ///
    /// API priority and fairness lets a request queue for a quarter of its server-side timeout, so that timeout is four
    /// times as long. A late write is harmless here, because it is conditional.
    #[must_use]
    pub fn for_lock(self, limit: Duration) -> Self {
        Self { limit, server_limit: limit * 4, max_retry_after: Duration::ZERO, ..self }
    }

    /// Returns the server's time in whole seconds, as of its latest response.
    pub fn date(&self) -> Option<SystemTime> {
        *self.date.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the last time at which a watch could not start because the server was unavailable. Other requests do
    /// not count, because an admission webhook can make them fail in the same way.
    pub fn unavailable_at(&self) -> Option<Moment> {
        *self.unavailable_at.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the namespace of the service account, which is also the pod's.
    pub fn namespace(&self) -> &str {
        &self.access.origin.namespace
    }

    /// Returns false if the client uses the pod's service account.
    pub fn uses_kubeconfig(&self) -> bool {
        self.access.is_kubeconfig
    }

    /// Returns a handle to the objects of kind `K` in `namespace`, or to cluster-scoped objects for `None`.
    pub fn objects<K: Resource<DynamicType = ()>>(&self, namespace: Option<&str>) -> Objects<'_> {
        Objects { api: self, requests: request::Request::new(K::url_path(&(), namespace)), post: PostParams::default() }
    }

    /// Returns a channel that changes whenever callers must restart their watches.
    pub fn reconnects(&self) -> watch::Receiver<u64> {
        self.reconnects.subscribe()
    }

    /// Sends a request and deserializes the response.
    async fn exchange<T: DeserializeOwned>(
        &self,
        request: Result<Request<Vec<u8>>, request::Error>,
    ) -> Result<T, Failure> {
        let mut request = request.map_err(|err| Failure::new(Code::Other, err.to_string()))?;
        let name = format!("{} {}", request.method().as_str().to_lowercase(), request.uri().path());

        let query = request.uri().query().map(|query| query.trim_matches('&')).filter(|query| !query.is_empty());
        let query = query.map(|query| format!("{query}&")).unwrap_or_default();
        let uri = format!("{}?{query}timeout={}", request.uri().path(), Short(self.server_limit));
        *request.uri_mut() = parse(&name, &uri)?;

        let connection = *self.reconnects.borrow();
        let exchange = async {
            let response = self.send(&name, request).await?;
            let bytes = read(response.into_body()).await;
            let bytes =
                bytes.map_err(|err| Failure::of_connection(&name, self.access.origin.proxy.as_deref(), &*err))?;
            serde_json::from_slice(&bytes)
                .map_err(|err| Failure::new(Code::Other, format!("{name}: not the expected object: {err}")))
        };
        let result = self.limited(&name, exchange).await;

        match result.as_ref().map_err(|failure| failure.code) {
            Err(Code::Timeout) => self.reconnect(connection),
            // A new connection may reach another API server, and uses the current CA. Watches have their own.
            Err(Code::TooMany | Code::Server | Code::Connect | Code::Tls) => self.pool.replace(),
            Ok(_) | Err(_) => {}
        }
        result
    }

    /// Waits for any `Retry-After` delay, then runs `request` with the timeout.
    async fn limited<T>(&self, name: &str, request: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
        loop {
            let until = *self.busy_until.lock().unwrap_or_else(PoisonError::into_inner);
            let pause = until.since(clock::now());
            if pause.is_zero() {
                break;
            }
            sleep(pause).await;
        }
        within(self.limit, name, request).await
    }

    /// Sends a request. If its credential is rejected, reconnects and retries once with the latest one.
    async fn send(&self, name: &str, request: Request<Vec<u8>>) -> Result<Response<Body>, Failure> {
        let connection = *self.reconnects.borrow();
        let authenticator = &self.access.authenticator;
        let presented = self.credential(name).await?;
        let mut sent = self.send_once(name, request.clone(), &presented).await;

        if sent.as_ref().is_err_and(|failure| is_rejection(failure, &presented)) {
            self.reconnect(connection);
            authenticator.rejected(&presented, self.plugin_wait()).await;
            let presented = self.credential(name).await?;
            sent = self.send_once(name, request, &presented).await.map_err(|failure| {
                let problem = authenticator.plugin().and_then(|plugin| plugin.problem());
                match problem {
                    Some(problem) if is_rejection(&failure, &presented) => {
                        Failure::new(failure.code, format!("{failure}; {problem}")).with_detail(Detail::Plugin)
                    }
                    Some(_) | None => failure,
                }
            });
        }

        match &sent {
            Err(failure) if failure.code == Code::Unauthorized => {
                // Warn once for all publishers.
                if !self.is_token_rejected.swap(true, Ordering::Relaxed) {
                    warn!(reason = %failure, "the API server refuses the token; retrying");
                }
            }
            Ok(_) | Err(_) => self.is_token_rejected.store(false, Ordering::Relaxed),
        }
        sent
    }

    async fn credential(&self, name: &str) -> Result<Presented, Failure> {
        let presented = self.access.authenticator.current(self.plugin_wait()).await;
        presented.map_err(|problem| {
            Failure::new(Code::Unauthorized, format!("{name}: {problem}")).with_detail(Detail::Plugin)
        })
    }

    /// Returns the longest wait for a credential plugin. It leaves time for the request, so that a slow plugin is not
    /// reported as a timeout of the server.
    fn plugin_wait(&self) -> Duration {
        self.limit / 3
    }

    async fn send_once(
        &self,
        name: &str,
        mut request: Request<Vec<u8>>,
        presented: &Presented,
    ) -> Result<Response<Body>, Failure> {
        let credential = &presented.credential;
        request.headers_mut().insert(ACCEPT, HeaderValue::from_static("application/json"));
        request.headers_mut().extend(credential.authorization.clone().map(|header| (AUTHORIZATION, header)));

        let client = self.pool.client(credential.certificate.as_ref());
        let response = client.send(request.map(Body::from)).await;
        let response =
            response.map_err(|err| Failure::of_connection(name, self.access.origin.proxy.as_deref(), &err))?;

        *self.date.lock().unwrap_or_else(PoisonError::into_inner) = date(response.headers());
        if response.status().is_success() {
            self.access.authenticator.accepted(presented);
            return Ok(response);
        }

        let (parts, body) = response.into_parts();
        // The body only explains the status, so a read error is treated as an empty body.
        let body = read(body).await.unwrap_or_default();
        if let Some(pause) = retry_after(&parts.headers).map(|pause| pause.min(self.max_retry_after)) {
            // `Retry-After` is a minimum. Add jitter, so that clients throttled together do not retry together.
            let until = clock::now() + pause + spread(pause / 2, 0.0);
            let mut busy_until = self.busy_until.lock().unwrap_or_else(PoisonError::into_inner);
            *busy_until = busy_until.max(until);
        }

        let body = credential.redact(&String::from_utf8_lossy(&body));
        let failure = Failure::of_response(name, parts.status, body.as_bytes());
        // In a pod the URL is fixed, and a gateway may have replaced the server's message.
        let detail = if self.uses_kubeconfig() { failure.detail } else { None };
        Err(Failure { detail, ..failure })
    }

    /// Replaces all connections, unless that has already happened since generation `connection`.
    fn reconnect(&self, connection: u64) {
        if *self.reconnects.borrow() == connection {
            self.pool.replace();
            self.restart_watches();
        }
    }

    /// Ends all watches, so that each starts again on another connection.
    pub(crate) fn restart_watches(&self) {
        self.reconnects.send_modify(|count| *count += 1);
    }
}

/// Returns true if the server has rejected the credential. A gateway rejects a client certificate during the TLS
/// handshake, or, like nginx, with status 400.
fn is_rejection(failure: &Failure, presented: &Presented) -> bool {
    let rejects_certificate = failure.detail == Some(Detail::TlsAlert) || failure.code == Code::BadRequest;
    failure.code == Code::Unauthorized || rejects_certificate && presented.credential.certificate.is_some()
}

/// A handle to the objects of one kind, such as the pods in a namespace. Results are deserialized into `T`, which may
/// cover only part of an object.
pub struct Objects<'a> {
    api: &'a Api,
    requests: request::Request,
    post: PostParams,
}

impl Objects<'_> {
    /// Makes `create` and `replace` pass through admission without storing anything.
    pub(super) fn dry_run(mut self) -> Self {
        self.post.dry_run = true;
        self
    }

    /// Gets an object, or returns `None` if it does not exist.
    pub async fn find<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Failure> {
        match self.api.exchange(self.requests.get(name, &GetParams::default())).await {
            Ok(object) => Ok(Some(object)),
            Err(Failure { code: Code::NotFound, detail: None, .. }) => Ok(None),
            Err(failure) => Err(failure),
        }
    }

    /// Lists the objects whose labels match `selector`.
    pub async fn list<T: DeserializeOwned>(&self, selector: &str) -> Result<Vec<T>, Failure> {
        #[derive(Deserialize)]
        struct List<T> {
            items: Vec<T>,
        }
        let list: List<T> = self.api.exchange(self.requests.list(&ListParams::default().labels(selector))).await?;
        Ok(list.items)
    }

    /// Patches an object and returns the result. The patch is untyped JSON, because removing a field needs `null`.
    pub async fn patch<T: DeserializeOwned>(&self, name: &str, patch: &Patch<Value>) -> Result<T, Failure> {
        self.api.exchange(self.requests.patch(name, &PatchParams::default(), patch)).await
    }

    /// Patches the status subresource and returns the object.
    pub async fn patch_status<T: DeserializeOwned>(&self, name: &str, patch: &Patch<Value>) -> Result<T, Failure> {
        self.api.exchange(self.requests.patch_subresource("status", name, &PatchParams::default(), patch)).await
    }

    /// Creates an object, and returns it as the server stored it.
    pub async fn create<T: DeserializeOwned>(&self, object: &impl Serialize) -> Result<T, Failure> {
        let json = serde_json::to_vec(object).expect("API objects serialize to JSON");
        self.api.exchange(self.requests.create(&self.post, json)).await
    }

    /// Replaces an object, and returns it as the server stored it.
    pub async fn replace(&self, name: &str, object: &Value) -> Result<Value, Failure> {
        self.api.exchange(self.requests.replace(name, &self.post, object.to_string().into_bytes())).await
    }

    /// Watches one object for `period`. Each line of the response is a watch event.
    pub async fn watch(&self, name: &str, period: Duration) -> Result<Lines, Failure> {
        let selector = format!("watch=true&fieldSelector=metadata.name%3D{name}&timeoutSeconds={}", period.as_secs());
        let uri = format!("{}?{selector}", self.requests.url_path);
        let name = format!("watch {uri}");
        let mut request = Request::new(Vec::new());
        *request.uri_mut() = parse(&name, &uri)?;
        let response = self.api.limited(&name, self.api.send(&name, request)).await;
        if response.as_ref().is_err_and(|failure| !failure.code.is_final()) {
            *self.api.unavailable_at.lock().unwrap_or_else(PoisonError::into_inner) = Some(clock::now());
        }
        Ok(Lines { stream: response?.into_body().into_data_stream(), rest: Vec::new(), name })
    }
}

async fn read(body: Body) -> Result<Bytes, Box<dyn std::error::Error + Send + Sync>> {
    Ok(Limited::new(body, MAX_BYTES).collect().await?.to_bytes())
}

fn parse(name: &str, uri: &str) -> Result<Uri, Failure> {
    uri.parse().map_err(|err| Failure::new(Code::Other, format!("{name}: {err}")))
}

/// Parses the `Retry-After` header.
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let seconds = headers.get(RETRY_AFTER)?.to_str().ok()?.parse().ok()?;
    Some(Duration::from_secs(seconds))
}

fn date(headers: &HeaderMap) -> Option<SystemTime> {
    DateTimeParser::new().parse_timestamp(headers.get(DATE)?.as_bytes()).ok().map(SystemTime::from)
}

/// The response of a watch, split into lines.
pub struct Lines {
    stream: BodyDataStream<Body>,
    rest: Vec<u8>,
    /// A description of the request, for error messages.
    pub name: String,
}

impl Lines {
    /// Returns the next line, or `None` when the server has ended the watch.
    pub async fn next(&mut self) -> Result<Option<Vec<u8>>, Failure> {
        loop {
            if let Some(end) = self.rest.iter().position(|byte| *byte == b'\n') {
                let line = self.rest.drain(..=end).collect();
                return Ok(Some(line));
            }
            if self.rest.len() > MAX_BYTES {
                return Err(Failure::new(Code::Other, format!("{}: a line is too long", self.name)));
            }

            match self.stream.next().await {
                Some(Ok(bytes)) => self.rest.extend_from_slice(&bytes),
                Some(Err(err)) => return Err(Failure::of_connection(&self.name, None, &err)),
                None => return Ok(None),
            }
        }
    }
}
