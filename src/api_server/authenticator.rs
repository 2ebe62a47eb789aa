//! Provides the current credential for each request, and reacts when the API server rejects it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::credential::Credential;
use super::plugin::{Plugin, PluginError};
use super::token::TokenFile;

/// A source of credentials.
pub(super) enum Source {
    Fixed(Arc<Credential>),
    File(TokenFile),
    Plugin(Arc<Plugin>),
}

impl Source {
    pub(super) fn fixed(credential: Credential) -> Self {
        Self::Fixed(Arc::new(credential))
    }

    async fn credential(&self, limit: Duration) -> Result<Arc<Credential>, PluginError> {
        match self {
            Self::Fixed(credential) => Ok(Arc::clone(credential)),
            Self::File(file) => Ok(file.credential()),
            Self::Plugin(plugin) => plugin.credential(limit).await,
        }
    }
}

/// The sources of one user's credentials, and the choice between them.
pub(super) struct Authenticator {
    /// The source that kubectl uses.
    preferred: Source,
    /// Another source of the same user, which kubectl ignores. A 401 switches between the two, but never away from a
    /// plugin.
    fallback: Option<Source>,
    uses_fallback: AtomicBool,
}

/// The credential of one request.
pub(super) struct Presented {
    pub(super) credential: Arc<Credential>,
    is_fallback: bool,
}

impl Authenticator {
    pub(super) const fn new(preferred: Source, fallback: Option<Source>) -> Self {
        Self { preferred, fallback, uses_fallback: AtomicBool::new(false) }
    }

    /// Returns the plugin that provides the next request's credential, if any.
    pub(super) fn plugin(&self) -> Option<&Plugin> {
        self.plugin_of(self.uses_fallback.load(Ordering::Relaxed))
    }

    /// Returns the credential for a request. Waits up to `limit`, and only for the first run of a plugin.
    ///
    /// # Errors
    /// Fails if the plugin has never delivered a credential.
    pub(super) async fn current(&self, limit: Duration) -> Result<Presented, PluginError> {
        // A fallback plugin that delivers nothing must not replace a credential that may still work.
        if self.uses_fallback.load(Ordering::Relaxed)
            && let Ok(credential) = self.source(true).credential(limit).await
        {
            return Ok(Presented { credential, is_fallback: true });
        }
        Ok(Presented { credential: self.preferred.credential(limit).await?, is_fallback: false })
    }

    /// Notes that the server has accepted a credential.
    pub(super) fn accepted(&self, presented: &Presented) {
        if let Some(plugin) = self.plugin_of(presented.is_fallback) {
            plugin.accepted(&presented.credential);
        }
    }

    /// Notes that the server has rejected a credential, and waits up to `limit` for a plugin to replace it.
    pub(super) async fn rejected(&self, presented: &Presented, limit: Duration) {
        if let Some(plugin) = self.plugin_of(presented.is_fallback) {
            plugin.rejected(&presented.credential, limit).await;
        } else if self.fallback.is_some() {
            self.uses_fallback.store(!presented.is_fallback, Ordering::Relaxed);
        }
    }

    fn source(&self, is_fallback: bool) -> &Source {
        if is_fallback && let Some(fallback) = &self.fallback { fallback } else { &self.preferred }
    }

    fn plugin_of(&self, is_fallback: bool) -> Option<&Plugin> {
        if let Source::Plugin(plugin) = self.source(is_fallback) { Some(plugin) } else { None }
    }
}
