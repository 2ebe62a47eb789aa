//! The connections to the API server, which are replaced when they fail or when the client certificate changes.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kube::client::RustlsTlsError;
use kube::{Client, Config};
use tracing::debug;

use super::credential::ClientCertificate;
use super::error::SettingError;

pub(super) struct Pool {
    config: Config,
    current: Mutex<Current>,
}

struct Current {
    client: Client,
    /// The credential plugin's certificate, which the client's connections present.
    certificate: Option<ClientCertificate>,
}

impl Pool {
    /// Creates a pool without connecting. `limit` is the timeout for connecting and for writing.
    pub(super) fn new(mut config: Config, limit: Duration) -> Result<Self, SettingError> {
        // With two crypto providers in the dependency tree, rustls panics on the first connection unless one is
        // installed. An error means that one already is.
        let _ = crate::util::crypto::provider().install_default();
        // kube would retry a request for minutes, by which time its content may be stale.
        config.default_retry = false;
        config.connect_timeout = Some(limit);
        config.write_timeout = Some(limit);
        let client = build(&config, None)?;
        Ok(Self { config, current: Mutex::new(Current { client, certificate: None }) })
    }

    /// Returns a client whose connections present `certificate`, or else the configured one.
    pub(super) fn client(&self, certificate: Option<&ClientCertificate>) -> Client {
        let mut current = self.lock();
        if current.certificate.as_ref() != certificate {
            self.rebuild(&mut current, certificate.cloned());
        }
        current.client.clone()
    }

    /// Drops the idle connections, and reads the files of the service account's CA and of a client certificate again.
    pub(super) fn replace(&self) {
        let mut current = self.lock();
        let certificate = current.certificate.clone();
        self.rebuild(&mut current, certificate);
    }

    fn rebuild(&self, current: &mut Current, certificate: Option<ClientCertificate>) {
        match build(&self.config, certificate.as_ref()) {
            Ok(client) => *current = Current { client, certificate },
            Err(reason) => debug!(%reason, "keeping the connections to the API server"),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Current> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn build(config: &Config, certificate: Option<&ClientCertificate>) -> Result<Client, SettingError> {
    let mut config = config.clone();
    if let Some(certificate) = certificate {
        certificate.apply(&mut config.auth_info);
    }
    Client::try_from(config).map_err(classify)
}

/// Converts an error of `kube`, whose own messages may quote a key or a proxy's password.
#[expect(clippy::wildcard_enum_match_arm, reason = "the variants depend on the features of kube")]
fn classify(error: kube::Error) -> SettingError {
    match error {
        kube::Error::RustlsTls(RustlsTlsError::AddRootCertificate(err)) => SettingError::Ca(err),
        kube::Error::RustlsTls(RustlsTlsError::InvalidServerName(_)) => SettingError::ServerName,
        _ => SettingError::ClientIdentity,
    }
}
