//! Chooses the cluster and the credentials: the pod's service account, or else a kubeconfig as kubectl reads it.

use std::path::PathBuf;

use hyper::Uri;
use kube::Config;
use kube::config::{InClusterError, Kubeconfig, KubeconfigError};
use thiserror::Error;

use super::token::{TokenError, TokenFile};

/// The way to reach the API server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cluster {
    /// The kubeconfig to use even in a pod.
    pub kubeconfig: Option<PathBuf>,
    /// The context to use instead of the kubeconfig's current one.
    pub context: Option<String>,
    /// The HTTP proxy in front of the API server.
    pub proxy: Option<Uri>,
}

/// An error from setting up the API client.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// There is neither a service account nor a usable kubeconfig.
    #[error(
        "cannot reach the Kubernetes API from here: {0} (in a pod, KUBERNETES_SERVICE_HOST is set, and \
         automountServiceAccountToken must not be false), and outside a pod it needs a kubeconfig: {1}"
    )]
    InCluster(#[source] InClusterError, String),
    /// The named kubeconfig or context is unusable.
    #[error("cannot use the kubeconfig: {0}")]
    Kubeconfig(String),
    /// The service account token is unusable.
    #[error("cannot use the service account's token: {0}")]
    Token(#[from] TokenError),
    /// The CA certificate, the credentials or the proxy are unusable.
    #[error("cannot use the service account's files, the kubeconfig or --kube-proxy: {0}")]
    Client(#[source] Box<kube::Error>),
    /// A timer cannot be created, because the process is out of file descriptors.
    #[error("cannot create a timer: {0}")]
    Timer(#[source] std::io::Error),
}

impl Cluster {
    /// Returns the namespace of the service account or of the context.
    ///
    /// # Errors
    /// Fails if there is neither a service account nor a usable kubeconfig.
    pub fn namespace(&self) -> Result<String, ConnectError> {
        Ok(crate::input::typed::trim(&self.load()?.0.default_namespace).to_owned())
    }

    /// Returns the configuration, and in a pod the service account's token.
    pub(super) fn load(&self) -> Result<(Config, Option<TokenFile>), ConnectError> {
        let (mut config, token) = match self.kubeconfig.is_none().then(Config::incluster) {
            Some(Ok(_)) if self.context.is_some() => {
                return Err(ConnectError::Kubeconfig("in a pod, --context needs --kubeconfig".to_owned()));
            }
            Some(Ok(mut config)) => {
                let token = TokenFile::open(config.auth_info.token_file.take().unwrap_or_default().into())?;
                (config, Some(token))
            }
            Some(Err(outside)) if self.context.is_none() => {
                (self.read_kubeconfig().map_err(|err| ConnectError::InCluster(outside, summary(&err)))?, None)
            }
            Some(Err(_)) | None => {
                (self.read_kubeconfig().map_err(|err| ConnectError::Kubeconfig(summary(&err)))?, None)
            }
        };
        config.proxy_url = self.proxy.clone().or(config.proxy_url);
        Ok((config, token))
    }

    fn read_kubeconfig(&self) -> Result<Config, KubeconfigError> {
        // Unlike kubectl, `kube` fails if any file of the list is missing.
        let list = std::env::var_os("KUBECONFIG").unwrap_or_default();
        let listed = std::env::split_paths(&list).filter(|path| path.exists());
        let files: Vec<PathBuf> = self.kubeconfig.clone().map_or_else(|| listed.collect(), |file| vec![file]);
        let mut merged = if files.is_empty() { Kubeconfig::read()? } else { Kubeconfig::default() };
        for file in files {
            merged = merged.merge(Kubeconfig::read_from(file)?)?;
        }
        merged.current_context = self.context.clone().or(merged.current_context);
        Config::try_from(merged)
    }
}

/// Returns the first line of an error. The other lines of a syntax error quote the file, which contains credentials.
fn summary(error: &KubeconfigError) -> String {
    error.to_string().lines().next().unwrap_or_default().to_owned()
}
