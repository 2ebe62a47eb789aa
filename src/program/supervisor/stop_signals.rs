//! Decides which signals stop a replica. Container images and service managers use other stop signals besides SIGTERM,
//! and some of those have a second meaning.

use std::future::poll_fn;
use std::io;
use std::task::Poll;
use std::time::Duration;

use rustix::process::Signal;
use tokio::signal::unix::{Signal as SignalStream, SignalKind, signal};
use tracing::warn;

use super::forward::FORWARDED;
use super::inherited::Inherited;
use super::state::WorkState;
use super::suspension::is_job;
use crate::clock;
use crate::util::backoff::sleep;

/// The signals that always stop a replica. 37 is SIGRTMIN+3 as glibc and container runtimes number it.
pub(super) const ALWAYS: [(&str, i32); 3] =
    [("SIGTERM", Signal::TERM.as_raw()), ("SIGINT", Signal::INT.as_raw()), ("SIGRTMIN+3", 37)];

/// The signals that usually mean reload, log rotation, a window resize or a power event. They stop a replica only as
/// its `--stop-signal`, but are always handled, because most of them would otherwise kill it without a lock release.
const OPT_IN: [(&str, Signal); 5] = [
    ("SIGHUP", Signal::HUP),
    ("SIGUSR1", Signal::USR1),
    ("SIGUSR2", Signal::USR2),
    ("SIGWINCH", Signal::WINCH),
    ("SIGPWR", Signal::POWER),
];

/// The wait before a SIGHUP is classified. A shell can forward SIGHUP shortly before the kernel detaches the terminal.
const HANGUP_DELAY: Duration = Duration::from_millis(250);

/// The handlers for all signals that may stop the process.
#[derive(Debug)]
pub(crate) struct StopSignals {
    handled: Vec<(&'static str, i32, SignalStream)>,
    stop_signal: Signal,
    had_terminal: bool,
    has_proxy: bool,
}

impl StopSignals {
    /// Installs handlers for the signals that were not ignored at startup. Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// Fails if a handler cannot be installed.
    pub(crate) fn listen(inherited: &Inherited, stop_signal: Signal, has_proxy: bool) -> io::Result<Self> {
        if inherited.ignores(Signal::TERM.as_raw()) {
            let reason = "it was already ignored when this process started, as after `trap '' TERM`";
            warn!(reason, "SIGTERM is ignored: only `resign` and SIGKILL end a leadership");
        }
        let all = OPT_IN
            .into_iter()
            .chain([("SIGQUIT", Signal::QUIT)])
            .map(|(name, other)| (name, other.as_raw()))
            .chain(ALWAYS);
        let listen = |(name, number)| Ok((name, number, signal(SignalKind::from_raw(number))?));
        let handled = all.filter(|(_, number)| !inherited.ignores(*number)).map(listen).collect::<io::Result<_>>()?;
        Ok(Self { handled, stop_signal, had_terminal: is_job(), has_proxy })
    }

    /// Waits until the process is asked to stop, and returns the signal's name.
    pub(crate) async fn received(&mut self, work: &WorkState) -> &'static str {
        loop {
            let (name, number) = self.next().await;
            if !self.means_stop(number).await {
                continue;
            }
            // The proxy has to drain before CMD gets its stop signal.
            let needs_drain = self.has_proxy && number == self.stop_signal.as_raw();
            if needs_drain || work.main.get().is_none() || !is_left_to_child(number) {
                return name;
            }
            work.stop_requested_at.set(Some(clock::now()));
        }
    }

    async fn means_stop(&self, number: i32) -> bool {
        match Signal::from_named_raw(number) {
            // A terminal sends SIGWINCH when it is resized.
            Some(Signal::WINCH) if self.had_terminal => false,
            Some(signal) if signal == self.stop_signal => true,
            Some(Signal::HUP) if self.had_terminal => {
                if is_job() {
                    sleep(HANGUP_DELAY).await;
                }
                !is_job()
            }
            _ => OPT_IN.iter().all(|(_, signal)| signal.as_raw() != number),
        }
    }

    async fn next(&mut self) -> (&'static str, i32) {
        poll_fn(|cx| {
            for (name, number, signal_stream) in &mut self.handled {
                if signal_stream.poll_recv(cx).is_ready() {
                    return Poll::Ready((*name, *number));
                }
            }
            Poll::Pending
        })
        .await
    }
}

/// Returns true if the signal is forwarded to a running CMD, which decides whether to exit. SIGWINCH is excluded,
/// because a CMD without a handler would ignore it.
fn is_left_to_child(number: i32) -> bool {
    number != Signal::WINCH.as_raw() && FORWARDED.iter().any(|forwarded| forwarded.as_raw() == number)
}
