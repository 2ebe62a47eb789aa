//! Loads the credentials for a node, and adds hints to authentication errors.

use std::io;
use std::path::PathBuf;

use tokio::task::spawn_blocking;

use crate::backend::redis::error::{self, Failure};
use crate::backend::redis::node::settings::{NodeSettings, Password};
use crate::backend::redis::url::Secret;
use crate::input::{self, ReadError, secret};
use redleader_core::reply::{Cause, Kind};

/// The credentials for one connect.
#[derive(Debug)]
pub(super) struct Credentials {
    username: Option<String>,
    password: Option<Secret>,
    source: Source,
}

/// The origin of the password.
#[derive(Debug, PartialEq, Eq)]
enum Source {
    Verbatim,
    File,
    DecodedUrl,
}

impl Credentials {
    /// Loads the credentials. Those in the URL take precedence over the other settings.
    pub(super) async fn read(settings: &NodeSettings) -> Result<Self, Failure> {
        let username = settings.url.username.clone().or_else(|| settings.username.clone());
        let (password, source) = match (&settings.url.password, &settings.password) {
            (Some(secret), _) if settings.url.is_password_decoded => (Some(secret.clone()), Source::DecodedUrl),
            (Some(secret), _) | (None, Password::Value(secret)) => (Some(secret.clone()), Source::Verbatim),
            (None, Password::File(path)) => (Some(read_password(path.clone()).await?), Source::File),
            (None, Password::None) => (None, Source::Verbatim),
        };
        Ok(Self { username, password, source })
    }

    /// Returns the arguments of AUTH, or `None` if there are no credentials.
    pub(super) fn auth(&self) -> Option<Vec<&str>> {
        let password = self.password.as_ref().map(Secret::expose);
        match &self.username {
            // A user with `nopass` accepts any password.
            Some(username) => Some(vec![username, password.unwrap_or_default()]),
            None => password.map(|password| vec![password]),
        }
    }

    /// Adds a hint to an authentication error if the credentials appear malformed.
    pub(super) fn explain(&self, failure: Failure) -> Failure {
        let Failure { kind, text } = failure;
        let is_empty = self.password.as_ref().is_some_and(|password| password.expose().is_empty());
        let kind = if kind.general() == Kind::Auth && is_empty && self.source == Source::File {
            Kind::Exact(Cause::PasswordFile)
        } else if kind == Kind::Exact(Cause::NoPassword) && self.auth().is_some() {
            // A password was sent, but a proxy did not pass it on.
            Kind::Auth
        } else {
            kind
        };

        match self.hint() {
            Some(mistake) if kind.general() == Kind::Auth => Failure::new(kind, format!("{text} ({mistake})")),
            Some(_) | None => Failure::new(kind, text),
        }
    }

    /// Describes a likely mistake in the credentials, if there is one.
    pub(super) fn hint(&self) -> Option<String> {
        let password = self.password.as_ref().and_then(|password| secret::likely_mistake(password.expose()));
        let decoded =
            (self.source == Source::DecodedUrl).then_some("was percent-decoded, since a URL needs %25 for a `%`");
        let username = self.username.as_deref().and_then(secret::likely_mistake);
        let mistakes = [("password", password), ("user name", username), ("password", decoded)];
        if let Some((name, Some(mistake))) = mistakes.iter().find(|(_, mistake)| mistake.is_some()) {
            return Some(format!("the {name} {mistake}: is that right?"));
        }
        let is_alone = self.username.is_some() && self.password.is_none();
        is_alone.then(|| "there is a user name and no password: a password alone is redis://:PASSWORD@HOST".to_owned())
    }
}

async fn read_password(path: PathBuf) -> Result<Secret, Failure> {
    let name = path.display().to_string();
    let read = spawn_blocking(move || input::read_text(&path, input::MAX_PASSWORD_BYTES));
    let read = read.await.unwrap_or_else(|error| Err(io::Error::other(error).into()));
    let text = read.map_err(|error| {
        let cause = if error::is_out_of_files(&error) { Cause::OpenFiles } else { Cause::PasswordFile };
        // `ReadError::Open` already includes the path, unless the path may be the password itself.
        let name = if matches!(error, ReadError::Open { .. }) { String::new() } else { format!(" {name}") };
        Failure::new(Kind::Exact(cause), format!("password file{name}: {error}"))
    })?;
    Ok(Secret::new(input::password(&text)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_auth_error_hints_at_malformed_credentials() {
        for (username, password, mistake) in [
            (None, Some("pw"), ""),
            (Some("u"), Some("pw"), ""),
            (None, Some("pw "), " (the password begins or ends with white space: is that right?)"),
            (None, Some("pw\n"), " (the password has more than one line: is that right?)"),
            (None, Some("'pw'"), " (the password is in quotes: is that right?)"),
            (None, Some(""), " (the password is empty: is that right?)"),
            (None, Some("$(REDIS_PASSWORD)"), " (the password is an unexpanded variable: is that right?)"),
            (None, Some("${REDIS_PASSWORD}"), " (the password is an unexpanded variable: is that right?)"),
            (None, Some("$(pw"), ""),
            (Some("\"u\""), Some("pw"), " (the user name is in quotes: is that right?)"),
            (
                Some("S3cr3t"),
                None,
                " (there is a user name and no password: a password alone is redis://:PASSWORD@HOST)",
            ),
        ] {
            let credentials = Credentials {
                username: username.map(str::to_owned),
                password: password.map(Secret::new),
                source: Source::Verbatim,
            };
            let rejected = credentials.explain(Failure::new(Kind::Auth, "WRONGPASS x"));
            assert_eq!(rejected.text, format!("WRONGPASS x{mistake}"));
            let other = credentials.explain(Failure::new(Kind::Loading, "LOADING x"));
            assert_eq!(other.text, "LOADING x");
        }
    }

    #[test]
    fn an_auth_error_is_reclassified_for_an_empty_file_or_a_proxy() {
        let credentials =
            |password, source| Credentials { username: None, password: Some(Secret::new(password)), source };
        let missing = Kind::Exact(Cause::NoPassword);
        for (credentials, reported, kind) in [
            (credentials("", Source::File), Kind::Auth, Kind::Exact(Cause::PasswordFile)),
            (credentials("", Source::Verbatim), Kind::Auth, Kind::Auth),
            (credentials("pw", Source::File), Kind::Auth, Kind::Auth),
            (credentials("pw", Source::File), missing, Kind::Auth),
            (Credentials { username: None, password: None, source: Source::Verbatim }, missing, missing),
        ] {
            assert_eq!(credentials.explain(Failure::new(reported, "x")).kind, kind);
        }
    }
}
