//! A model of client-go's `leaderelection` v0.37 with its defaults. Times are microseconds on its own clock.

use std::time::Duration;

use redleader_core::cas::{Call, Entry, Response};
use redleader_core::name::Owner;

use super::SECOND;

pub const DURATION: Duration = Duration::from_secs(15);
const RETRY: u64 = 2 * SECOND;
const RENEW_DEADLINE: u64 = 10 * SECOND;
const REQUEST_TIMEOUT: u64 = 5 * SECOND;

/// Returns the fields that client-go compares to detect a change. The time has whole seconds only.
pub fn compared_fields(entry: &Entry) -> (Option<Owner>, Duration, u64) {
    (entry.holder.clone(), entry.duration, entry.renewed_us / SECOND)
}

pub struct ClientGo {
    name: Owner,
    /// The last observed record, and the time at which it changed.
    observed: Option<(Entry, u64)>,
    /// The number of calls so far. Only the response to the last one is awaited.
    pub calls: u64,
    is_writing: bool,
    /// The time of the next try, which also abandons a pending call.
    pub next_try: u64,
    /// The end of its leadership. Client-go counts from the reply, and keeps leading even if it sees another holder.
    pub leads_until: u64,
}

impl ClientGo {
    pub fn new(name: &str) -> Self {
        Self { name: Owner::found(name), observed: None, calls: 0, is_writing: false, next_try: 0, leads_until: 0 }
    }

    pub fn begin(&mut self, now: u64) -> Call {
        self.call(now, Call::Read)
    }

    /// Handles a response and returns the next call, if any. `wall` is this client's wall clock.
    pub fn handle(&mut self, now: u64, wall: u64, response: Response) -> Option<Call> {
        self.next_try = now + RETRY;
        let claim = |token| Entry { holder: Some(self.name.clone()), duration: DURATION, token, renewed_us: wall };
        let stored = match response {
            Response::Found(stored) => stored,
            Response::Missing if !self.is_writing => return Some(self.call(now, Call::Create(claim(0)))),
            Response::Missing | Response::Conflict => return None,
        };
        let (entry, next) = (&stored.entry, claim(stored.entry.token));
        self.observed.take_if(|(known, _)| compared_fields(known) != compared_fields(entry));
        let since = self.observed.get_or_insert((entry.clone(), now)).1;
        if self.is_writing {
            self.leads_until = now + RETRY + RENEW_DEADLINE;
            return None;
        }
        let is_free = entry.holder.is_none() || Duration::from_micros(now - since) >= entry.duration;
        (is_free || entry.holder == next.holder).then(|| self.call(now, Call::Replace(stored.version, next)))
    }

    fn call(&mut self, now: u64, call: Call) -> Call {
        (self.calls, self.is_writing, self.next_try) = (self.calls + 1, call != Call::Read, now + REQUEST_TIMEOUT);
        call
    }
}
