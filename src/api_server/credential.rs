//! One credential for the API server: an `Authorization` header, a client certificate, or both.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::http::HeaderValue;
use kube::config::AuthInfo;
use thiserror::Error;
use tokio_rustls::rustls;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::sign::CertifiedKey;

use crate::input::user_text;

/// The secrets that a request is sent with. It has no `Debug`, so that it cannot be logged.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Credential {
    pub(super) authorization: Option<HeaderValue>,
    pub(super) certificate: Option<ClientCertificate>,
}

impl Credential {
    /// Creates a credential from a bearer token. Returns `None` if the token is not a single line of text.
    pub(super) fn bearer(token: &str) -> Option<Self> {
        let token = user_text::trim(token);
        if token.is_empty() {
            return None;
        }
        Self::header(&format!("Bearer {token}"))
    }

    pub(super) fn basic(username: &str, password: &str) -> Self {
        let encoded = STANDARD.encode(format!("{username}:{password}"));
        Self::header(&format!("Basic {encoded}")).expect("base64 is valid in a header")
    }

    fn header(value: &str) -> Option<Self> {
        let mut header = HeaderValue::from_bytes(value.as_bytes()).ok()?;
        header.set_sensitive(true);
        Some(Self { authorization: Some(header), certificate: None })
    }

    /// Removes the token from a server's message, because some gateways quote a token that they reject.
    pub(super) fn redact(&self, text: &str) -> String {
        let header = self.authorization.as_ref().map(|header| String::from_utf8_lossy(header.as_bytes()));
        match header.as_deref().and_then(|header| header.split_once(' ')) {
            // A placeholder of a few letters would match ordinary words.
            Some((_, secret)) if secret.len() >= 8 => text.replace(secret, "[redacted]"),
            Some(_) | None => text.to_owned(),
        }
    }
}

/// An unusable client certificate. It replaces the errors of rustls, which may quote the key.
#[derive(Clone, Copy, Debug, Error)]
pub enum ClientCertificateError {
    #[error("the client certificate is not a certificate in PEM")]
    NotPem,
    #[error("the client certificate is damaged or unsupported, such as X.509 v1: issue one in X.509 v3")]
    Unsupported,
    #[error("the client key is not an unencrypted key in PEM")]
    KeyNotPem,
    #[error(
        "the client key is damaged or of an unsupported type, such as P-521: use RSA with 2048 to 4096 bits, P-256, \
         P-384 or Ed25519"
    )]
    UnsupportedKey,
    #[error("the client key belongs to another certificate")]
    KeyMismatch,
}

/// A certificate chain and its key in PEM, which rustls can use.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct ClientCertificate {
    chain: Vec<u8>,
    key: Vec<u8>,
}

impl ClientCertificate {
    /// Checks a chain and its key.
    pub(super) fn new(chain: Vec<u8>, key: Vec<u8>) -> Result<Self, ClientCertificateError> {
        let certificates = CertificateDer::pem_slice_iter(&chain).collect::<Result<Vec<_>, _>>();
        let certificates = certificates.ok().filter(|certificates| !certificates.is_empty());
        let certificates = certificates.ok_or(ClientCertificateError::NotPem)?;
        let der = PrivateKeyDer::from_pem_slice(&key).map_err(|_| ClientCertificateError::KeyNotPem)?;
        let signer = crate::util::crypto::provider().key_provider.load_private_key(der);
        let signer = signer.map_err(|_| ClientCertificateError::UnsupportedKey)?;
        match CertifiedKey::new(certificates, signer).keys_match() {
            Ok(()) => Ok(Self { chain, key }),
            Err(rustls::Error::InconsistentKeys(_)) => Err(ClientCertificateError::KeyMismatch),
            Err(_) => Err(ClientCertificateError::Unsupported),
        }
    }

    /// Makes `user` present this certificate.
    pub(super) fn apply(&self, user: &mut AuthInfo) {
        user.client_certificate_data = Some(STANDARD.encode(&self.chain));
        user.client_key_data = Some(STANDARD.encode(&self.key).into());
    }
}
