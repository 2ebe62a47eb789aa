//! Runs a check.

use std::time::Duration;

use tokio::time::timeout;

use super::blocking::BlockingCall;
use super::check::Check;
use super::command::Output;
use super::failure::{FailedCheck, Failure};
use super::http::Pass;
use super::{command, http};
use crate::clock::{self, Moment};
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
        // The body does not count, so a slow one must not use up the timeout.
        self.run(limit, limit / 2).await.map(drop)
    }

    /// Like [`Self::check_within`], but waits for a body almost as long as the kubelet, and reports a broken one.
    pub(super) async fn check_with_body(&mut self, limit: Duration) -> Result<Pass, FailedCheck> {
        self.run(limit, limit * 9 / 10).await
    }

    async fn run(&mut self, limit: Duration, body_limit: Duration) -> Result<Pass, FailedCheck> {
        let mut output = Output::default();
        let check = self.check(clock::now() + body_limit, &mut output);
        let result = timeout(limit, check).await.unwrap_or(Err(Failure::Timeout(limit)));
        result.map_err(|failure| FailedCheck { failure, output: output.into_text() })
    }

    async fn check(&mut self, read_until: Moment, output: &mut Output) -> Result<Pass, Failure> {
        match &self.check {
            Check::HttpGet { url, headers } => return http::probe(url, headers, read_until, &mut self.call).await,
            Check::Http(url) => http::get(url, read_until, &mut self.call).await?,
            Check::Tcp { host, port } => drop(http::connect(host, *port, &mut self.call).await?),
            Check::File(path) => {
                let path = path.clone();
                self.call.run(move || std::fs::metadata(path).map(drop)).await.map_err(Failure::File)?;
            }
            Check::Exec(words) => command::run(words, &self.environment, output).await?,
        }
        Ok(Pass::Complete)
    }
}
