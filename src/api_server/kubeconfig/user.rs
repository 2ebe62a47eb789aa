//! Turns a kubeconfig's user into credentials, with client-go's precedence.

use std::io::{self, IsTerminal as _};

use hyper::http::{HeaderName, HeaderValue};
use kube::config::AuthInfo;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

use super::inherited::Inherited;
use super::merge::{Defined, unreadable};
use super::schema::{AuthProvider, Exec, Text, User};
use crate::api_server::authenticator::{Authenticator, Source};
use crate::api_server::credential::{ClientCertificate, Credential};
use crate::api_server::error::SettingError;
use crate::api_server::plugin::{Format, Plugin, PluginCommand, is_current_version};
use crate::api_server::token::{TokenError, TokenFile};

/// The loader of one user's settings.
pub(super) struct UserLoader<'a> {
    pub(super) user: &'a Defined<User>,
    /// The description of the cluster, for a plugin with `provideClusterInfo`.
    pub(super) cluster_info: Value,
    pub(super) inherited: &'a Inherited,
    pub(super) is_stdin_reserved: bool,
    pub(super) warnings: &'a mut Vec<String>,
}

impl UserLoader<'_> {
    /// Returns the impersonation headers, which apply even without TLS. `kube` would reject names that are not ASCII.
    pub(super) fn impersonation(&self) -> Result<Vec<(HeaderName, HeaderValue)>, SettingError> {
        let User { as_user, as_uid, as_groups, as_user_extra, .. } = &self.user.value;

        let mut fields: Vec<(String, &str)> = Vec::new();
        fields.extend(as_user.get().map(|user| ("user".to_owned(), user)));
        fields.extend(as_uid.get().map(|uid| ("uid".to_owned(), uid)));
        for group in as_groups.iter().flatten() {
            fields.push(("group".to_owned(), group));
        }
        for (key, values) in as_user_extra.iter().flatten() {
            // The API server decodes the key, which may have characters that a header's name cannot.
            let field = format!("extra-{}", utf8_percent_encode(key, NON_ALPHANUMERIC));
            fields.extend(values.iter().map(|value| (field.clone(), value.as_str())));
        }

        // An extra key without values has no header, but needs a user all the same.
        let has_extra = as_user_extra.as_ref().is_some_and(|extra| !extra.is_empty());
        if !as_user.is_set() && (has_extra || !fields.is_empty()) {
            return Err(SettingError::NoImpersonatedUser);
        }

        let header = |(field, value): (String, &str)| {
            let name = HeaderName::try_from(format!("impersonate-{field}")).ok()?;
            Some((name, HeaderValue::from_bytes(value.as_bytes()).ok()?))
        };
        fields.into_iter().map(|field| header(field).ok_or(SettingError::ImpersonationHeader)).collect()
    }

    /// Returns no credentials, for a server without TLS.
    pub(super) fn withhold(&mut self) -> Authenticator {
        let user = &self.user.value;
        let fields = [&user.token, &user.token_file, &user.username, &user.client_key, &user.client_key_data];
        if fields.into_iter().any(Text::is_set) || user.exec.is_some() || user.auth_provider.is_some() {
            self.warn("`server` does not begin with https://, so no credentials are sent, as with kubectl");
        }
        Authenticator::new(Source::fixed(Credential::default()), None)
    }

    /// Returns the sources of credentials, and adds a client certificate to `auth_info`.
    pub(super) fn authenticator(&mut self, auth_info: &mut AuthInfo) -> Result<Authenticator, SettingError> {
        let user = &self.user.value;
        let has_certificate = self.add_certificate(auth_info)?;
        if let Some(provider) = &user.auth_provider {
            if user.exec.is_some() {
                self.warn("kubectl rejects `exec` alongside `auth-provider`; `exec` is ignored");
            }
            return Ok(Authenticator::new(self.provider(provider)?, None));
        }

        let fixed = self.token_or_password()?;
        let plugin = user.exec.as_ref().map(|exec| self.exec(exec)).transpose();
        let anonymous = || Source::fixed(Credential::default());
        match (fixed, plugin) {
            (Some(fixed), Ok(_)) => Ok(fixed),
            (Some(fixed), Err(problem)) => {
                self.warn(&format!("{problem}, so kubectl rejects this user; `exec` is ignored"));
                Ok(fixed)
            }
            (None, Err(problem)) => Err(problem),
            (None, Ok(Some(plugin))) if has_certificate => {
                self.warn("kubectl ignores `exec` alongside a client certificate; the plugin runs only after a 401");
                Ok(Authenticator::new(anonymous(), Some(plugin)))
            }
            (None, Ok(plugin)) => Ok(Authenticator::new(plugin.unwrap_or_else(anonymous), None)),
        }
    }

    /// Returns true if the user has a client certificate. A key alone is ignored.
    fn add_certificate(&mut self, auth_info: &mut AuthInfo) -> Result<bool, SettingError> {
        let User { client_certificate, client_certificate_data, client_key, client_key_data, .. } = &self.user.value;
        let chain =
            self.user.content("client-certificate", client_certificate_data, client_certificate, self.warnings)?;
        let Some(chain) = chain else { return Ok(false) };
        let key = self.user.content("client-key", client_key_data, client_key, self.warnings)?;
        let key = key.ok_or(SettingError::NoClientKey)?;
        ClientCertificate::new(chain, key)?.apply(auth_info);

        // `kube` reads files again for each new connection pool, which picks up a rotated certificate.
        let rotatable = |data: &Text, path: &Text| {
            if data.is_set() {
                return None;
            }
            let path = self.user.path(path.get()?);
            path.is_file().then(|| path.to_str().map(str::to_owned))?
        };
        if let Some(path) = rotatable(client_certificate_data, client_certificate) {
            auth_info.client_certificate = Some(path);
            auth_info.client_certificate_data = None;
        }
        if let Some(path) = rotatable(client_key_data, client_key) {
            auth_info.client_key = Some(path);
            auth_info.client_key_data = None;
        }
        Ok(true)
    }

    fn token_or_password(&mut self) -> Result<Option<Authenticator>, SettingError> {
        let User { token, token_file, username, password, .. } = &self.user.value;
        let has_token = token.is_set() || token_file.is_set();
        if has_token && (username.is_set() || token.is_set() && password.is_set()) {
            self.warn("kubectl rejects a token alongside `username` or `password`");
        }

        if let Some(username) = username.get()
            && (password.is_set() || !has_token)
        {
            return Ok(Some(Authenticator::new(Source::fixed(Credential::basic(username, password.or_empty())), None)));
        }

        let inline = token.get().map(|token| self.bearer("token", token)).transpose()?;
        Ok(match (inline, token_file.get().map(|path| self.user.path(path))) {
            (None, None) => None,
            (Some(inline), None) => Some(Authenticator::new(Source::fixed(inline), None)),
            (None, Some(path)) => {
                let file = TokenFile::open(path).map_err(|err| match err {
                    TokenError::File(err) => unreadable("tokenFile", token_file.or_empty(), err),
                    TokenError::Form(_) => SettingError::TokenFile(err),
                })?;
                Some(Authenticator::new(Source::File(file), None))
            }
            (Some(inline), Some(path)) => {
                self.warn("kubectl prefers `tokenFile` to `token`; the token is used only after a 401 or a read error");
                let file = TokenFile::starting_with(inline.clone(), path);
                Some(Authenticator::new(Source::File(file), Some(Source::fixed(inline))))
            }
        })
    }

    fn bearer(&mut self, field: &'static str, token: &str) -> Result<Credential, SettingError> {
        let credential = Credential::bearer(token).ok_or(SettingError::Token { field })?;
        if token.contains(['\n', '\r']) {
            self.warn(&format!("kubectl rejects the line break in `{field}`"));
        }
        Ok(credential)
    }

    fn provider(&mut self, provider: &AuthProvider) -> Result<Source, SettingError> {
        let field = |name: &str| provider.config.as_ref()?.get(name)?.get();
        let token = match provider.name.or_empty() {
            "oidc" => {
                self.warn("the `id-token` of an `auth-provider` is never refreshed: use an `exec` plugin");
                field("id-token")
            }
            "gcp" => {
                self.warn("kubectl rejects the `auth-provider` gcp: use the `exec` plugin gke-gcloud-auth-plugin");
                let access_token = if field("cmd-path").is_none() { field("access-token") } else { None };
                field("id-token").or(access_token)
            }
            _ => return Err(SettingError::UnsupportedProvider),
        };
        if let Some(token) = token {
            return Ok(Source::fixed(self.bearer("auth-provider", token)?));
        }

        let program = if provider.name.or_empty() == "gcp" { field("cmd-path") } else { None };
        Ok(Source::Plugin(Plugin::shared(PluginCommand {
            program: program.ok_or(SettingError::NoIdToken)?.to_owned(),
            args: field("cmd-args").unwrap_or_default().split_whitespace().map(str::to_owned).collect(),
            env: Vec::new(),
            hidden: self.inherited.own_variables.clone(),
            install_hint: None,
            is_interactive: false,
            cluster: None,
            format: Format::Gcp {
                token_key: field("token-key").map(str::to_owned),
                expiry_key: field("expiry-key").map(str::to_owned),
            },
        })))
    }

    fn exec(&mut self, exec: &Exec) -> Result<Source, SettingError> {
        let command = exec.command.get().ok_or(SettingError::NoCommand)?;
        let version = exec.api_version.or_empty();
        if !is_current_version(version) {
            self.warn("kubectl requires the `exec.apiVersion` client.authentication.k8s.io/v1 or v1beta1");
        }

        let variables = exec.env.as_deref().unwrap_or_default();
        if variables.iter().any(|variable| !variable.name.is_set()) {
            self.warn("kubectl rejects an entry of `exec.env` without a name; it is ignored");
        }
        let env = variables.iter().filter_map(|it| Some((it.name.owned()?, it.value.or_empty().to_owned())));
        let env: Vec<(String, String)> = env.collect();

        let path = if command.contains('/') {
            Some(self.user.path(command))
        } else if env.iter().any(|(name, _)| name == "PATH") {
            // kubectl searches its own PATH, whereas `Command` would search only that of the plugin.
            self.inherited.find(command)
        } else {
            None
        };

        Ok(Source::Plugin(Plugin::shared(PluginCommand {
            program: path.map_or_else(|| command.to_owned(), |path| path.display().to_string()),
            args: exec.args.iter().flatten().map(|arg| arg.or_empty().to_owned()).collect(),
            env,
            hidden: self.inherited.own_variables.clone(),
            install_hint: exec.install_hint.owned(),
            is_interactive: self.is_interactive(exec)?,
            cluster: (exec.provide_cluster_info == Some(true)).then(|| self.cluster_info.clone()),
            format: Format::ExecCredential(version.to_owned()),
        })))
    }

    fn is_interactive(&mut self, exec: &Exec) -> Result<bool, SettingError> {
        let has_terminal = !self.is_stdin_reserved && io::stdin().is_terminal();
        match exec.interactive_mode.get() {
            Some("Never") => return Ok(false),
            Some("Always") if !has_terminal => {
                self.warn("kubectl rejects `interactiveMode: Always` without a terminal; the plugin gets no stdin");
            }
            None if exec.api_version.or_empty().ends_with("/v1") => {
                self.warn("kubectl requires `exec.interactiveMode` with this `apiVersion`");
            }
            Some("Always" | "IfAvailable") | None => {}
            Some(_) => return Err(SettingError::InteractiveMode),
        }
        Ok(has_terminal)
    }

    fn warn(&mut self, warning: &str) {
        self.warnings.push(warning.to_owned());
    }
}
