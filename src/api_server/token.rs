//! Reads a token file. `kube` would send the file verbatim, including a trailing newline added by an editor.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use thiserror::Error;

use super::credential::Credential;
use crate::input::{self, ReadError, user_text};

/// An error from reading a token file.
#[derive(Debug, Error)]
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
    last: Mutex<Arc<Credential>>,
}

impl TokenFile {
    pub(super) fn open(path: PathBuf) -> Result<Self, TokenError> {
        Ok(Self::starting_with(read(&path)?, path))
    }

    /// Uses `initial` until the file is usable.
    pub(super) fn starting_with(initial: Credential, path: PathBuf) -> Self {
        Self { path, last: Mutex::new(Arc::new(initial)) }
    }

    /// Returns the current token, or the last valid one if the file is unusable.
    pub(super) fn credential(&self) -> Arc<Credential> {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if let Ok(credential) = read(&self.path) {
            *last = Arc::new(credential);
        }
        Arc::clone(&last)
    }
}

fn read(path: &Path) -> Result<Credential, TokenError> {
    let text = input::read_text(path, input::MAX_PASSWORD_BYTES)?;
    let token = user_text::trim(&text);
    let is_one_word = !user_text::is_quoted(token) && token.bytes().all(|byte| byte.is_ascii_graphic());
    let credential = if is_one_word { Credential::bearer(token) } else { None };
    credential.ok_or_else(|| TokenError::Form(path.to_owned()))
}
