//! Handles Ctrl-Z: a replica that runs as a shell job hands over its leadership before it is suspended.
//!
//! The terminal sends SIGTSTP to the job, and the shell shows its prompt once the job has stopped. If the replica
//! stopped immediately, no replica would work until the lock expired. If it never stopped, the prompt would not return.

use std::fs::File;
use std::io;
use std::time::Duration;

use futures_util::FutureExt as _;
use rustix::process::{Signal, getpid, kill_process};
use tokio::signal::unix::{Signal as SignalStream, SignalKind, signal};
use tokio::time::timeout;
use tracing::info;

use super::descendants;
use crate::clock::{self, BootTimer};
use crate::driver::requests::Requests;
use crate::driver::watch::Watch;
use redleader_core::event::StepDown;
use redleader_core::request::Request;

/// The interval for renewing the cooldown while the work stops. It is short so that the replica campaigns again soon
/// after it is continued.
const REPEAT: Duration = Duration::from_secs(1);

/// Returns true if this process has a controlling terminal. Without one, SIGTSTP is forwarded to the child.
#[must_use]
pub(crate) fn is_job() -> bool {
    File::open("/dev/tty").is_ok()
}

/// The SIGTSTP handler, which hands over leadership and then suspends this process.
#[derive(Debug)]
pub(crate) struct Suspension {
    signal_stream: SignalStream,
    timer: BootTimer,
    watch: Watch,
    requests: Requests,
}

impl Suspension {
    /// Installs the SIGTSTP handler. Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// Fails if the handler or a timer cannot be set up.
    pub(crate) fn listen(watch: Watch, requests: Requests) -> io::Result<Self> {
        let signal_stream = signal(SignalKind::from_raw(Signal::TSTP.as_raw()))?;
        Ok(Self { signal_stream, timer: BootTimer::new()?, watch, requests })
    }

    /// Handles SIGTSTP until the process exits. `release` is the time allowed for the lock release, and `limit` for the
    /// whole handover. After `limit` the process is suspended anyway, and the watchdog stops the work before the
    /// deadline.
    ///
    /// # Errors
    /// Fails if the timer fails or SIGSTOP cannot be sent.
    pub(crate) async fn run(mut self, release: Duration, limit: Duration) -> io::Result<()> {
        while self.signal_stream.recv().await.is_some() {
            if !descendants::has_job_control() {
                // The first process of a container or terminal session has no shell that could continue it.
                info!(signal = "TSTP", "ignored: no shell could continue this process");
                continue;
            }
            info!(signal = "TSTP", "handing over before this process is suspended");
            if let Ok(handed_over) = timeout(limit, self.hand_over(release)).await {
                handed_over?;
            }
            kill_process(getpid(), Signal::STOP)?;
            // Discard a second Ctrl-Z that arrived during the handover, which would suspend the process again.
            let _ = self.signal_stream.recv().now_or_never();
            info!("continued");
        }
        Ok(())
    }

    async fn hand_over(&mut self, release: Duration) -> io::Result<()> {
        loop {
            let cooldown = release + REPEAT * 2;
            // The send fails only if the election has ended, and then no lock is held.
            let _ = self.requests.send(Request::Resign { reason: StepDown::Resign, cooldown }).await;
            if timeout(REPEAT, self.wait_idle()).await.is_err() {
                continue;
            }
            self.timer.arm(clock::now() + release)?;
            self.timer.fired().await?;
            if self.is_idle() {
                return Ok(());
            }
        }
    }

    async fn wait_idle(&mut self) {
        while !self.is_idle() && self.watch.changed().await {}
    }

    /// Returns true if this replica holds no lock and runs no work.
    fn is_idle(&self) -> bool {
        let leadership = self.watch.leadership();
        leadership.belief.is_none() && leadership.work.is_none()
    }
}
