//! The command `redleader`: everything that a Rust program does without.

pub mod app_ready;
pub mod app;
mod backoff;
pub mod cli;
pub mod command;
pub mod config;
pub mod exec;
pub mod exit;
pub mod http;
pub mod http_client;
pub mod kubernetes;
pub mod leadership_file;
pub mod lines;
pub mod log;
mod pod_end;

/// Replaces control characters in a text from elsewhere: they could change the terminal or break a line.
fn printable(text: &str) -> String {
    text.chars().map(|letter| if letter.is_control() { ' ' } else { letter }).collect()
}
