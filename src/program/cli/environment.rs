//! The environment of the processes that redleader starts.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;

use super::flags::{PASSWORD_VARIABLE, POD_VARIABLES, RedisArgs};
use super::misspelt::{PREFIX, settings};
use crate::nodes::url::Secret;

/// Changes to the environment that a child process inherits: variables to set, and variables to remove.
#[derive(Clone, Default)]
pub struct Environment(BTreeMap<String, Option<OsString>>);

impl Environment {
    /// For a child that is `redleader run`: the nodes of `redis`, and no other setting.
    #[must_use]
    pub fn of_nodes(redis: &RedisArgs) -> Self {
        let mut environment = Self::without_ours();
        environment.0.extend(POD_VARIABLES.map(|variable| (variable.to_owned(), None)));
        if !redis.redis.is_empty() {
            environment.set("REDLEADER_REDIS", redis.redis.join("\n"));
        }
        for (variable, value) in [
            ("REDLEADER_REDIS_FILE", &redis.redis_file),
            ("REDLEADER_REDIS_USERNAME", &redis.redis_username),
            ("REDLEADER_REDIS_PASSWORD_FILE", &redis.redis_password_file),
            ("REDLEADER_REDIS_CA_FILE", &redis.redis_ca_file),
            ("REDLEADER_REDIS_CERT_FILE", &redis.redis_cert_file),
            ("REDLEADER_REDIS_KEY_FILE", &redis.redis_key_file),
        ] {
            environment.0.insert(variable.to_owned(), value.as_ref().map(OsString::from));
        }
        environment.0.insert(PASSWORD_VARIABLE.to_owned(), redis.password.clone());
        environment
    }

    /// For a program that is not redleader: no variable that begins with REDLEADER_.
    #[must_use]
    pub fn without_ours() -> Self {
        // Unknown ones too: a setting of another version, or a misspelt variable with a password.
        let found = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        let found = found.filter(|name| name.starts_with(PREFIX));
        Self(settings().into_iter().chain(found).map(|variable| (variable, None)).collect())
    }

    /// Sets the password itself instead of the file that it was read from.
    pub(crate) fn keep_password(&mut self, password: &Secret) {
        self.0.insert("REDLEADER_REDIS_PASSWORD_FILE".to_owned(), None);
        self.set(PASSWORD_VARIABLE, password.expose());
    }

    /// Sets a variable.
    pub fn set(&mut self, variable: &str, value: impl Into<OsString>) {
        self.0.insert(variable.to_owned(), Some(value.into()));
    }

    /// Applies the changes to a command.
    pub fn apply(&self, command: &mut std::process::Command) {
        for (variable, value) in &self.0 {
            match value {
                Some(value) => command.env(variable, value),
                None => command.env_remove(variable),
            };
        }
    }
}

/// Shows names only, since values may be secret.
impl fmt::Debug for Environment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.iter().filter(|(_, value)| value.is_some()).map(|(name, _)| name)).finish()
    }
}
