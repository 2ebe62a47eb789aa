//! Chooses the cluster and the credentials: the pod's service account or a kubeconfig. This is the only file of the
//! library that reads environment variables.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hyper::Uri;
use kube::Config;

use super::access::{Access, Origin};
use super::authenticator::{Authenticator, Source};
use super::error::{ConnectError, KubeconfigError};
use super::kubeconfig::{self, Files, Inherited, Options, ProxyVariables};
use super::plugin::PluginError;
use super::token::TokenFile;
use crate::input::{VARIABLE_PREFIX, path, user_text};

/// The rule that chooses between the pod's service account and a kubeconfig.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Choice {
    /// The service account in a pod, and the default kubeconfig elsewhere.
    #[default]
    ServiceAccountFirst,
    /// The default kubeconfig if there is one, and otherwise the service account.
    KubeconfigFirst,
    /// Only the service account.
    ServiceAccount,
    /// Only this file.
    Kubeconfig(PathBuf),
}

/// The settings that select an API server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterSettings {
    /// The source of the server and the credentials.
    pub choice: Choice,
    /// The context to use instead of the kubeconfig's current one.
    pub context: Option<String>,
    /// The HTTP proxy in front of the API server.
    pub proxy: Option<Uri>,
    /// True if a credential plugin must not read stdin, which belongs to a child.
    pub is_stdin_reserved: bool,
}

/// The way to reach the API server. It is loaded once for all its clones, because a pipe can be read only once.
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    settings: ClusterSettings,
    loaded: Arc<OnceLock<Result<Arc<Access>, ConnectError>>>,
}

impl PartialEq for Cluster {
    fn eq(&self, other: &Self) -> bool {
        self.settings == other.settings
    }
}

impl Eq for Cluster {}

impl Cluster {
    /// Creates a cluster without reading any file.
    #[must_use]
    pub fn new(settings: ClusterSettings) -> Self {
        Self { settings, loaded: Arc::default() }
    }

    /// Returns the server, the default namespace, and where they came from.
    ///
    /// # Errors
    /// Fails if there is neither a usable service account nor a usable kubeconfig.
    pub fn origin(&self) -> Result<Origin, ConnectError> {
        Ok(self.access()?.origin.clone())
    }

    /// Describes the settings that kubectl would reject, or that have no effect. A kubeconfig that cannot be loaded has
    /// none, and its error is reported by the first client.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        self.access().map(|access| access.warnings.clone()).unwrap_or_default()
    }

    /// Returns true if the service account is used by default, although other Kubernetes clients in this process would
    /// use a kubeconfig.
    #[must_use]
    pub fn ignores_kubeconfig(&self) -> bool {
        let is_in_pod = self.access().is_ok_and(|access| !access.is_kubeconfig);
        self.settings.choice == Choice::ServiceAccountFirst && is_in_pod && default_files().have_content()
    }

    /// Waits up to `limit` for the first run of the credential plugin, if there is one.
    ///
    /// # Errors
    /// Fails if the cluster cannot be loaded, or if the plugin has failed.
    pub async fn first_credential(&self, limit: Duration) -> Result<FirstCredential, ConnectError> {
        let access = self.access()?;
        let Some(plugin) = access.authenticator.plugin() else { return Ok(FirstCredential::Ready { warning: None }) };
        match plugin.credential(limit).await {
            Ok(_) => Ok(FirstCredential::Ready { warning: plugin.warning() }),
            Err(err) if plugin.has_failed() => Err(access.error(err.into())),
            Err(err) => Ok(FirstCredential::Pending(err)),
        }
    }

    pub(super) fn access(&self) -> Result<Arc<Access>, ConnectError> {
        self.loaded.get_or_init(|| load(&self.settings).map(Arc::new)).clone()
    }
}

/// The state of the credential that the first request needs.
#[derive(Debug)]
pub enum FirstCredential {
    /// Requests can be sent.
    Ready {
        /// The reason why kubectl would reject the plugin's output, if any.
        warning: Option<String>,
    },
    /// The plugin is still running.
    Pending(PluginError),
}

fn load(settings: &ClusterSettings) -> Result<Access, ConnectError> {
    let read = |files: &Files| {
        let options = Options {
            context: settings.context.clone(),
            proxy: settings.proxy.clone(),
            variables: proxy_variables(),
            inherited: inherited(),
            is_stdin_reserved: settings.is_stdin_reserved,
        };
        kubeconfig::load(files, &options)
    };
    let files = default_files();
    let in_pod = match &settings.choice {
        Choice::Kubeconfig(path) => return read(&Files::One(path.clone())).map_err(ConnectError::from),
        Choice::KubeconfigFirst if files.have_content() => return read(&files).map_err(ConnectError::from),
        Choice::KubeconfigFirst | Choice::ServiceAccountFirst | Choice::ServiceAccount => Config::incluster(),
    };
    match in_pod {
        Ok(_) if settings.context.is_some() => Err(KubeconfigError::ContextInPod.into()),
        Ok(config) => service_account(config, settings.proxy.clone()),
        Err(outside) if settings.choice == Choice::ServiceAccount => {
            Err(ConnectError::NoServiceAccount(Arc::new(outside)))
        }
        Err(_) if settings.context.is_some() || files.have_content() => read(&files).map_err(ConnectError::from),
        Err(outside) => read(&files).map_err(|err| ConnectError::InCluster(Arc::new(outside), Arc::new(err))),
    }
}

fn service_account(mut config: Config, proxy: Option<Uri>) -> Result<Access, ConnectError> {
    const SOURCE: &str = "the pod's service account";
    let token = TokenFile::open(config.auth_info.token_file.take().unwrap_or_default().into());
    let token = token.map_err(|err| ConnectError::ServiceAccountToken(Arc::new(err)))?;
    let origin = Origin {
        server: config.cluster_url.to_string().trim_end_matches('/').to_owned(),
        proxy: proxy.as_ref().map(|proxy| proxy.to_string().trim_end_matches('/').to_owned()),
        source: SOURCE.to_owned(),
        namespace: user_text::trim(&config.default_namespace).to_owned(),
        namespace_source: SOURCE,
    };
    config.proxy_url = proxy;
    let authenticator = Authenticator::new(Source::File(token), None);
    Ok(Access { config, authenticator, origin, is_kubeconfig: false, warnings: Vec::new() })
}

/// Returns the files that kubectl reads without `--kubeconfig`.
fn default_files() -> Files {
    let list = std::env::var_os("KUBECONFIG").unwrap_or_default();
    let listed: Vec<PathBuf> = std::env::split_paths(&list).filter(|path| !path.as_os_str().is_empty()).collect();
    if listed.is_empty() {
        Files::One(std::env::home_dir().unwrap_or_default().join(".kube/config"))
    } else {
        Files::List(listed)
    }
}

fn proxy_variables() -> ProxyVariables {
    let read = |name: &str| {
        let values = [name.to_owned(), name.to_lowercase()].into_iter().filter_map(std::env::var_os);
        values.map(|value| value.to_string_lossy().into_owned()).find(|value| !value.is_empty())
    };
    ProxyVariables { https: read("HTTPS_PROXY"), http: read("HTTP_PROXY"), no: read("NO_PROXY").unwrap_or_default() }
}

fn inherited() -> Inherited {
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    Inherited {
        directory: path::working_directory(std::env::var_os("PWD")),
        search_path: std::env::var_os("PATH"),
        own_variables: names.filter(|name| name.starts_with(VARIABLE_PREFIX)).collect(),
    }
}
