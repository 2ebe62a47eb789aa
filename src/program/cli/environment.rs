//! The environment of the processes that redleader starts.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fmt;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args};
use serde::{Deserialize, Serialize};

use super::flags::{PASSWORD_VARIABLE, POD_VARIABLES, RedisArgs};
use crate::backend::redis::url::Secret;
use crate::input::VARIABLE_PREFIX;

/// Environment variables to set or remove for a child process.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Environment(BTreeMap<String, Option<OsString>>);

impl Environment {
    /// Returns the environment for a `redleader run` child that inherits the Redis flags and no other setting.
    pub(super) fn for_demo_replicas(matches: &ArgMatches) -> Self {
        let mut environment = Self::without_ours();
        environment.0.extend(POD_VARIABLES.map(|variable| (variable.to_owned(), None)));
        environment.pass_on::<RedisArgs>(matches);
        environment
    }

    /// Sets the environment variable of each flag in `A` that the user has set.
    pub(super) fn pass_on<A: Args>(&mut self, matches: &ArgMatches) {
        for arg in A::augment_args(clap::Command::new("")).get_arguments() {
            let id = arg.get_id().as_str();
            let Some(variable) = arg.get_env().and_then(OsStr::to_str) else { continue };
            if let Some(values) = matches.get_raw(id)
                && matches.value_source(id) != Some(ValueSource::DefaultValue)
            {
                self.set(variable, values.collect::<Vec<_>>().join(OsStr::new("\n")));
            }
        }
    }

    /// Returns an environment without any `REDLEADER_*` variable, for programs other than redleader.
    #[must_use]
    pub fn without_ours() -> Self {
        // Remove unknown variables too: they may belong to another version, or be misspelt and contain a password.
        let found = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        Self(found.filter(|name| name.starts_with(VARIABLE_PREFIX)).map(|variable| (variable, None)).collect())
    }

    /// Passes the password by value instead of the file that it was read from.
    pub(crate) fn keep_password(&mut self, password: &Secret) {
        self.0.insert("REDLEADER_REDIS_PASSWORD_FILE".to_owned(), None);
        self.set(PASSWORD_VARIABLE, password.expose());
    }

    /// Sets an environment variable.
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
