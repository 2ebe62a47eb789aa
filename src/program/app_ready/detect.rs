//! `--app-detect`: what follows from the app's presence, for the election and for a rollout.
//!
//! An app may have no port, or open it only when it leads. So a doubt never bars a replica: it goes last, and if it leads
//! all the same, it steps down once and not again and again.

use std::time::Duration;

use tracing::{info, warn};

use super::blocking::BlockingCall;
use super::presence::Presence;
use super::settings::AppReady;
use super::sockets;
use crate::clock::Moment;
use crate::driver::requests::Requests;
use crate::driver::watch::Watch;
use crate::program::backoff::sleep;
use crate::program::kubernetes::OwnPod;
use redleader_core::event::StepDown;
use redleader_core::request::Request;

/// Looks for the app until the election has ended.
pub(super) async fn watch(ready: &AppReady, requests: &Requests, watch: Watch, pod: OwnPod) {
    let Some(ports) = &ready.detect else { return };
    let mut startup = Startup { since: watch.now(), is_over: false };
    let mut candidacy = Candidacy::new(ready, watch.now());
    let mut call = BlockingCall::default();
    let (mut logged, mut has_warned) = (None, false);
    loop {
        let open = call.run(sockets::open_ports).await.unwrap_or_else(|why| {
            if !std::mem::replace(&mut has_warned, true) {
                warn!(reason = %format!("cannot read /proc/self/net: {why}; set --app-detect to off"), "app not detected");
            }
            Default::default()
        });
        let (now, containers, leads) = (watch.now(), pod.containers(), watch.is_leading());
        let mut presence = Presence::of(ports, &open, &containers);
        startup.note(presence, now, ready.grace);
        if presence == Presence::Unknown && startup.is_over && !containers.is_empty() {
            // It keeps running, and has no port.
            presence = Presence::Present;
        }
        // An app that shuts down closes its port first, and may still work: its replica keeps the lock.
        let is_ending = leads && (watch.leadership().draining || pod.is_deleted());
        if ready.check.is_none() && !is_ending {
            for request in candidacy.note(presence, leads, now) {
                if requests.send(request).await.is_err() {
                    return;
                }
            }
            if logged.replace(presence) != Some(presence) {
                match presence.reason() {
                    None => info!("app detected"),
                    Some(reason) => info!(reason, "app not detected"),
                }
            }
        }
        pod.await_app(!startup.is_over && !matches!(presence, Presence::Unknown | Presence::Unready));
        sleep(if startup.is_over { ready.every } else { ready.every / 4 }).await;
    }
}

/// The start of the app. It is over when the app is there, or its containers have run for the app grace.
struct Startup {
    since: Moment,
    is_over: bool,
}

impl Startup {
    fn note(&mut self, presence: Presence, now: Moment, grace: Duration) {
        if matches!(presence, Presence::Absent | Presence::Incomplete) {
            *self = Self { since: now, is_over: false };
        }
        self.is_over |= presence == Presence::Present || now.since(self.since) >= grace;
    }
}

/// Turns the app's presence into requests to the election.
struct Candidacy {
    /// How long a leader waits for an app that has gone.
    patience: Duration,
    /// How long it waits for one that it has not seen yet.
    grace: Duration,
    /// When this replica was last a standby or saw its app.
    settled_at: Moment,
    /// Whether it saw the app then.
    was_present: bool,
    /// It has stepped down, and not seen the app since.
    has_yielded: bool,
    is_idle: bool,
    is_healthy: bool,
}

impl Candidacy {
    const fn new(ready: &AppReady, now: Moment) -> Self {
        Self {
            patience: ready.every.saturating_mul(ready.failures),
            grace: ready.grace,
            settled_at: now,
            was_present: false,
            has_yielded: false,
            is_idle: false,
            is_healthy: false,
        }
    }

    fn note(&mut self, presence: Presence, leads: bool, now: Moment) -> Vec<Request> {
        let is_present = presence == Presence::Present;
        if is_present || !leads {
            self.settled_at = now;
            self.was_present = is_present;
        }
        self.has_yielded &= !is_present;
        let missed = now.since(self.settled_at);
        let mut requests = Vec::new();
        if self.is_idle == is_present {
            self.is_idle = !is_present;
            requests.push(Request::Idle(self.is_idle));
        }
        let is_healthy = presence != Presence::Absent;
        if self.is_healthy != is_healthy && (is_healthy || !leads || missed >= self.patience) {
            self.is_healthy = is_healthy;
            requests.push(Request::Health(is_healthy));
        }
        if !self.has_yielded && self.limit(presence).is_some_and(|limit| missed >= limit) {
            self.has_yielded = true;
            requests.push(Request::Resign { reason: StepDown::AppUnhealthy, stand_back: Duration::ZERO });
        }
        requests
    }

    /// How long a replica leads with this doubt before it gives the others a chance.
    const fn limit(&self, presence: Presence) -> Option<Duration> {
        match presence {
            Presence::Incomplete | Presence::Closed | Presence::Unknown if self.was_present => Some(self.patience),
            Presence::Incomplete | Presence::Closed | Presence::Unready => Some(self.grace),
            Presence::Present | Presence::Absent | Presence::Unknown => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Presence::*;
    use super::*;

    fn at(second: u64) -> Moment {
        Moment::default() + Duration::from_secs(second)
    }

    #[test]
    fn a_leader_steps_down_once_and_only_on_evidence() {
        let (every, grace) = (Duration::from_secs(1), Duration::from_secs(60));
        let ready = AppReady { check: None, detect: Some(Vec::new()), every, failures: 3, grace };
        for (as_standby, as_leader, expected) in [
            (Unknown, Unknown, vec![]),
            (Closed, Present, vec![]),
            (Closed, Closed, vec![60]),
            (Present, Unready, vec![60]),
            (Present, Closed, vec![3]),
            (Present, Unknown, vec![3]),
            (Present, Incomplete, vec![3]),
            (Present, Absent, vec![3]),
        ] {
            let mut candidacy = Candidacy::new(&ready, at(0));
            candidacy.note(as_standby, false, at(0));
            let deposes = |request: &Request| matches!(request, Request::Resign { .. } | Request::Health(false));
            let found = (1..200).filter(|second| candidacy.note(as_leader, true, at(*second)).iter().any(deposes));
            assert_eq!(found.collect::<Vec<_>>(), expected, "{as_standby:?}, then {as_leader:?}");
        }
    }

    #[test]
    fn a_start_begins_again_with_each_crash_and_ends_without_a_port() {
        let mut startup = Startup { since: at(0), is_over: false };
        for (second, presence, is_over) in [
            (50, Absent, false),
            (100, Closed, false),
            (110, Closed, true),
            (111, Absent, false),
            (112, Present, true),
            (113, Closed, true),
        ] {
            startup.note(presence, at(second), Duration::from_secs(60));
            assert_eq!(startup.is_over, is_over, "{second}");
        }
    }
}
