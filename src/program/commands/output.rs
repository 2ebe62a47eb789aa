//! The result of a subcommand, which `main` prints.

use serde_json::Value;

use crate::program::commands::connect;
use crate::program::config::Output;
use crate::program::output::exit::ExitCode;
use crate::program::output::lines::Lines;

/// The output and exit code of a subcommand.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandOutput {
    /// The text to print.
    pub text: Lines,
    /// The stream to print it to.
    pub stream: Stream,
    /// The exit code.
    pub code: ExitCode,
}

/// An output stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stream {
    /// Standard output, for results.
    Stdout,
    /// Standard error, for errors that prevented a result.
    Stderr,
}

impl CommandOutput {
    /// Creates a result for stdout, with any exit code.
    pub(super) fn result(code: ExitCode, text: impl Into<Lines>) -> Self {
        Self { text: text.into(), stream: Stream::Stdout, code }
    }

    /// Creates a successful result from trusted text that is built into the binary.
    #[must_use]
    pub fn built_in(text: &str) -> Self {
        Self::result(ExitCode::Success, Lines::built_in(text))
    }

    /// Creates a one-sentence result. JSON output is the object `fields`, with the sentence added as `message`.
    pub(super) fn answer(code: ExitCode, output: Output, message: &str, mut fields: Value) -> Self {
        if output == Output::Text {
            return Self::result(code, message);
        }
        fields["schema"] = 1.into();
        fields["message"] = message.into();
        Self::result(code, Lines::json(&fields))
    }

    /// Creates the error for a failure to set up the backend client.
    pub(super) fn without_nodes(error: &std::io::Error) -> Self {
        let (code, text) = connect::explain(error);
        Self::error(code, text)
    }

    /// Creates an error message for stderr.
    pub fn error(code: ExitCode, text: impl Into<Lines>) -> Self {
        Self { text: text.into(), stream: Stream::Stderr, code }
    }
}
