//! Wakes futures on any executor at a given time of the boot clock. All alarms share one thread and one timer.
//!
//! The thread does nothing else, so work under a lock is stopped in time even if the lock's event loop hangs.

use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::thread;

use crate::clock::{self, Moment, PlainTimer};

/// The shared timer and the futures that wait for it.
struct Alarms {
    timer: PlainTimer,
    waiting: Mutex<Waiting>,
}

#[derive(Default)]
struct Waiting {
    wakers: BTreeMap<(Moment, u64), Waker>,
    number: u64,
    armed: Option<Moment>,
}

static ALARMS: Mutex<Option<&'static Alarms>> = Mutex::new(None);

/// Returns the shared alarms, and starts their thread on first use.
fn alarms() -> io::Result<&'static Alarms> {
    let mut known = lock(&ALARMS);
    if let Some(alarms) = *known {
        return Ok(alarms);
    }
    let alarms: &'static Alarms = Box::leak(Box::new(Alarms { timer: PlainTimer::new()?, waiting: Mutex::default() }));
    thread::Builder::new().name("alarm".into()).spawn(|| alarms.run())?;
    *known = Some(alarms);
    Ok(alarms)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Alarms {
    fn run(&self) {
        // A valid timer never fails.
        while self.timer.wait().is_ok() {
            let now = clock::now();
            let mut waiting = lock(&self.waiting);
            let later = waiting.wakers.split_off(&(now + std::time::Duration::from_micros(1), 0));
            let due = std::mem::replace(&mut waiting.wakers, later);
            waiting.armed = None;
            self.arm(&mut waiting);
            drop(waiting);
            due.into_values().for_each(Waker::wake);
        }
    }

    fn arm(&self, waiting: &mut Waiting) {
        let first = waiting.wakers.first_key_value().map(|((at, _), _)| *at);
        if let Some(first) = first.filter(|first| waiting.armed.is_none_or(|armed| *first < armed)) {
            waiting.armed = Some(first);
            // A valid timer never fails.
            let _ = self.timer.arm(first);
        }
    }
}

/// A future that resolves at a given time, which can be changed while it is pending.
pub(crate) struct Alarm {
    alarms: &'static Alarms,
    at: Moment,
    key: Option<(Moment, u64)>,
}

impl Alarm {
    /// Creates an alarm that fires at `at`.
    ///
    /// # Errors
    /// Fails if the thread or the timer cannot be created.
    pub(crate) fn at(at: Moment) -> io::Result<Self> {
        Ok(Self { alarms: alarms()?, at, key: None })
    }

    /// Reschedules the alarm to `at`.
    pub(crate) fn set(&mut self, at: Moment) {
        // An earlier registration can stay: it only causes a spurious poll.
        self.at = at;
    }
}

impl Future for Alarm {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if self.at <= clock::now() {
            return Poll::Ready(());
        }

        let mut waiting = lock(&self.alarms.waiting);
        if let Some(key @ (registered_for, _)) = self.key
            && registered_for <= self.at
            && let Some(waker) = waiting.wakers.get_mut(&key)
        {
            waker.clone_from(cx.waker());
            return Poll::Pending;
        }

        if let Some(key) = self.key {
            waiting.wakers.remove(&key);
        }

        waiting.number += 1;
        let key = (self.at, waiting.number);
        waiting.wakers.insert(key, cx.waker().clone());
        self.alarms.arm(&mut waiting);
        drop(waiting);

        self.key = Some(key);
        Poll::Pending
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        if let Some(key) = self.key {
            lock(&self.alarms.waiting).wakers.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn alarms_go_off_in_their_order_and_not_before_their_time() {
        let start = clock::now();
        let at = |ms: u64| start + Duration::from_millis(ms);
        let mut moved = Alarm::at(at(5)).unwrap();
        let went_off = |ms: u64| async move {
            Alarm::at(at(ms)).unwrap().await;
            clock::now()
        };
        let (late, early) = tokio::join!(went_off(40), went_off(10));
        assert!(at(10) <= early && early < late && at(40) <= late);
        moved.set(at(60));
        moved.await;
        assert!(at(60) <= clock::now());
        drop(Alarm::at(at(1_000_000)));
    }
}
