//! A stand-in for a gateway that terminates TLS in front of the API server.

use std::io::{self, BufRead as _, BufReader};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};

use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{RootCertStore, ServerConfig, ServerConnection, StreamOwned};

use crate::cluster::{Cluster, HOST};

/// Starts a gateway that rejects an invalid client certificate in the handshake, and otherwise forwards to the API
/// server as the admin. Returns its port.
pub fn verifying(cluster: &Cluster) -> u16 {
    let acceptor = TlsAcceptor::from(tls(cluster));
    let upstream = cluster.plain_address();
    let (listener, port) = listen();
    listener.set_nonblocking(true).expect("a socket option");
    let serve = async move {
        let listener = tokio::net::TcpListener::from_std(listener).expect("a runtime");
        while let Ok((client, _)) = listener.accept().await {
            let (acceptor, upstream) = (acceptor.clone(), upstream.clone());
            tokio::spawn(async move {
                let mut client = acceptor.accept(client).await?;
                tokio::io::copy_bidirectional(&mut client, &mut tokio::net::TcpStream::connect(upstream).await?).await
            });
        }
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    std::thread::spawn(move || runtime.block_on(serve));
    port
}

/// A gateway that answers each request with a 401 that quotes its headers.
pub struct Quoting {
    pub port: u16,
    heads: Arc<Mutex<String>>,
}

impl Quoting {
    /// Starts the gateway, with the cluster's certificate or without TLS.
    pub fn start(cluster: Option<&Cluster>) -> Self {
        let tls = cluster.map(tls);
        let (listener, port) = listen();
        let heads = Arc::new(Mutex::new(String::new()));
        let seen = Arc::clone(&heads);
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                // A client may leave at any time.
                let _ = match &tls {
                    Some(tls) => {
                        quote(StreamOwned::new(ServerConnection::new(Arc::clone(tls)).unwrap(), client), &seen)
                    }
                    None => quote(client, &seen),
                };
            }
        });
        Self { port, heads }
    }

    /// Returns the heads of all requests so far.
    pub fn heads(&self) -> String {
        self.heads.lock().unwrap().clone()
    }
}

fn quote(stream: impl io::Read + io::Write, seen: &Mutex<String>) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut head = String::new();
    while stream.read_line(&mut head)? > "\r\n".len() {}
    seen.lock().unwrap().push_str(&head);
    let body = serde_json::json!({"message": format!("rejected: {head}")}).to_string();
    let response = format!("HTTP/1.1 401 No\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    stream.get_mut().write_all(response.as_bytes())?;
    stream.get_mut().flush()
}

fn listen() -> (TcpListener, u16) {
    let listener = TcpListener::bind((HOST, 0)).expect("the address is local");
    let port = listener.local_addr().expect("the listener is bound").port();
    (listener, port)
}

fn tls(cluster: &Cluster) -> Arc<ServerConfig> {
    let pki = cluster.root().join("pki");
    let certificate = |name| CertificateDer::from_pem_file(pki.join(name)).expect("a certificate");
    let provider = Arc::new(redleader::internals::crypto_provider());
    let mut roots = RootCertStore::empty();
    roots.add(certificate("ca.crt")).expect("the CA");
    let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), Arc::clone(&provider));
    let verifier = verifier.allow_unauthenticated().build().expect("a verifier");
    let config = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let config = config.expect("default TLS versions").with_client_cert_verifier(verifier);
    let key = PrivateKeyDer::from_pem_file(pki.join("api.key")).expect("the API server's key");
    Arc::new(config.with_single_cert(vec![certificate("api.crt")], key).expect("the key matches the certificate"))
}
