//! The API server's answer to a publisher, as far as it explains why the pod is not in its Service.

use std::sync::{Arc, Mutex, PoisonError};

use crate::api_code::Code;
use crate::api_server::failure::Failure;

/// The failure of a publisher's last request, if the API server has rejected it.
#[derive(Clone, Debug, Default)]
pub(super) struct Rejection(Arc<Mutex<Option<String>>>);

impl Rejection {
    pub(super) fn record<T>(&self, result: &Result<T, Failure>) {
        let rejection = result.as_ref().err().filter(|failure| is_rejection(failure));
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = rejection.map(ToString::to_string);
    }

    pub(super) fn reason(&self) -> Option<String> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// Returns true if authentication, authorization or admission has failed, which shows that the API server works.
pub(super) const fn is_rejection(failure: &Failure) -> bool {
    matches!(failure.code, Code::BadRequest | Code::Unauthorized | Code::Forbidden | Code::Unprocessable)
}
