//! A fault-injecting proxy between a release's pods and the API server. It imitates a server that is slow, throttles or
//! refuses connections.
//!
//! It terminates TLS with the API server's own certificate, so that pods trust it, and forwards each request with the
//! pod's credentials. It listens on the API server's address, on another port.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::body::Body;
use axum::http::{Method, Request, Response};
use futures_util::{StreamExt as _, stream};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use redleader::clock::{self, Moment};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::cluster::{Cluster, HOST};
use crate::release::LONG;
use test_support::Rng;
use test_support::wait::{be_slow, eventually};

/// The port of the cluster's API server.
pub const API_PORT: u16 = 6443;

/// A fault that applies to every request and to the events of open watches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApiFault {
    /// Requests are forwarded normally.
    None,
    /// Responses are delayed by this duration.
    Slow(Duration),
    /// Requests are forwarded after this delay, if the client is still waiting.
    Stalled(Duration),
    /// Requests get this HTTP status and this `Retry-After` in seconds.
    Status(u16, u32),
    /// New connections are refused, and open ones are closed.
    Refused,
    /// This percentage of requests gets 429.
    Throttled(u64),
    /// One of two API servers answers with this HTTP status. It has all open connections, and half of the new ones.
    OneOfTwo(u16),
    /// Watch events are delayed by this duration.
    LaggingWatch(Duration),
}

/// An action on a single request.
#[derive(Clone, Copy, Debug)]
pub enum Once {
    /// The request is handled like any other.
    Pass,
    /// The fault begins with this request.
    Begin(ApiFault),
    /// The request gets 429.
    Throttle,
    /// The request is applied, but its response never arrives.
    LoseReply,
}

/// A proxy that runs until it is dropped.
pub struct ApiProxy {
    port: u16,
    fault: watch::Sender<ApiFault>,
    state: Arc<Mutex<State>>,
}

/// State shared by the test and all connections.
struct State {
    acceptor: TlsAcceptor,
    counts: BTreeMap<IpAddr, RequestCounts>,
    rng: Rng,
    trigger: Option<Trigger>,
    /// Watches that began before this time deliver no events.
    silent_before: Moment,
}

/// The action on the next request with a method.
struct Trigger {
    method: Method,
    action: Once,
    fault: watch::Sender<ApiFault>,
    arrived: std::sync::mpsc::Sender<Moment>,
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Counts of one pod's requests.
#[derive(Clone, Copy, Debug, Default)]
pub struct RequestCounts {
    in_flight: usize,
    /// The maximum number of concurrent requests.
    pub peak: usize,
    /// The number of all requests.
    pub total: usize,
}

impl ApiProxy {
    /// Starts a proxy on this port, with no fault injected.
    pub fn open(cluster: &Cluster, port: u16) -> Self {
        Self::with_upstream(cluster, port, API_PORT)
    }

    /// Like [`Self::open`], but forwards to the API server on the port `upstream`.
    pub fn with_upstream(cluster: &Cluster, port: u16, upstream: u16) -> Self {
        let pki = cluster.root().join("pki");
        let state = Arc::new(Mutex::new(State {
            acceptor: acceptor(&pki.join("api.crt"), &pki.join("api.key")),
            counts: BTreeMap::new(),
            rng: Rng::new(port.into()),
            trigger: None,
            silent_before: Moment::default(),
        }));

        let fault = watch::Sender::new(ApiFault::None);
        let forwarder =
            Forwarder { fault: fault.subscribe(), state: Arc::clone(&state), server: connector(&pki), upstream };

        // The thread ends when `fault` is dropped.
        let address = SocketAddr::new(HOST.parse().expect("an address"), port);
        let run = move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            runtime.block_on(serve(address, forwarder));
        };
        std::thread::Builder::new().name("proxy".to_owned()).spawn(run).expect("a thread");

        Self { port, fault, state }
    }

    /// Returns the chart values that route all pods of a release through the proxy.
    pub fn values(&self) -> [String; 4] {
        [
            "extraEnv[0].name=KUBERNETES_SERVICE_HOST".to_owned(),
            format!("extraEnv[0].value={HOST}"),
            "extraEnv[1].name=KUBERNETES_SERVICE_PORT".to_owned(),
            // Without the leading zero, Helm would parse the port as a number, but the value must be a string.
            format!("extraEnv[1].value=0{}", self.port),
        ]
    }

    /// Sets the current fault. When it ends [`ApiFault::Refused`], it waits until the port is open again.
    pub fn set(&self, fault: ApiFault) {
        let before = self.fault.send_replace(fault);
        if before == ApiFault::Refused && fault != ApiFault::Refused {
            eventually("the proxy listens", LONG, || std::net::TcpStream::connect((HOST, self.port)).ok());
        }
    }

    /// Applies `action` to the next request with this method. Waits for that request, and returns its arrival time.
    pub fn on_next(&self, method: Method, action: Once) -> Moment {
        self.arm(method, action).recv_timeout(LONG).expect("a request arrives")
    }

    /// Like [`Self::on_next`], but returns at once.
    pub fn arm(&self, method: Method, action: Once) -> std::sync::mpsc::Receiver<Moment> {
        let (arrived, arrival) = std::sync::mpsc::channel();
        lock(&self.state).trigger = Some(Trigger { method, action, fault: self.fault.clone(), arrived });
        arrival
    }

    /// Makes the open watches silent without closing them, as if their API server had vanished.
    pub fn silence_watches(&self) {
        lock(&self.state).silent_before = clock::now();
    }

    /// Presents this certificate on new connections.
    pub fn set_certificate(&self, certificate: &Path, key: &Path) {
        lock(&self.state).acceptor = acceptor(certificate, key);
    }

    /// Returns the counts of the pod with this IP address.
    pub fn request_counts(&self, address: &str) -> RequestCounts {
        let address = address.parse().expect("an address");
        lock(&self.state).counts.get(&address).copied().unwrap_or_default()
    }
}

/// The request handler of all connections.
#[derive(Clone)]
struct Forwarder {
    fault: watch::Receiver<ApiFault>,
    state: Arc<Mutex<State>>,
    server: TlsConnector,
    upstream: u16,
}

/// Accepts connections, except during [`ApiFault::Refused`], until the proxy is dropped.
async fn serve(address: SocketAddr, forwarder: Forwarder) {
    let mut fault = forwarder.fault.clone();

    while fault.wait_for(|fault| *fault != ApiFault::Refused).await.is_ok() {
        // Leaving the loop drops these, which closes the port and every connection.
        let listener = TcpListener::bind(address).await.expect("the port is free");
        let mut connections = JoinSet::new();

        loop {
            tokio::select! {
                changed = fault.wait_for(|fault| *fault == ApiFault::Refused) => match changed {
                    Ok(_) => break,
                    Err(_proxy_dropped) => return,
                },
                Ok((stream, from)) = listener.accept() => {
                    connections.spawn(connection(stream, from.ip(), forwarder.clone()));
                }
            }
        }
    }
}

async fn connection(stream: TcpStream, from: IpAddr, forwarder: Forwarder) {
    // A connection stays with the API server that it has reached.
    let has_two_servers = matches!(forwarder.current_fault(), ApiFault::OneOfTwo(_));
    let is_healthy = has_two_servers && lock(&forwarder.state).rng.one_in(2);

    // Some cases present a certificate that the client must reject.
    let acceptor = lock(&forwarder.state).acceptor.clone();
    let Ok(stream) = acceptor.accept(stream).await else { return };

    let service = hyper::service::service_fn(move |request| {
        let forwarder = forwarder.clone();
        async move {
            let _in_flight = InFlightGuard::new(&forwarder.state, from);
            forwarder.answer(request, is_healthy).await
        }
    });

    // The injected faults make connections fail, and the cases check what the client does then.
    let _ = hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
}

impl Forwarder {
    fn current_fault(&self) -> ApiFault {
        *self.fault.borrow()
    }

    /// Fires the trigger if it waits for this method, and returns the action on the request.
    fn action_for(&self, method: &Method) -> Once {
        let trigger = lock(&self.state).trigger.take_if(|trigger| trigger.method == method);
        let Some(trigger) = trigger else { return Once::Pass };

        if let Once::Begin(fault) = trigger.action {
            trigger.fault.send_replace(fault);
        }

        // A case that does not need the arrival time has dropped the receiver.
        let _ = trigger.arrived.send(clock::now());
        trigger.action
    }

    /// Answers a request. `is_healthy` is true if its connection reached the healthy one of two API servers.
    async fn answer(&self, request: Request<Incoming>, is_healthy: bool) -> io::Result<Response<Body>> {
        let action = self.action_for(request.method());
        if matches!(action, Once::Throttle) {
            return rejection(429, 1);
        }

        // These faults act before the API server sees the request.
        match self.current_fault() {
            ApiFault::Status(status, seconds) => return rejection(status, seconds),
            ApiFault::Throttled(percent) if lock(&self.state).rng.between(1, 100) <= percent => {
                return rejection(429, 1);
            }
            ApiFault::OneOfTwo(status) if !is_healthy => return rejection(status, 1),
            // If the client disconnects in the meantime, hyper drops this future.
            ApiFault::Stalled(time) => be_slow(time).await,
            ApiFault::Refused => return Err(io::ErrorKind::ConnectionReset.into()),
            ApiFault::None
            | ApiFault::Slow(_)
            | ApiFault::Throttled(_)
            | ApiFault::OneOfTwo(_)
            | ApiFault::LaggingWatch(_) => {}
        }

        let is_watch = request.uri().query().is_some_and(|query| query.contains("watch=true"));
        let (head, body) = self.forward(request).await?.into_parts();

        // The API server has applied the request, so the remaining faults act only on its response.
        if matches!(action, Once::LoseReply) {
            std::future::pending::<()>().await;
        }
        self.delay().await;

        let mut body = Body::new(body);
        if is_watch {
            body = self.with_watch_faults(body);
        }
        Ok(Response::from_parts(head, self.with_delays(body)))
    }

    /// Sends a request to the API server, on a connection of its own.
    async fn forward(&self, request: Request<Incoming>) -> io::Result<Response<Incoming>> {
        let name = ServerName::try_from(HOST).map_err(io::Error::other)?;
        let stream = TcpStream::connect((HOST, self.upstream)).await?;
        let stream = self.server.connect(name, stream).await?;

        let (mut sender, connection) =
            hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
        tokio::spawn(connection);

        sender.send_request(request).await.map_err(io::Error::other)
    }

    /// Delays each part of a body while the API server is slow.
    fn with_delays(&self, body: Body) -> Body {
        let forwarder = self.clone();
        let parts = body.into_data_stream().then(move |part| {
            let forwarder = forwarder.clone();
            async move {
                forwarder.delay().await;
                part
            }
        });
        Body::from_stream(parts)
    }

    /// Applies the faults of a watch to its events.
    fn with_watch_faults(&self, body: Body) -> Body {
        let began = clock::now();
        let forwarder = self.clone();
        let (sender, queue) = mpsc::unbounded_channel();

        // A task reads the events as they arrive, so that their lags do not add up.
        tokio::spawn(async move {
            let mut events = body.into_data_stream();
            loop {
                let event = tokio::select! {
                    event = events.next() => event,
                    () = sender.closed() => None,
                };
                let Some(event) = event else { return };

                let is_silenced = began < lock(&forwarder.state).silent_before;
                if is_silenced {
                    continue;
                }

                let due = clock::now() + forwarder.watch_lag();
                if sender.send((due, event)).is_err() {
                    return;
                }
            }
        });

        Body::from_stream(stream::unfold(queue, |mut queue| async move {
            let (due, event) = queue.recv().await?;
            be_slow(due.since(clock::now())).await;
            Some((event, queue))
        }))
    }

    fn watch_lag(&self) -> Duration {
        if let ApiFault::LaggingWatch(lag) = self.current_fault() { lag } else { Duration::ZERO }
    }

    async fn delay(&self) {
        if let ApiFault::Slow(time) | ApiFault::Stalled(time) = self.current_fault() {
            be_slow(time).await;
        }
    }
}

fn rejection(status: u16, retry_after: u32) -> io::Result<Response<Body>> {
    Response::builder().status(status).header("retry-after", retry_after).body(Body::empty()).map_err(io::Error::other)
}

/// A guard that counts a request as in flight until it is dropped.
struct InFlightGuard<'a> {
    state: &'a Mutex<State>,
    from: IpAddr,
}

impl<'a> InFlightGuard<'a> {
    fn new(state: &'a Mutex<State>, from: IpAddr) -> Self {
        let mut locked = lock(state);
        let counts = locked.counts.entry(from).or_default();
        counts.in_flight += 1;
        counts.total += 1;
        counts.peak = counts.peak.max(counts.in_flight);

        Self { state, from }
    }
}

impl Drop for InFlightGuard<'_> {
    fn drop(&mut self) {
        lock(self.state).counts.entry(self.from).or_default().in_flight -= 1;
    }
}

fn acceptor(certificate: &Path, key: &Path) -> TlsAcceptor {
    let chain = CertificateDer::pem_file_iter(certificate).expect("the API server's certificate");
    let chain = chain.map(|certificate| certificate.expect("a certificate")).collect();
    let key = PrivateKeyDer::from_pem_file(key).expect("the API server's key");

    let config = ServerConfig::builder_with_provider(redleader::internals::crypto_provider().into())
        .with_safe_default_protocol_versions()
        .expect("default TLS versions")
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .expect("the key matches the certificate");
    TlsAcceptor::from(Arc::new(config))
}

fn connector(pki: &Path) -> TlsConnector {
    let ca = CertificateDer::from_pem_file(pki.join("ca.crt")).expect("the CA");
    let mut roots = RootCertStore::empty();
    roots.add(ca).expect("a certificate");

    let config = ClientConfig::builder_with_provider(redleader::internals::crypto_provider().into())
        .with_safe_default_protocol_versions()
        .expect("default TLS versions")
        .with_root_certificates(roots)
        .with_no_client_auth();
    TlsConnector::from(Arc::new(config))
}
