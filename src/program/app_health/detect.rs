//! `--app-detect`: observes the app's presence, and reports it to the pod's status so that a rollout waits for it.

use std::time::Duration;

use tracing::{info, warn};

use super::assessment::{Assessment, Inputs, UnreadyReason, assess};
use super::blocking::BlockingCall;
use super::container_probes::{ProbeResult, RunningProbes};
use super::machine::{Observation, ReplicaState};
use super::monitor::AppMonitor;
use super::presence::Presence;
use super::settings::AppReady;
use crate::backoff::sleep;
use crate::clock::{self, Moment};
use crate::program::kubernetes::AppContainer;

/// Polls the app's presence until the process exits.
pub(super) async fn watch(ready: &AppReady, monitor: &AppMonitor) {
    let Some(ports) = &ready.detect else { return };
    let mut detector = Detector {
        ready,
        ports,
        monitor,
        startup: StartupPhase { since: clock::now(), is_over: false },
        call: BlockingCall::default(),
        probes: None,
        logged: None,
        has_warned: false,
        was_present: false,
    };

    loop {
        detector.detect().await;
        detector.pause().await;
    }
}

/// The state that is kept between two detections.
struct Detector<'a> {
    ready: &'a AppReady,
    ports: &'a [u16],
    monitor: &'a AppMonitor,
    startup: StartupPhase,
    call: BlockingCall,
    /// The probes, while the sidecar runs them itself.
    probes: Option<RunningProbes>,
    logged: Option<Presence>,
    has_warned: bool,
    was_present: bool,
}

impl Detector<'_> {
    async fn detect(&mut self) {
        let pod = &self.monitor.pod;
        // Read this first, so that a status which arrives during the detection does not count for it.
        let awaits_status = pod.awaits_status();
        let containers = pod.containers();
        let presence = self.read_presence(&containers).await;
        pod.await_app(!self.startup.is_over && !matches!(presence, Presence::Unknown | Presence::KubeletProbeFailed));

        let probed = self.probe(presence, &containers);
        let presence = presence.with_probes(probed.as_ref());

        let replica = self.monitor.replica_state();
        if self.ready.check.is_none() {
            self.monitor.observe(Observation::Presence(presence)).await;
            self.log(presence, probed.as_ref(), replica);
        }

        // The state machine may have just reported the app's health to the election, so that is read only now.
        let assessment = assess(Inputs {
            presence,
            probed: probed.as_ref(),
            awaits_status,
            is_leading: replica.token.is_some(),
            is_ending: replica.is_ending,
            has_health_check: self.ready.check.is_some(),
            is_healthy: self.monitor.watch.leadership().app_healthy == Some(true),
            has_unready_sidecar: pod.has_unready_sidecar(),
        });
        self.publish(assessment, replica.now);
    }

    fn publish(&self, assessment: Assessment, now: Moment) {
        self.monitor.set_readiness(assessment.readiness, assessment.finding, now);

        let reason = match assessment.unready_reason {
            UnreadyReason::Keep => return,
            UnreadyReason::Clear => None,
            UnreadyReason::Set(reason) => Some(reason.to_owned()),
        };
        self.monitor.watch.update_unready(|unready| unready.detection = reason);
    }

    /// Returns the presence according to the open ports and the pod's status.
    async fn read_presence(&mut self, containers: &[AppContainer]) -> Presence {
        let has_containers = !containers.is_empty();
        let ports = self.ports.to_vec();
        let containers = containers.to_vec();
        let mut presence = self.call.run(move || Presence::read(&ports, &containers)).await.unwrap_or_else(|err| {
            if !std::mem::replace(&mut self.has_warned, true) {
                let reason = format!("cannot read /proc/self/net: {err}; set --app-detect to off");
                warn!(%reason, "app not detected");
            }
            Presence::Unknown
        });

        self.startup.update(presence, clock::now(), self.ready.grace);
        if presence == Presence::Unknown && has_containers && self.startup.is_over {
            // The containers have kept running without opening a port, so assume that the app has none.
            presence = Presence::Present;
        } else if presence == Presence::Unknown && !has_containers && self.was_present {
            presence = Presence::Closed;
        }
        self.was_present |= presence == Presence::Present;
        presence
    }

    /// Returns the result of the probes that the sidecar runs itself, or `None` if it runs none now.
    fn probe(&mut self, presence: Presence, containers: &[AppContainer]) -> Option<ProbeResult> {
        let has_probes = self.ready.probes.iter().next().is_some();
        // A closed port means a restart, after which the probes begin again. The pod's status replaces them.
        if !has_probes || presence != Presence::Present || !containers.is_empty() {
            self.probes = None;
            return None;
        }

        let probes = self.probes.get_or_insert_with(|| RunningProbes::start(self.ready.probes.clone()));
        Some(probes.result(self.monitor.watch.is_leading(), clock::now()))
    }

    fn log(&mut self, presence: Presence, probed: Option<&ProbeResult>, replica: ReplicaState) {
        let is_shutting_down = replica.token.is_some() && replica.is_ending;
        if is_shutting_down || probed == Some(&ProbeResult::Pending) || self.logged == Some(presence) {
            return;
        }
        self.logged = Some(presence);

        let error = if let Some(ProbeResult::Failed(error)) = probed { Some(error) } else { None };
        match presence.reason(self.ports, &self.monitor.pod.containers()) {
            None => info!("app detected"),
            Some(reason) => info!(reason, error, "app not detected"),
        }
    }

    /// Waits until the next detection is due, or the probes have a new result.
    async fn pause(&mut self) {
        let interval = sleep(if self.startup.is_over { self.ready.every } else { self.ready.every / 4 });
        let Some(probes) = &mut self.probes else { return interval.await };
        tokio::select! {
            () = interval => {}
            () = probes.changed() => {}
        }
    }
}

/// The app's startup phase. It ends when the app is present, or when its containers have run for the app grace period.
struct StartupPhase {
    since: Moment,
    is_over: bool,
}

impl StartupPhase {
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
        let mut startup = StartupPhase { since: at(0), is_over: false };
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
