//! The facts about one pod, which its sidecar may or may not find out.

use std::fmt;

use super::fault::{Fault, Faults};
use super::pod_object::{PodObject, Restarts};
use super::setup::{Backend, Check, Setup};
use crate::clock::Moment;

/// The phase of the app's process, unless its container has crashed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AppPhase {
    Starting {
        until: Moment,
    },
    Running,
    /// The app has received SIGTERM, and works on.
    Stopping {
        until: Moment,
        keeps_port: bool,
    },
    Exited,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PodName(pub(super) usize);

impl fmt::Display for PodName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pod-{}", self.0)
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct PodFacts {
    pub(super) name: PodName,
    /// The number of rollouts before the pod's revision.
    pub(super) revision: usize,
    pub(super) kubernetes_node: usize,
    pub(super) faults: Faults,
    pub(super) app: AppPhase,
    pub(super) restarts: Restarts,
    pub(super) object: PodObject,
}

impl PodFacts {
    pub(super) fn new(name: PodName, revision: usize, kubernetes_node: usize, setup: Setup, now: Moment) -> Self {
        Self {
            name,
            revision,
            kubernetes_node,
            faults: Faults::default(),
            app: AppPhase::Starting { until: now + setup.app_start },
            restarts: Restarts::default(),
            object: PodObject::default(),
        }
    }

    /// Restarts the container, if this fault had stopped one.
    pub(super) fn restart_after(&mut self, fault: Fault, setup: Setup, now: Moment) {
        // The kubelet restarts no container of a pod that it terminates.
        if self.is_stopping() {
            return;
        }

        if fault == Fault::AppCrashes {
            self.restarts.app += 1;
            self.app = AppPhase::Starting { until: now + setup.app_start };
        } else if fault == Fault::SecondCrashes {
            self.restarts.second += 1;
        }
    }

    pub(super) const fn has(&self, fault: Fault) -> bool {
        self.faults.has(fault)
    }

    pub(super) const fn app_runs(&self) -> bool {
        !matches!(self.app, AppPhase::Exited) && !self.has(Fault::AppCrashes)
    }

    pub(super) const fn is_port_open(&self) -> bool {
        let listens = matches!(self.app, AppPhase::Running | AppPhase::Stopping { keeps_port: true, .. });
        listens && !self.has(Fault::AppCrashes) && !self.has(Fault::AppClosesPort)
    }

    pub(super) const fn passes_probe(&self) -> bool {
        self.is_port_open() && !self.has(Fault::AppUnready)
    }

    /// Returns true if the app answers a client's request.
    pub(super) const fn app_works(&self) -> bool {
        self.passes_probe() && !self.has(Fault::DependencyFails)
    }

    pub(super) const fn passes_check(&self, check: Check) -> bool {
        match check {
            Check::Off => true,
            Check::Dependency => !self.has(Fault::DependencyFails),
            Check::App => self.app_works(),
            Check::File => matches!(self.app, AppPhase::Running) && !self.has(Fault::DependencyFails),
        }
    }

    /// Returns true if `drain` has run, by hand or as the `preStop` hook.
    pub(super) const fn is_draining(&self) -> bool {
        self.has(Fault::Drained) || self.is_stopping()
    }

    /// Returns true if the kubelet has begun to terminate the pod.
    pub(super) const fn is_stopping(&self) -> bool {
        matches!(self.app, AppPhase::Stopping { .. } | AppPhase::Exited)
    }

    /// Returns true if the pod has no fault, and neither starts nor stops.
    pub(super) const fn is_undisturbed(&self) -> bool {
        self.faults.is_empty() && matches!(self.app, AppPhase::Running) && !self.object.is_deleted
    }

    /// Returns true if the pod would become a working endpoint as the leader.
    pub(super) fn would_serve(&self, setup: Setup) -> bool {
        let needs_api = setup.needs_patch() || setup.backend == Backend::Lease;
        let can_lead =
            !self.has(Fault::SidecarDies) && !self.is_draining() && (self.faults.reaches_api() || !needs_api);

        let is_second_failing = self.has(Fault::SecondCrashes) || setup.has_probes && self.has(Fault::SecondUnready);
        let is_blocked = self.has(Fault::MeshUnready) || self.has(Fault::GateClosed);
        let can_be_ready = self.faults.has_kubelet() && !is_second_failing && !is_blocked;

        let can_publish = self.faults.admits_patches() || !setup.needs_patch();
        let can_match = can_publish && !self.object.lacks_app_label && !self.object.is_deleted;

        self.app_works() && can_lead && can_be_ready && can_match
    }
}
