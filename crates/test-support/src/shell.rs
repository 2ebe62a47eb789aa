//! Quoting for the command lines that tests pass to a shell.

use std::ffi::OsStr;

/// Returns a path or a script as one word of a shell. The path of the checkout can contain spaces, for example.
pub fn quoted(word: impl AsRef<OsStr>) -> String {
    let word = word.as_ref().to_str().expect("the word is UTF-8");
    shlex::try_quote(word).expect("the word has no NUL").into_owned()
}
