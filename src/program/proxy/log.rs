//! Logs the proxy's failures with a rate limit, because a thousand requests a second can fail for one reason.
//!
//! The first line of a kind is written at once. Equal lines are then counted, and written once in each window.

use std::cell::RefCell;
use std::collections::HashMap;
use std::error::Error;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use tracing::field::display;
use tracing::{info, warn};

use super::failure::{Cause, Failure, describe};
use crate::util::backoff::sleep;

const WINDOW: Duration = Duration::from_secs(10);
/// The number of different lines in one window, beyond which lines differ only by their event and cause.
const MAX_KINDS: usize = 32;
const OTHER_ERRORS: &str = "further errors, which are too many to list";

/// The name of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Event {
    RequestFailed,
    RequestHeld,
    RequestCut,
    StreamClosed,
    GreetingRejected,
    LimitReached,
    AcceptFailed,
}

/// The fields by which lines are told apart. The client's address is not among them, because it rarely repeats.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Kind {
    event: Event,
    cause: Option<Cause>,
    address: Option<SocketAddr>,
    error: String,
}

/// Lines of one kind that were not written yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Repeats {
    count: u64,
    last_client: Option<SocketAddr>,
}

/// The kinds that were written within the last window.
#[derive(Debug, Default)]
struct Windows(HashMap<Kind, Repeats>);

impl Windows {
    /// Counts a line. Returns its kind if it opens a window, and must therefore be written now.
    fn count(&mut self, mut kind: Kind, client: Option<SocketAddr>) -> Option<Kind> {
        if self.0.len() >= MAX_KINDS && !self.0.contains_key(&kind) {
            kind = Kind { address: None, error: OTHER_ERRORS.to_owned(), ..kind };
        }
        if let Some(repeats) = self.0.get_mut(&kind) {
            *repeats = Repeats { count: repeats.count + 1, last_client: client };
            return None;
        }
        self.0.insert(kind.clone(), Repeats::default());
        Some(kind)
    }

    /// Ends a window. If the line has repeated, this returns the repeats and opens the next window.
    fn end(&mut self, kind: &Kind) -> Option<Repeats> {
        let repeats = self.0.remove(kind).filter(|repeats| repeats.count > 0)?;
        self.0.insert(kind.clone(), Repeats::default());
        Some(repeats)
    }
}

/// The proxy's rate-limited log.
#[derive(Clone, Debug, Default)]
pub(super) struct Log(Rc<RefCell<Windows>>);

impl Log {
    /// Logs the failure of a client's request.
    pub(super) fn failure(&self, event: Event, failure: &Failure, client: SocketAddr) {
        let error = describe(&*failure.error);
        self.add(Kind { event, cause: Some(failure.cause), address: Some(failure.address), error }, Some(client));
    }

    /// Logs an error that leads to no response of the proxy.
    pub(super) fn error(&self, event: Event, address: SocketAddr, error: &dyn Error, client: Option<SocketAddr>) {
        self.add(Kind { event, cause: None, address: Some(address), error: describe(error) }, client);
    }

    /// Writes the repeats of all open windows, before the process exits.
    pub(super) fn flush(&self) {
        for (kind, repeats) in self.0.take().0 {
            if repeats.count > 0 {
                write(&kind, repeats);
            }
        }
    }

    fn add(&self, kind: Kind, client: Option<SocketAddr>) {
        let Some(kind) = self.0.borrow_mut().count(kind, client) else { return };
        write(&kind, Repeats { count: 1, last_client: client });
        let windows = Rc::clone(&self.0);
        tokio::task::spawn_local(async move {
            loop {
                sleep(WINDOW).await;
                let Some(repeats) = windows.borrow_mut().end(&kind) else { return };
                write(&kind, repeats);
            }
        });
    }
}

fn write(kind: &Kind, repeats: Repeats) {
    let cause = kind.cause.map(Cause::as_str);
    let address = kind.address.map(display);
    let error = kind.error.as_str();
    let client = repeats.last_client.map(display);
    let count = repeats.count;
    match kind.event {
        Event::RequestFailed => warn!(cause, address, error, client, count, "request failed"),
        Event::RequestHeld => info!(cause, address, error, client, count, "request held"),
        Event::RequestCut => warn!(address, error, client, count, "request cut"),
        Event::StreamClosed => info!(address, reason = error, client, count, "stream closed"),
        Event::GreetingRejected => warn!(address, error, client, count, "peer call rejected"),
        Event::LimitReached => warn!(address, error, count, "connection limit reached"),
        Event::AcceptFailed => warn!(address, error, count, "cannot accept a proxy connection"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed(cause: Cause, error: &str) -> Kind {
        Kind { event: Event::RequestFailed, cause: Some(cause), address: None, error: error.to_owned() }
    }

    #[test]
    fn a_repeated_line_is_written_once_in_each_window_with_its_count() {
        let mut windows = Windows::default();
        let refused = failed(Cause::AppUnavailable, "refused");
        let written = (0..1000).filter_map(|_| windows.count(refused.clone(), None)).count();
        assert_eq!(written, 1);
        assert!(windows.count(failed(Cause::AppUnavailable, "timed out"), None).is_some(), "another error");

        assert_eq!(windows.end(&refused).map(|repeats| repeats.count), Some(999));
        assert_eq!(windows.count(refused.clone(), None), None, "the next window is open");
        assert_eq!(windows.end(&refused).map(|repeats| repeats.count), Some(1));
        assert_eq!(windows.end(&refused), None);
        assert!(windows.count(refused, None).is_some(), "a quiet window has ended the limit");
    }

    #[test]
    fn ever_new_errors_are_limited_and_hide_no_other_cause() {
        let mut windows = Windows::default();
        let lines = (0..1000).map(|number| failed(Cause::BadRequest, &format!("error {number}")));
        assert_eq!(lines.filter_map(|kind| windows.count(kind, None)).count(), MAX_KINDS + 1);
        let other = windows.count(failed(Cause::NoLeader, "no holder"), None);
        assert_eq!(other, Some(failed(Cause::NoLeader, OTHER_ERRORS)));
    }
}
