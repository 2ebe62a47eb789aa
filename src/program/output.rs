//! The binary's output: the log, escaped lines of text, and exit codes.

pub(crate) mod exit;
pub(crate) mod lines;
pub(crate) mod log;
