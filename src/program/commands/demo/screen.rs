//! The demo's output: lines of text or JSON, and on a terminal a countdown that is updated in place.

use std::fmt::Display;
use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

use serde_json::json;

use super::error::DemoError;
use crate::program::config::Output;
use crate::program::output::lines::{self, Lines, MAX_BYTES};

const BOLD: &str = "\x1b[1m";
const GREEN: &str = "\x1b[32m";
const DIM: &str = "\x1b[2m";
const RESET: &str = "\x1b[0m";
/// The escape sequence that clears the line and returns to the first column.
const CLEAR_LINE: &str = "\r\x1b[2K";

/// The formatter for the demo's standard output.
pub(super) struct Screen {
    is_terminal: bool,
    is_json: bool,
    has_countdown: bool,
    /// The last second that was printed, for a countdown with one line per second.
    second: Option<u64>,
    section: u32,
}

impl Screen {
    /// Creates the screen. `plain` disables colours and cursor movement even on a terminal.
    pub(super) fn new(plain: bool, output: Output) -> Self {
        let is_json = output == Output::Json;
        let is_terminal = io::stdout().is_terminal() && !plain && !is_json;
        Self { is_terminal, is_json, has_countdown: false, second: None, section: 0 }
    }

    /// Prints the title.
    pub(super) fn title(&mut self, text: impl Display) -> Result<(), DemoError> {
        self.line(BOLD, text)
    }

    /// Prints the heading of the next section.
    pub(super) fn section(&mut self, text: &str) -> Result<(), DemoError> {
        self.section += 1;
        self.line("", "")?;
        let number = self.section;
        self.line(BOLD, format_args!("{number}. {text}"))
    }

    /// Prints a line of text.
    pub(super) fn print(&mut self, text: impl Display) -> Result<(), DemoError> {
        self.line("", format_args!("   {text}"))
    }

    /// Prints the main result of a section.
    pub(super) fn highlight(&mut self, text: impl Display) -> Result<(), DemoError> {
        self.line(GREEN, format_args!("   {text}"))
    }

    /// Prints the remaining time: in place on a terminal, otherwise as one line per second.
    pub(super) fn countdown(&mut self, what: &str, left: Duration) -> Result<(), DemoError> {
        let text = format!("   {what}: {:.1} s more", left.as_secs_f64());
        if self.is_terminal {
            self.has_countdown = true;
            return write(format_args!("{CLEAR_LINE}{DIM}{text}{RESET}"));
        }
        let second = left.as_secs();
        if self.is_json || self.second.replace(second) == Some(second) {
            return Ok(());
        }
        write(format_args!("{text}\n"))
    }

    /// Erases the countdown.
    pub(super) fn clear(&mut self) {
        self.second = None;
        if std::mem::take(&mut self.has_countdown) {
            // If stdout is closed, there is nothing to erase.
            let _ = write(CLEAR_LINE);
        }
    }

    fn line(&mut self, colour: &str, text: impl Display) -> Result<(), DemoError> {
        self.clear();
        let text = lines::line(&text.to_string(), MAX_BYTES);
        if self.is_json {
            let line = json!({"schema": 1, "step": self.section, "message": text.trim_start()});
            return if text.is_empty() { Ok(()) } else { write(Lines::json(&line)) };
        }
        if self.is_terminal && !colour.is_empty() {
            return write(format_args!("{colour}{text}{RESET}\n"));
        }
        write(format_args!("{text}\n"))
    }
}

fn write(text: impl Display) -> Result<(), DemoError> {
    let mut out = io::stdout().lock();
    write!(out, "{text}").and_then(|()| out.flush()).map_err(DemoError::io("cannot write to stdout"))
}
