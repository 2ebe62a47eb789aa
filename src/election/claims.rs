//! Assigns each leadership to at most one call of `Elector::lead`, and reports to the election when its work has
//! stopped.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::clock::alarm::Alarm;
use crate::driver::guarded_work::Work;
use crate::driver::handle::Wake;
use crate::driver::watch::Watch;
use redleader_core::event::StepDown;
use redleader_core::reply::Token;
use redleader_core::request::{Readiness, Request};

/// The state shared by the calls of `lead` and the election.
#[derive(Debug)]
pub(super) struct WorkClaims {
    state: Mutex<State>,
    /// The cooldown after the work has ended.
    cooldown: Duration,
    /// Makes the election call [`Work::request`] again.
    wake: Wake,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct State {
    /// The leadership whose work is running.
    pub(super) claimed: Option<Token>,
    /// The last leadership whose work has ended, or that never had any.
    pub(super) over: Option<Token>,
    /// Number of active calls of `lead`; `None` before the first, because a program may never call it.
    calls: Option<u32>,
    /// True if the election was notified that the last call has ended.
    is_idle: bool,
    pub(super) is_shut_down: bool,
    /// True if the shutdown request was sent.
    pub(super) is_shutdown_sent: bool,
}

impl WorkClaims {
    pub(super) fn new(wake: Wake, cooldown: Duration) -> Self {
        Self { state: Mutex::default(), cooldown, wake }
    }

    /// Claims the leadership `token`. Only the first caller succeeds.
    pub(super) fn claim(this: &Arc<Self>, token: Token) -> Option<WorkClaim> {
        let mut state = this.lock();
        if state.claimed.is_some() || state.over >= Some(token) {
            return None;
        }
        state.claimed = Some(token);
        drop(state);
        Some(WorkClaim { claims: Arc::clone(this), token })
    }

    /// Counts a call of `lead` until the returned guard is dropped.
    pub(super) fn call(&self) -> Call<'_> {
        self.count_calls(1);
        Call(self)
    }

    fn count_calls(&self, more: i32) {
        let mut state = self.lock();
        state.calls = Some(state.calls.unwrap_or(0).saturating_add_signed(more));
        let has_changed = state.is_idle != (state.calls == Some(0));
        drop(state);
        if has_changed {
            self.wake.send();
        }
    }

    /// Requests the shutdown of the election. No call of `lead` can follow.
    pub(super) fn shut_down(&self) {
        self.lock().is_shut_down = true;
        self.wake.send();
    }

    /// Locks the state. Poisoning is ignored, because no critical section can panic halfway.
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The election polls this after each step on its own thread, so it does not depend on the caller's runtime.
impl Work for WorkClaims {
    /// Resigns a leadership whose work has ended. Reports a leadership that never had any work as stopped, so that the
    /// election does not wait for it.
    fn request(&self, leading: Option<Token>, work: Option<Token>) -> Option<Request> {
        let mut state = self.lock();
        let has_ended = work.is_some() && work != leading;
        if has_ended && state.claimed != work {
            // The leadership has ended without running work, and must not be claimed later.
            state.over = state.over.max(work);
        }

        if state.is_shut_down && !state.is_shutdown_sent {
            state.is_shutdown_sent = true;
            return Some(Request::Shutdown);
        }
        if state.is_idle != (state.calls == Some(0)) {
            state.is_idle = !state.is_idle;
            return Some(Request::Readiness(if state.is_idle { Readiness::NotReady } else { Readiness::Ready }));
        }
        if leading.is_some() && state.over == leading {
            return Some(Request::Resign { reason: StepDown::Resign, cooldown: self.cooldown });
        }
        if state.over == work { work.map(Request::WorkStopped) } else { None }
    }
}

/// A guard for an active call of `lead`.
pub(super) struct Call<'a>(&'a WorkClaims);

impl Drop for Call<'_> {
    fn drop(&mut self) {
        self.0.count_calls(-1);
    }
}

/// A guard for the running work of one leadership. It must be dropped after the work.
#[derive(Debug)]
pub(super) struct WorkClaim {
    claims: Arc<WorkClaims>,
    token: Token,
}

impl WorkClaim {
    pub(super) const fn token(&self) -> Token {
        self.token
    }
}

/// Waits until the work of this leadership has to stop.
pub(super) async fn wait_until_over(token: Token, watch: &mut Watch) {
    // The deadline cannot be enforced without the alarm thread, so stop the work.
    let Ok(mut alarm) = Alarm::at(watch.now()) else { return };
    loop {
        let Some(belief) = watch.leading().filter(|belief| belief.token == token) else { return };
        alarm.set(belief.work_until);
        tokio::select! {
            more = watch.changed() => if !more { return },
            () = &mut alarm => {}
        }
    }
}

impl Drop for WorkClaim {
    fn drop(&mut self) {
        let mut state = self.claims.lock();
        state.claimed = None;
        state.over = state.over.max(Some(self.token));
        drop(state);
        self.claims.wake.send();
    }
}
