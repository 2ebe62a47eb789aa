//! Reads the service account token. `kube` would send the file verbatim, including a trailing newline added by an
//! editor.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use hyper::http::HeaderValue;
use thiserror::Error;

use crate::input::{self, ReadError, typed};

/// An error from reading the service account token.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TokenError {
    /// The file cannot be read.
    #[error(transparent)]
    File(#[from] ReadError),
    /// The file does not contain exactly one token.
    #[error("the file {0} must contain the token alone: one word, without quotes")]
    Form(PathBuf),
}

/// A token file that may be rotated at any time.
pub(super) struct TokenFile {
    path: PathBuf,
    last: Mutex<HeaderValue>,
}

impl TokenFile {
    pub(super) fn open(path: PathBuf) -> Result<Self, TokenError> {
        Ok(Self { last: Mutex::new(read(&path)?), path })
    }

    /// Returns the `Authorization` header for the current token, or for the last valid one if the file is unusable.
    pub(super) fn authorization(&self) -> HeaderValue {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if let Ok(header) = read(&self.path) {
            *last = header;
        }
        last.clone()
    }
}

fn read(path: &Path) -> Result<HeaderValue, TokenError> {
    let text = input::read_text(path, input::MAX_PASSWORD_BYTES)?;
    let token = typed::trim(&text);
    if token.is_empty() || typed::is_quoted(token) || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(TokenError::Form(path.to_owned()));
    }
    let mut header = HeaderValue::try_from(format!("Bearer {token}")).expect("visible ASCII is valid in a header");
    header.set_sensitive(true);
    Ok(header)
}
