//! `--app-detect`: observes the app's presence, and reports it to the pod's status so that a rollout waits for it.

use std::time::Duration;

use tracing::{info, warn};

use super::blocking::BlockingCall;
use super::machine::Observation;
use super::monitor::AppMonitor;
use super::presence::Presence;
use super::settings::AppReady;
use crate::backoff::sleep;
use crate::clock::{self, Moment};

/// Polls the app's presence until the process exits.
pub(super) async fn watch(ready: &AppReady, monitor: &AppMonitor) {
    let Some(ports) = &ready.detect else { return };
    let pod = &monitor.pod;
    let mut startup = Startup { since: clock::now(), is_over: false };
    let mut call = BlockingCall::default();
    let mut logged = None;
    let mut has_warned = false;
    let mut was_present = false;
    loop {
        let given = ports.clone();
        let containers = pod.containers();
        let has_containers = !containers.is_empty();
        let mut presence = call.run(move || Presence::read(&given, &containers)).await.unwrap_or_else(|err| {
            if !std::mem::replace(&mut has_warned, true) {
                let reason = format!("cannot read /proc/self/net: {err}; set --app-detect to off");
                warn!(%reason, "app not detected");
            }
            Presence::Unknown
        });
        let situation = monitor.situation();
        startup.update(presence, situation.now, ready.grace);
        if presence == Presence::Unknown && has_containers && startup.is_over {
            // The containers have kept running without opening a port, so assume that the app has none.
            presence = Presence::Present;
        } else if presence == Presence::Unknown && !has_containers && was_present {
            presence = Presence::Closed;
        }
        was_present |= presence == Presence::Present;
        if ready.check.is_none() {
            monitor.observe(Observation::Presence(presence)).await;
            let is_shutting_down = situation.token.is_some() && situation.is_ending;
            if !is_shutting_down && logged.replace(presence) != Some(presence) {
                match presence.reason(ports, &pod.containers()) {
                    None => info!("app detected"),
                    Some(reason) => info!(reason, "app not detected"),
                }
            }
        }
        pod.await_app(!startup.is_over && !matches!(presence, Presence::Unknown | Presence::Unready));
        sleep(if startup.is_over { ready.every } else { ready.every / 4 }).await;
    }
}

/// The app's startup phase. It ends when the app is present, or when its containers have run for the app grace period.
struct Startup {
    since: Moment,
    is_over: bool,
}

impl Startup {
    fn update(&mut self, presence: Presence, now: Moment, grace: Duration) {
        if matches!(presence, Presence::Absent | Presence::Incomplete) {
            *self = Self { since: now, is_over: false };
        }
        self.is_over |= presence == Presence::Present || now.since(self.since) >= grace;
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
    fn startup_restarts_after_a_crash_and_ends_after_the_grace_period() {
        let mut startup = Startup { since: at(0), is_over: false };
        for (second, presence, is_over) in [
            (50, Absent, false),
            (100, Closed, false),
            (110, Closed, true),
            (111, Absent, false),
            (112, Present, true),
            (113, Closed, true),
        ] {
            startup.update(presence, at(second), Duration::from_secs(60));
            assert_eq!(startup.is_over, is_over, "{second}");
        }
    }
}
