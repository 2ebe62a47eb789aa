//! Runs a check.

use std::time::Duration;

use tokio::time::timeout;

use super::blocking::BlockingCall;
use super::check::Check;
use super::command::Output;
use super::failure::{FailedCheck, Failure};
use super::{command, http};
use crate::program::cli::Environment;

/// The runner of a check. It runs one check at a time.
pub(super) struct Checker {
    check: Check,
    /// The environment of an `exec:` check. It excludes redleader's environment variables, which may contain passwords.
    environment: Environment,
    call: BlockingCall,
}

impl Checker {
    pub(super) fn new(check: Check) -> Self {
        Self { check, environment: Environment::without_ours(), call: BlockingCall::default() }
    }

    /// Checks the app once. Cancel safe: at most one hung system call is left behind.
    pub(super) async fn check_within(&mut self, limit: Duration) -> Result<(), FailedCheck> {
        let mut output = Output::default();
        let result = timeout(limit, self.check(limit, &mut output)).await.unwrap_or(Err(Failure::Timeout(limit)));
        result.map_err(|failure| FailedCheck { failure, output: output.into_text() })
    }

    async fn check(&mut self, limit: Duration, output: &mut Output) -> Result<(), Failure> {
        match &self.check {
            Check::Http(url) => http::get(url, limit, &mut self.call).await,
            Check::HttpGet { url, headers } => http::probe(url, headers, limit, &mut self.call).await,
            Check::Tcp { host, port } => http::connect(host, *port, &mut self.call).await.map(drop),
            Check::File(path) => {
                let path = path.clone();
                self.call.run(move || std::fs::metadata(path).map(drop)).await.map_err(Failure::File)
            }
            Check::Exec(words) => command::run(words, &self.environment, output).await,
        }
    }
}
