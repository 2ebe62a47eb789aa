//! `--app-detect`: observes the app's presence, and reports it to the pod's status so that a rollout waits for it.

use tracing::{info, warn};

use super::assessment::{Assessment, Inputs, assess};
use super::blocking::BlockingCall;
use super::container_probes::{ProbeResult, RunningProbes};
use super::detection::Detection;
use super::machine::{Observation, ReplicaState};
use super::monitor::AppMonitor;
use super::presence::Presence;
use super::settings::AppReady;
use crate::clock::{self, Moment};
use crate::program::kubernetes::AppContainer;
use crate::util::backoff::sleep;

/// Polls the app's presence until the process exits.
pub(super) async fn watch(ready: &AppReady, monitor: &AppMonitor) {
    let Some(ports) = &ready.detect else { return };
    let mut detector = Detector {
        ready,
        ports,
        monitor,
        detection: Detection::new(ready, clock::now()),
        call: BlockingCall::default(),
        probes: None,
        logged: None,
        has_warned: false,
    };

    loop {
        detector.detect().await;
        detector.pause().await;
    }
}

/// The IO of app detection.
struct Detector<'a> {
    ready: &'a AppReady,
    ports: &'a [u16],
    monitor: &'a AppMonitor,
    detection: Detection,
    call: BlockingCall,
    /// The probes, while the sidecar runs them itself.
    probes: Option<RunningProbes>,
    logged: Option<Presence>,
    has_warned: bool,
}

impl Detector<'_> {
    async fn detect(&mut self) {
        let pod = &self.monitor.pod;
        // Read this first, so that a status which arrives during the detection does not count for it.
        let awaits_status = pod.awaits_status();
        let containers = pod.containers();
        let presence = self.read_presence(&containers).await;
        pod.await_app(self.detection.awaits_app(presence));

        let probed = self.probe(presence, &containers);
        let presence = presence.with_probes(probed.as_ref());

        let replica = self.monitor.replica_state();
        if self.detection.affects_election() {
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
        if let Some(is_unready) = assessment.unready_reason.is_unready() {
            self.monitor.observe(Observation::DetectedUnready(is_unready)).await;
        }
        self.publish(assessment, replica.now);
    }

    fn publish(&self, assessment: Assessment, now: Moment) {
        self.monitor.set_readiness(assessment.readiness, assessment.finding, now);
        self.monitor.findings.update(|app| assessment.report(&mut app.detection));
    }

    /// Returns the presence according to the open ports and the pod's status.
    async fn read_presence(&mut self, containers: &[AppContainer]) -> Presence {
        let ports = self.ports.to_vec();
        let copied = containers.to_vec();
        let found = self.call.run(move || Presence::read(&ports, &copied)).await.unwrap_or_else(|err| {
            if !std::mem::replace(&mut self.has_warned, true) {
                let reason = format!("cannot read /proc/self/net: {err}; set --app-detect to off");
                warn!(%reason, "app not detected");
            }
            Presence::Unknown
        });

        self.detection.resolve(found, containers, clock::now())
    }

    /// Returns the result of the probes that the sidecar runs itself, or `None` if it runs none now.
    fn probe(&mut self, presence: Presence, containers: &[AppContainer]) -> Option<ProbeResult> {
        if !self.detection.runs_probes(presence, containers) {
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
        // In this order, a status that arrives between the two calls is not missed by both.
        let awaits_status = self.monitor.pod.awaits_status();
        match presence.reason(self.ports, &self.monitor.pod.containers(), awaits_status) {
            None => info!("app detected"),
            Some(reason) => info!(reason, error, "app not detected"),
        }
    }

    /// Waits until the next detection is due, or the probes have a new result.
    async fn pause(&mut self) {
        let interval = sleep(self.detection.interval());
        let Some(probes) = &mut self.probes else { return interval.await };
        tokio::select! {
            () = interval => {}
            () = probes.changed() => {}
        }
    }
}
