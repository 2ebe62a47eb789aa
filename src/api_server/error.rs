//! The errors from setting up the API client. None quotes a file, a plugin or a dependency's error about them, because
//! these contain secrets.

use std::path::PathBuf;
use std::sync::Arc;

use kube::config::InClusterError;
use thiserror::Error;

use super::credential::ClientCertificateError;
use super::plugin::PluginError;
use super::token::TokenError;
use crate::input::ReadError;

/// An error from setting up the API client.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// There is neither a service account nor a usable kubeconfig.
    #[error(
        "cannot reach the Kubernetes API from here: {0} (in a pod, KUBERNETES_SERVICE_HOST is set, and \
         automountServiceAccountToken must not be false), and outside a pod it needs a kubeconfig: {1}"
    )]
    InCluster(Arc<InClusterError>, Arc<KubeconfigError>),
    /// The kubeconfig, its context or its credential plugin is unusable.
    #[error("cannot use the kubeconfig: {0}")]
    Kubeconfig(Arc<KubeconfigError>),
    /// The process does not run in a pod with a service account.
    #[error("cannot use the service account's files and environment variables: {0}")]
    NoServiceAccount(Arc<InClusterError>),
    /// The service account's token is unusable.
    #[error("cannot use the service account's token: {0}")]
    ServiceAccountToken(Arc<TokenError>),
    /// Another file of the service account is unusable.
    #[error("cannot use the service account's files: {0}")]
    ServiceAccountFiles(Arc<SettingError>),
    /// A timer cannot be created, because the process is out of file descriptors.
    #[error("cannot create a timer: {0}")]
    Timer(#[source] Arc<std::io::Error>),
}

impl From<KubeconfigError> for ConnectError {
    fn from(error: KubeconfigError) -> Self {
        Self::Kubeconfig(Arc::new(error))
    }
}

/// An error from reading a kubeconfig, or from using one of its contexts.
#[derive(Debug, Error)]
pub enum KubeconfigError {
    #[error(transparent)]
    Open(ReadError),
    #[error("{file}: {error}")]
    Read { file: PathBuf, error: ReadError },
    #[error("{file}: {}this is not valid YAML, or a value has the wrong type", position(.at))]
    Syntax { file: PathBuf, at: Option<serde_saphyr::Location> },
    #[error("{}: there is no `current-context`: set it, or pass --context", list(.files))]
    NoCurrentContext { files: Vec<PathBuf> },
    #[error("{}: there is no context `{name}`", list(.files))]
    UnknownContext { files: Vec<PathBuf>, name: String },
    #[error("in a pod, --context needs --kubeconfig")]
    ContextInPod,
    /// `context` names the context and its file.
    #[error("{context}: {error}")]
    Setting { context: String, error: SettingError },
    #[error("{0} after --connect-timeout")]
    SlowPlugin(PluginError),
}

fn position(at: &Option<serde_saphyr::Location>) -> String {
    at.map(|at| format!("line {}, column {}: ", at.line(), at.column())).unwrap_or_default()
}

fn list(files: &[PathBuf]) -> String {
    files.iter().map(|file| file.display().to_string()).collect::<Vec<_>>().join(", ")
}

/// An unusable setting of a cluster or a user.
#[derive(Debug, Error)]
pub enum SettingError {
    #[error("there is no cluster `{0}`")]
    UnknownCluster(String),
    #[error("the cluster `{0}` has no `server`")]
    NoServer(String),
    #[error("`server` must be a URL such as https://HOST:PORT, with `%40` for any `@` in its path")]
    ServerUrl,
    #[error("{setting} must be a URL with the scheme http, https or socks5, and a percent-encoded password")]
    ProxyUrl { setting: &'static str },
    #[error("`tls-server-name` is not a host name")]
    ServerName,
    #[error("`{field}`: {error}")]
    Unreadable { field: &'static str, error: ReadError },
    #[error("`{field}-data` is not base64")]
    NotBase64 { field: &'static str },
    #[error("the CA in `certificate-authority` or `certificate-authority-data` is not in PEM")]
    CaNotPem,
    #[error("the CA is unusable: {0}")]
    Ca(Box<dyn std::error::Error + Send + Sync>),
    #[error("`as-uid`, `as-groups` and `as-user-extra` need `as`")]
    NoImpersonatedUser,
    #[error("a value in `as` or its related fields is not valid in an HTTP header")]
    ImpersonationHeader,
    #[error("a client certificate needs `client-key` or `client-key-data`")]
    NoClientKey,
    #[error(transparent)]
    ClientCertificate(#[from] ClientCertificateError),
    #[error("the client certificate or its key is unusable")]
    ClientIdentity,
    #[error("`{field}` must be a single line of text")]
    Token { field: &'static str },
    #[error("`tokenFile`: {0}")]
    TokenFile(TokenError),
    #[error("this `auth-provider` is not supported: use an `exec` plugin")]
    UnsupportedProvider,
    #[error("the `auth-provider` has no `id-token`: use an `exec` plugin")]
    NoIdToken,
    #[error("`exec` has no `command`")]
    NoCommand,
    #[error("`exec.interactiveMode` must be Never, IfAvailable or Always")]
    InteractiveMode,
    #[error(transparent)]
    Plugin(#[from] PluginError),
}
