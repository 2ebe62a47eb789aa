//! The size of a socket's reads.
//!
//! Large reads halve the CPU time for a large body, but a receiver that stalls ties up several times their size. Every
//! socket therefore starts small, and grows out of a fixed budget while its bytes flow quickly.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};

/// The size of the first reads, and of one share of a budget.
const UNIT_BYTES: usize = 16 * 1024;
/// The largest read has this many units.
const MAX_UNITS: usize = 16;
/// A limit grows only if a full read follows the previous one this closely.
const QUICK: Duration = Duration::from_millis(5);
/// A longer pause after a full read shows a slow receiver, because more input was most likely waiting.
const SLOW: Duration = Duration::from_millis(100);
/// After such a pause, a limit does not grow for this many bytes, because a slow receiver also takes quick bursts. Its
/// large reads would be so far apart that the app's writes time out.
const GROWTH_DELAY_BYTES: usize = 1024 * 1024;

/// The limit of a socket's first reads. All limits are below a power of two, because hyper doubles its buffer after a
/// read has filled it.
pub(super) const SMALL_READ_BYTES: usize = UNIT_BYTES - 1;
pub(super) const LARGEST_READ_BYTES: usize = MAX_UNITS * UNIT_BYTES - 1;

/// A socket keeps its units until it is closed, because neither hyper's buffer nor a TCP window shrinks. With separate
/// budgets, clients that idle after an upload cannot slow down the downloads.
static UPLOADS: Semaphore = Semaphore::const_new(0);
static DOWNLOADS: Semaphore = Semaphore::const_new(0);
/// The connections to the app that may have a [`Window::Scaled`], and those that may have a [`Window::MEDIUM`].
static SCALED_WINDOWS: Semaphore = Semaphore::const_new(0);
static MEDIUM_WINDOWS: Semaphore = Semaphore::const_new(0);

/// Fills the budgets, once for the process. A lower connection limit gets less, because it comes with less memory.
pub(super) fn fill_budgets(max_connections: usize) {
    let units = (max_connections / 20).min(500);
    DOWNLOADS.add_permits(units);
    UPLOADS.add_permits(units / 2);
    SCALED_WINDOWS.add_permits(units / 4);
    MEDIUM_WINDOWS.add_permits(units);
}

/// The kind of a socket's receive buffer. For a connection to the app, which is local, the kernel would enlarge it to
/// megabytes, which a slow reader then ties up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Window {
    /// The kernel tunes it.
    Automatic,
    /// It is set to this size before the handshake, which turns off window scaling, so it cannot grow.
    Fixed(u32),
    /// It is set after the handshake, and grows with the reads.
    Scaled,
}

impl Window {
    const MEDIUM: Self = Self::Fixed(32 * 1024);
    /// Compared with a medium one, this saves 24 KiB for a slow reader, but doubles the CPU time for a fast one.
    pub(super) const SMALL: Self = Self::Fixed(16 * 1024);
}

/// The limit of one socket's reads.
#[derive(Debug)]
pub(super) struct ReadLimit {
    pub(super) window: Window,
    _window_permit: Option<SemaphorePermit<'static>>,
    budget: &'static Semaphore,
    /// All units but the first.
    share: RefCell<Option<SemaphorePermit<'static>>>,
    /// True if the previous read reached the limit.
    was_full: Cell<bool>,
    /// The bytes that are left of [`GROWTH_DELAY_BYTES`].
    growth_delay_bytes: Cell<usize>,
}

impl ReadLimit {
    pub(super) const fn of_client() -> Self {
        Self::within(&UPLOADS)
    }

    pub(super) const fn of_leader() -> Self {
        Self::within(&DOWNLOADS)
    }

    /// Creates the limit of a connection to the app, with the largest window that is left.
    pub(super) fn of_app() -> Self {
        let budgets = [(Window::Scaled, &SCALED_WINDOWS), (Window::MEDIUM, &MEDIUM_WINDOWS)];
        let largest = budgets.into_iter().find_map(|(window, budget)| Some((window, budget.try_acquire().ok()?)));
        let (window, permit) = largest.unzip();
        Self { window: window.unwrap_or(Window::SMALL), _window_permit: permit, ..Self::within(&DOWNLOADS) }
    }

    const fn within(budget: &'static Semaphore) -> Self {
        Self {
            window: Window::Automatic,
            _window_permit: None,
            budget,
            share: RefCell::new(None),
            was_full: Cell::new(false),
            growth_delay_bytes: Cell::new(0),
        }
    }

    fn units(&self) -> usize {
        1 + self.share.borrow().as_ref().map_or(0, SemaphorePermit::num_permits)
    }

    pub(super) fn bytes(&self) -> usize {
        self.units() * UNIT_BYTES - 1
    }

    /// Doubles the limit if a read of `count` bytes has reached it, `pause` after the previous read, and the receiver
    /// keeps up. Returns true if it has grown.
    pub(super) fn grow(&self, count: usize, pause: Duration) -> bool {
        let is_full = count >= self.bytes();
        let was_full = self.was_full.replace(is_full);
        if was_full && pause > SLOW {
            self.growth_delay_bytes.set(GROWTH_DELAY_BYTES);
        } else {
            self.growth_delay_bytes.update(|left| left.saturating_sub(count));
        }

        let units = self.units();
        if !is_full || pause > QUICK || self.growth_delay_bytes.get() > 0 || units == MAX_UNITS {
            return false;
        }

        let Ok(mut more) = self.budget.try_acquire_many(units as u32) else { return false };
        if let Some(share) = self.share.take() {
            more.merge(share);
        }
        self.share.replace(Some(more));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grow_fully(limit: &ReadLimit) -> usize {
        while limit.grow(limit.bytes(), Duration::ZERO) {}
        limit.bytes()
    }

    #[test]
    fn a_limit_grows_only_after_a_quick_and_full_read() {
        static BUDGET: Semaphore = Semaphore::const_new(100);
        let limit = ReadLimit::within(&BUDGET);
        assert!(!limit.grow(SMALL_READ_BYTES - 1, Duration::ZERO));
        assert!(!limit.grow(SMALL_READ_BYTES, 2 * QUICK));
        assert_eq!(limit.bytes(), SMALL_READ_BYTES);
        assert_eq!(grow_fully(&limit), LARGEST_READ_BYTES);
    }

    #[test]
    fn the_bursts_of_a_slow_receiver_do_not_grow_a_limit_until_it_keeps_up() {
        static BUDGET: Semaphore = Semaphore::const_new(100);
        let limit = ReadLimit::within(&BUDGET);
        assert!(!limit.grow(SMALL_READ_BYTES, 2 * QUICK));
        for _ in 0..100 {
            for pause in [2 * SLOW, Duration::ZERO, Duration::ZERO] {
                assert!(!limit.grow(SMALL_READ_BYTES, pause));
            }
        }

        let reads = GROWTH_DELAY_BYTES.div_ceil(SMALL_READ_BYTES);
        assert!((0..reads).any(|_| limit.grow(SMALL_READ_BYTES, Duration::ZERO)));
    }

    #[test]
    fn a_pause_between_messages_does_not_keep_a_limit_small() {
        static BUDGET: Semaphore = Semaphore::const_new(100);
        let limit = ReadLimit::within(&BUDGET);
        assert!(!limit.grow(SMALL_READ_BYTES - 1, Duration::ZERO));
        assert!(!limit.grow(SMALL_READ_BYTES, 2 * SLOW));
        assert_eq!(grow_fully(&limit), LARGEST_READ_BYTES);
    }

    #[test]
    fn a_connection_to_the_app_gets_the_largest_window_that_is_left() {
        fill_budgets(80);
        let mut limits: Vec<_> = (0..6).map(|_| ReadLimit::of_app()).collect();
        let windows: Vec<_> = limits.iter().map(|limit| limit.window).collect();
        assert_eq!(windows, [&[Window::Scaled][..], &[Window::MEDIUM; 4], &[Window::SMALL]].concat());

        limits.remove(0);
        assert_eq!(ReadLimit::of_app().window, Window::Scaled);
    }

    #[test]
    fn limits_share_a_budget_until_they_are_dropped() {
        static BUDGET: Semaphore = Semaphore::const_new(MAX_UNITS);
        let [first, second, third] = [(); 3].map(|()| ReadLimit::within(&BUDGET));
        assert_eq!(
            [&first, &second, &third].map(grow_fully),
            [LARGEST_READ_BYTES, 2 * UNIT_BYTES - 1, SMALL_READ_BYTES]
        );

        drop(first);
        assert_eq!(grow_fully(&third), LARGEST_READ_BYTES);
    }
}
