//! The API server's replies to a publisher, as far as they explain whether the pod is in its Service.

use std::sync::{Arc, Mutex, PoisonError};

use crate::api_server::failure::Failure;
use redleader_core::api_code::Code;
use redleader_core::reply::Token;

/// The result of a publisher's patches.
#[derive(Clone, Debug, Default)]
pub(crate) struct LastReply {
    /// The failure of the last patch, if the API server has rejected it.
    pub(crate) rejection: Option<String>,
    /// The token of the leadership that the last successful patch has published, if any.
    pub(crate) published: Option<Token>,
}

impl LastReply {
    /// Records the result of a patch that publishes the leadership with this token, or a standby.
    pub(crate) fn record<T>(&mut self, token: Option<Token>, result: &Result<T, Failure>) {
        self.rejection = result.as_ref().err().filter(|failure| is_rejection(failure)).map(ToString::to_string);
        if result.is_ok() {
            self.published = token;
        }
    }
}

/// A [`LastReply`] that a publisher shares with the automatic handovers.
#[derive(Clone, Debug, Default)]
pub(super) struct SharedReply(Arc<Mutex<LastReply>>);

impl SharedReply {
    pub(super) fn record<T>(&self, token: Option<Token>, result: &Result<T, Failure>) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).record(token, result);
    }

    pub(super) fn get(&self) -> LastReply {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// Returns true if authentication, authorization or admission has failed, which shows that the API server works.
pub(super) const fn is_rejection(failure: &Failure) -> bool {
    matches!(failure.code, Code::BadRequest | Code::Unauthorized | Code::Forbidden | Code::Unprocessable)
}
