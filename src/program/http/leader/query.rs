//! Reads the query parameters of `/leader` and `/leader/done`. No error quotes a value, because it may be a secret.

use std::hash::{BuildHasher as _, RandomState};
use std::ops::RangeInclusive;
use std::sync::LazyLock;
use std::time::Duration;

use axum::http::Uri;
use thiserror::Error;

use crate::input::duration::{self, DurationError};
use crate::named_work::WorkReport;
use crate::program::http::endpoints::parameter;
use redleader_core::promise::PromiseId;
use redleader_core::reply::Token;

const PROMISE_LENGTH: RangeInclusive<usize> = 16..=64;
const NAME_LENGTH: RangeInclusive<usize> = 1..=64;

/// An invalid query.
#[derive(Debug, PartialEq, Eq, Error)]
pub(super) enum QueryError {
    #[error("`promise` must be 16 to 64 random characters, such as a UUID")]
    Promise,
    #[error("`token` must be the number that /leader has returned")]
    Token,
    #[error("`work` must be 1 to 64 ASCII letters, digits or any of _.:-")]
    Name,
    #[error("`{0}` {1}")]
    Duration(&'static str, DurationError),
    #[error("`finish` must be true or false")]
    Finish,
    #[error("`stallsAfter` must be longer than 0s")]
    NoLimit,
    #[error("`{0}` needs the parameter `{1}` too")]
    Needs(&'static str, &'static str),
    #[error("give the parameters `promise` and `token`, or `work`, in the URL")]
    Empty,
}

/// The parameters of `GET /leader` other than `for`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Ask {
    pub(super) promise: Option<PromiseId>,
    /// True if a planned handover should wait for this promise.
    pub(super) finish: bool,
    pub(super) work: Option<WorkReport>,
}

impl Ask {
    pub(super) fn read(uri: &Uri) -> Result<Self, QueryError> {
        let work = match (name(uri)?, time(uri, "stallsAfter")?, time(uri, "progress")?) {
            (None, None, None) => None,
            (None, Some(_), _) => return Err(QueryError::Needs("stallsAfter", "work")),
            (None, None, Some(_)) => return Err(QueryError::Needs("progress", "work")),
            (Some(_), None, _) => return Err(QueryError::Needs("work", "stallsAfter")),
            (Some(_), Some(Duration::ZERO), _) => return Err(QueryError::NoLimit),
            (Some(name), Some(stalls_after), progress) => Some(WorkReport { name, stalls_after, progress }),
        };

        let finish = parameter(uri, "finish").map_or(Ok(false), |text| text.parse().or(Err(QueryError::Finish)))?;
        match promise(uri)? {
            None if finish => Err(QueryError::Needs("finish", "promise")),
            promise => Ok(Self { promise, finish, work }),
        }
    }
}

/// The parameters of `POST /leader/done`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Done {
    /// The promise to withdraw, and the leadership in which it was made.
    pub(super) promise: Option<(PromiseId, Token)>,
    /// The name to forget.
    pub(super) work: Option<String>,
}

impl Done {
    pub(super) fn read(uri: &Uri) -> Result<Self, QueryError> {
        let token = parameter(uri, "token").map(|text| text.parse().or(Err(QueryError::Token))).transpose()?;
        match (promise(uri)?, token, name(uri)?) {
            (None, None, None) => Err(QueryError::Empty),
            (Some(_), None, _) => Err(QueryError::Needs("promise", "token")),
            (None, Some(_), _) => Err(QueryError::Needs("token", "promise")),
            (id, token, work) => Ok(Self { promise: id.zip(token), work }),
        }
    }
}

/// Reads the promise's secret, and keeps only a keyed hash, which neither a log nor the time of a comparison can leak.
fn promise(uri: &Uri) -> Result<Option<PromiseId>, QueryError> {
    static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    match parameter(uri, "promise") {
        Some(secret) if !PROMISE_LENGTH.contains(&secret.chars().count()) => Err(QueryError::Promise),
        secret => Ok(secret.map(|secret| PromiseId(KEY.hash_one(secret)))),
    }
}

fn name(uri: &Uri) -> Result<Option<String>, QueryError> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_.:-".contains(&byte);
    match parameter(uri, "work") {
        Some(name) if !NAME_LENGTH.contains(&name.len()) || !name.bytes().all(is_allowed) => Err(QueryError::Name),
        name => Ok(name.map(String::from)),
    }
}

fn time(uri: &Uri, key: &'static str) -> Result<Option<Duration>, QueryError> {
    parameter(uri, key).map(|text| duration::parse(&text).map_err(|err| QueryError::Duration(key, err))).transpose()
}
