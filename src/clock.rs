//! The clock for all leadership deadlines: CLOCK_BOOTTIME, which keeps running while the host is suspended.
//!
//! `std::time::Instant` and tokio timers stop during a suspend. With them, a resumed replica would still consider
//! itself the leader long after its lock had expired. The core never reads the clock; it is passed a [`Moment`].

pub(crate) mod alarm;
pub(crate) mod wall_clock;

use std::future::poll_fn;
use std::io;
use std::os::fd::OwnedFd;
use std::task::{Context, Poll, ready};

use rustix::time::{
    ClockId, Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, clock_gettime, timerfd_create,
    timerfd_settime,
};
use tokio::io::unix::AsyncFd;

pub use redleader_core::moment::Moment;
pub(crate) use redleader_core::moment::millis;

/// Reads the boot clock.
#[must_use]
pub fn now() -> Moment {
    let Timespec { tv_sec, tv_nsec } = clock_gettime(ClockId::Boottime);
    Moment::from_micros(tv_sec.unsigned_abs() * 1_000_000 + tv_nsec.unsigned_abs() / 1000)
}

/// Arms a timerfd for `moment`, replacing any previous setting.
fn set(timer: &OwnedFd, moment: Moment) -> io::Result<()> {
    // A zero time would disarm the timer.
    let micros = moment.as_micros().max(1);
    let value = Timespec {
        tv_sec: i64::try_from(micros / 1_000_000).unwrap_or(i64::MAX),
        tv_nsec: i64::try_from(micros % 1_000_000).unwrap_or(0) * 1000,
    };
    let once = Timespec { tv_sec: 0, tv_nsec: 0 };
    let spec = Itimerspec { it_interval: once, it_value: value };
    timerfd_settime(timer, TimerfdTimerFlags::ABSTIME, &spec)?;
    Ok(())
}

/// A blocking timer on the boot clock, for a dedicated thread.
pub(crate) struct PlainTimer(OwnedFd);

impl PlainTimer {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self(timerfd_create(TimerfdClockId::Boottime, TimerfdFlags::CLOEXEC)?))
    }

    /// Arms the timer for `moment`. This may be called while another thread waits.
    pub(crate) fn arm(&self, moment: Moment) -> io::Result<()> {
        set(&self.0, moment)
    }

    /// Blocks until the timer has fired.
    pub(crate) fn wait(&self) -> io::Result<()> {
        let mut expirations = [0_u8; 8];
        rustix::io::retry_on_intr(|| rustix::io::read(&self.0, &mut expirations))?;
        Ok(())
    }
}

/// An async timer on the boot clock. If it expires during a suspend, it fires immediately on resume. Otherwise it is
/// late by some tens of microseconds.
#[derive(Debug)]
pub struct BootTimer(AsyncFd<OwnedFd>);

impl BootTimer {
    /// Creates a disarmed timer. Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// Fails if the process has no file descriptors left.
    pub fn new() -> io::Result<Self> {
        let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
        let timer = timerfd_create(TimerfdClockId::Boottime, flags)?;
        #[expect(deprecated, reason = "an OwnedFd keeps its descriptor open, and the replacement is an unsafe fn")]
        Ok(Self(AsyncFd::new(timer)?))
    }

    /// Arms the timer for `moment`, replacing any previous setting. A time in the past fires immediately.
    ///
    /// # Errors
    /// Fails if `timerfd_settime` fails, which it never does for a valid timer.
    pub fn arm(&self, moment: Moment) -> io::Result<()> {
        set(self.0.get_ref(), moment)
    }

    /// Polls for the timer's expiry.
    pub(crate) fn poll_fired(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            let mut guard = ready!(self.0.poll_read_ready(cx))?;
            let mut expirations = [0_u8; 8];
            match rustix::io::read(self.0.get_ref(), &mut expirations) {
                Ok(_) => return Poll::Ready(Ok(())),
                Err(rustix::io::Errno::AGAIN) => guard.clear_ready(),
                Err(errno) => return Poll::Ready(Err(errno.into())),
            }
        }
    }

    /// Waits until the timer has fired.
    ///
    /// # Errors
    /// Fails if the runtime is shutting down.
    pub async fn fired(&self) -> io::Result<()> {
        poll_fn(|cx| self.poll_fired(cx)).await
    }
}
