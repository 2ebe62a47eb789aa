//! Receives the signals that the wrapper forwards to the child. Some of them stop the replica while CMD is not running
//! ([`super::StopSignals`]).

use std::io;

use rustix::process::Signal;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

/// The signals that are forwarded to the child, unless they were ignored when the wrapper started.
///
/// The list excludes SIGTERM and SIGINT, which stop the wrapper; SIGPIPE, SIGTTIN and SIGTTOU, which concern the
/// wrapper's own IO; SIGCHLD; and the signals that report a crash of the wrapper.
pub(super) const FORWARDED: [Signal; 13] = [
    Signal::HUP,
    Signal::QUIT,
    Signal::ABORT,
    Signal::USR1,
    Signal::USR2,
    Signal::ALARM,
    Signal::VTALARM,
    Signal::PROF,
    Signal::WINCH,
    Signal::CONT,
    Signal::TSTP,
    Signal::IO,
    Signal::POWER,
];

/// The capacity of the signal queue. Dropping the excess is acceptable, because the kernel also merges pending signals.
const MAX_WAITING: usize = 16;

/// Installs handlers that deliver `signals` to the returned receiver. Must be called inside a tokio runtime.
pub(super) fn listen(signals: impl IntoIterator<Item = Signal>) -> io::Result<mpsc::Receiver<Signal>> {
    let (sender, receiver) = mpsc::channel(MAX_WAITING);
    for forwarded in signals {
        let mut signal_stream = signal(SignalKind::from_raw(forwarded.as_raw()))?;
        let sender = sender.clone();
        tokio::spawn(async move {
            while signal_stream.recv().await.is_some() {
                // If the queue is full, the receiver either has other signals to read or has stopped reading.
                let _ = sender.try_send(forwarded);
            }
        });
    }
    Ok(receiver)
}
