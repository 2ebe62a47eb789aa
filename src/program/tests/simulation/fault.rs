//! The faults of a pod and its surroundings. Each lasts until a scenario ends it.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// The app keeps its port open, and fails all requests and probes.
    AppUnready,
    /// The app's container stops. At the end it restarts, and the app needs its time to start.
    AppCrashes,
    /// The app's container runs, but has closed its port.
    AppClosesPort,
    /// The app passes its probe, but fails requests and every health check.
    DependencyFails,
    SecondUnready,
    SecondCrashes,
    /// A native sidecar, such as a service mesh proxy, fails its readiness probe.
    MeshUnready,
    /// A load balancer's readiness gate is closed.
    GateClosed,
    /// The pod loses a label of the Service's selector.
    LabelRemoved,
    PatchesRejected,
    /// A webhook delays each patch beyond the client's timeout.
    PatchesTimeOut,
    /// The pod's requests to the API server time out. Its kubelet's do not.
    PodLosesApi,
    /// The API server rejects all connections, so the Service does not change either. It affects all pods.
    ApiOutage,
    /// The containers run on. It affects all pods of the Kubernetes node.
    KubeletStops,
    /// The sidecar is killed, and restarts at the end.
    SidecarDies,
    /// An operator runs `drain`, and `drain --undo` at the end.
    Drained,
}

impl Fault {
    pub(super) const ALL: [Self; 16] = [
        Self::AppUnready,
        Self::AppCrashes,
        Self::AppClosesPort,
        Self::DependencyFails,
        Self::SecondUnready,
        Self::SecondCrashes,
        Self::MeshUnready,
        Self::GateClosed,
        Self::LabelRemoved,
        Self::PatchesRejected,
        Self::PatchesTimeOut,
        Self::PodLosesApi,
        Self::ApiOutage,
        Self::KubeletStops,
        Self::SidecarDies,
        Self::Drained,
    ];
}

/// A set of faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Faults(u32);

impl Faults {
    pub(super) const fn has(self, fault: Fault) -> bool {
        self.0 & 1 << fault as u32 != 0
    }

    pub(super) const fn set(&mut self, fault: Fault, is_on: bool) {
        let bit = 1 << fault as u32;
        self.0 = if is_on { self.0 | bit } else { self.0 & !bit };
    }

    pub(super) const fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub(super) const fn reaches_api(self) -> bool {
        !self.has(Fault::PodLosesApi) && !self.has(Fault::ApiOutage)
    }

    /// Returns true if there is no fault other than a lack of access to the API server.
    pub(super) const fn are_only_about_api(mut self) -> bool {
        self.set(Fault::PodLosesApi, false);
        self.set(Fault::ApiOutage, false);
        self.is_empty()
    }

    pub(super) const fn admits_patches(self) -> bool {
        !self.has(Fault::PatchesRejected) && !self.has(Fault::PatchesTimeOut)
    }

    /// Returns true if the kubelet runs, and reaches the API server.
    pub(super) const fn has_kubelet(self) -> bool {
        !self.has(Fault::KubeletStops) && !self.has(Fault::ApiOutage)
    }
}
