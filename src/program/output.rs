//! The binary's output: the log, escaped lines of text, and exit codes.

pub mod exit;
pub mod lines;
pub mod log;
