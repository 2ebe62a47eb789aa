//! Logging to stderr, one line per event.
//!
//! Logging never blocks on stderr. A dedicated thread writes the lines, and lines that do not fit in its queue are
//! dropped and counted.

mod writer;

use std::fmt::Display;
use std::io::{self, IsTerminal as _};
use std::os::fd::AsFd as _;
use std::sync::OnceLock;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tracing::level_filters::LevelFilter;
use tracing::{Subscriber, error};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{Layer as _, fmt};

use self::writer::Writer;
use crate::program::output::lines::Lines;

/// The time for which a blocked stderr can delay the exit.
pub(crate) const FLUSH_LIMIT: Duration = Duration::from_millis(250);

/// The log level and format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogSettings {
    /// The lowest level that is written.
    pub level: LevelFilter,
    /// The line format.
    pub format: LogFormat,
}

/// The format of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// JSON unless stderr is a terminal.
    Auto,
    /// Human-readable text.
    Text,
    /// One JSON object per line, with the event's fields alongside `timestamp` (RFC 3339, UTC), `level`, `target` and
    /// `message`.
    Json,
}

impl LogSettings {
    /// Returns true if lines are written as JSON, given the current stderr.
    #[must_use]
    pub fn is_json(self) -> bool {
        self.format.is_json(io::stderr().is_terminal())
    }
}

impl LogFormat {
    const fn is_json(self, is_terminal: bool) -> bool {
        match self {
            Self::Auto => !is_terminal,
            Self::Text => false,
            Self::Json => true,
        }
    }
}

/// Returns the number of lines that this process has dropped because stderr was not read in time.
#[must_use]
pub(crate) fn dropped_lines() -> u64 {
    writer::DROPPED.load(Ordering::Relaxed)
}

/// The process-wide writer, or `None` if its thread could not be started.
static WRITER: OnceLock<Option<Writer>> = OnceLock::new();

/// Returns the writer, and starts it on first use.
fn writer() -> Option<&'static Writer> {
    let start = || Writer::start(io::stderr().as_fd().try_clone_to_owned()?, report_dropped);
    WRITER.get_or_init(|| start().ok()).as_ref()
}

fn report_dropped(lines: u64) {
    // Use the error level, so that the gap is reported at every log level.
    error!(lines, "lines of the log were dropped: stderr was not read in time");
}

/// Prints a plain line to stderr, such as a fatal error. Never blocks.
pub fn print(text: impl Display) {
    print_lines(&text.to_string().into());
}

/// Reports an error of a process between wrapper and child, in the wrapper's log format.
pub fn print_supervision_error(is_json: bool, err: impl Display) {
    if is_json {
        // This fails if the log has already started.
        let _ = start(LogSettings { level: LevelFilter::ERROR, format: LogFormat::Json });
        error!(reason = %err, "cannot start or supervise the child");
    } else {
        print(err);
    }
}

/// Prints several lines, like [`print()`].
pub fn print_lines(lines: &Lines) {
    if let Some(writer) = writer() {
        writer.push(lines.as_bytes());
    }
}

/// Waits until all lines are written, or stderr has blocked for `FLUSH_LIMIT`. Call this before the process exits.
pub fn finish() {
    if let Some(Some(writer)) = WRITER.get() {
        writer.finish(FLUSH_LIMIT);
    }
}

/// The only target that is logged. At trace level, dependencies would print headers and passwords.
const TARGET: &str = "redleader";

/// Starts logging events to stderr. Call this once per process.
///
/// # Errors
/// Fails if the process already has a subscriber, or if the writer thread cannot be started.
pub fn start(settings: LogSettings) -> io::Result<()> {
    writer().ok_or_else(|| io::Error::other("cannot start the thread of the log"))?;
    subscriber(settings, io::stderr().is_terminal(), print_lines).try_init().map_err(io::Error::other)
}

/// A sink for one event. The formatter writes the event in a single call, and the sink forwards it as one line.
struct Event {
    is_json: bool,
    write: fn(&Lines),
}

impl io::Write for Event {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(event.trim_suffix(b"\n"));
        (self.write)(&if self.is_json { Lines::from_json(&text) } else { Lines::from(&*text) });
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn subscriber(settings: LogSettings, is_terminal: bool, write: fn(&Lines)) -> impl Subscriber + Send + Sync {
    let LogSettings { level, format } = settings;
    let is_json = format.is_json(is_terminal);
    // Disable internal errors, because the layer would print them to stderr and could block. The writer counts failed
    // lines instead.
    let lines = fmt::layer().with_writer(move || Event { is_json, write }).with_ansi(false).log_internal_errors(false);
    let lines = if is_json {
        lines.json().flatten_event(true).with_current_span(false).with_span_list(false).boxed()
    } else {
        lines.boxed()
    };
    tracing_subscriber::registry().with(lines.with_filter(Targets::new().with_target(TARGET, level)))
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    thread_local!(static WRITTEN: RefCell<String> = RefCell::default());

    fn logged(format: LogFormat, is_terminal: bool) -> String {
        let write = |line: &Lines| WRITTEN.with_borrow_mut(|written| written.push_str(line));
        let settings = LogSettings { level: LevelFilter::INFO, format };
        tracing::subscriber::with_default(subscriber(settings, is_terminal, write), || {
            tracing::info!(target: "redleader::election", lock = "job", token = 7, "elected");
            tracing::debug!(target: "redleader::election", "one round");
            tracing::error!(target: "rustls::conn", "S3cr3t");
        });
        WRITTEN.take()
    }

    #[test]
    fn a_line_is_one_json_object_with_flat_fields() {
        for (format, is_terminal) in [(LogFormat::Json, true), (LogFormat::Auto, false)] {
            let line: serde_json::Value = serde_json::from_str(&logged(format, is_terminal)).unwrap();
            assert_eq!(
                (&line["message"], &line["lock"], &line["token"]),
                (&"elected".into(), &"job".into(), &7.into())
            );
            assert_eq!((&line["level"], &line["target"]), (&"INFO".into(), &"redleader::election".into()));
            assert!(humantime::parse_rfc3339(line["timestamp"].as_str().unwrap()).is_ok());
        }
    }

    #[test]
    fn a_terminal_gets_one_line_of_plain_text() {
        for (format, is_terminal) in [(LogFormat::Text, false), (LogFormat::Auto, true)] {
            let text = logged(format, is_terminal);
            assert!(text.ends_with("INFO redleader::election: elected lock=\"job\" token=7\n"), "{text}");
            assert_eq!(text.lines().count(), 1);
        }
    }
}
