//! The backend of an [`Elector`](super::Elector): Redis nodes, or a Kubernetes Lease.

use std::sync::Arc;

use super::error::ElectorError;
use super::timing::{Timing, TimingConfig};
#[cfg(feature = "lease")]
use crate::api_server::{Cluster, ClusterSettings, ConnectError, LeaseLock, lease};
use crate::backend::redis::list::{Nodes, NodesError};
use crate::backend::redis::node::{NodeSettings, replication};
use crate::driver::launch::{Election, ElectionConfig};
use crate::driver::observer::Observer;
use crate::driver::requests::Requests;
use crate::driver::watch::Watch;
use redleader_core::name::Replica;

/// The backend as the builder describes it, before validation.
#[derive(Debug)]
pub(super) enum Wanted {
    Redis(Result<Nodes, NodesError>),
    #[cfg(feature = "lease")]
    Lease(ClusterSettings),
}

impl Wanted {
    /// Returns the lock's name, without the namespace of a Lease.
    pub(super) fn lock_name<'a>(&self, text: &'a str) -> &'a str {
        match self {
            Self::Redis(_) => text,
            #[cfg(feature = "lease")]
            Self::Lease(_) => text.rsplit('/').next().unwrap_or_default(),
        }
    }
}

pub(super) enum Backend {
    Redis(Vec<NodeSettings>),
    #[cfg(feature = "lease")]
    Lease(Box<LeaseLock>),
}

impl Backend {
    /// Validates the backend and its timing.
    #[cfg_attr(not(feature = "lease"), expect(unused_variables, reason = "only a Lease needs the lock's name here"))]
    pub(super) fn new(lock: &str, wanted: Wanted, timing: TimingConfig) -> Result<(Self, Timing), ElectorError> {
        match wanted {
            Wanted::Redis(nodes) => {
                let timing = Timing::new(&timing).map_err(ElectorError::Timing)?;
                Ok((Self::Redis(nodes?.settings()), timing))
            }
            #[cfg(feature = "lease")]
            Wanted::Lease(settings) => Self::lease(lock, Cluster::new(settings), timing),
        }
    }

    #[cfg(feature = "lease")]
    fn lease(name: &str, cluster: Cluster, timing: TimingConfig) -> Result<(Self, Timing), ElectorError> {
        let timing = Timing::new(&timing.for_lease()).map_err(ElectorError::Timing)?;
        if timing.ttl() < lease::MIN_TTL || timing.extend_every() < lease::MIN_EXTEND_INTERVAL {
            return Err(ElectorError::Lease(
                "needs a TTL of at least 5 s, and at least 1 s between extends".to_owned(),
            ));
        }

        let lease = LeaseLock::parse(name, cluster).map_err(|err| ElectorError::Lease(err.to_string()))?;
        lease.origin().map_err(|err| ElectorError::Lease(err.to_string()))?.log();

        for warning in lease.cluster.warnings() {
            tracing::warn!(lock = %lease.name, reason = %format_args!("kubeconfig: {warning}"), "configuration");
        }
        if lease.cluster.ignores_kubeconfig() {
            let reason = "the election uses the pod's service account, whereas other clients prefer the kubeconfig: \
                          call `prefer_kubeconfig` or `service_account` on the builder";
            tracing::warn!(lock = %lease.name, reason, "configuration");
        }

        Ok((Self::Lease(Box::new(lease)), timing))
    }

    pub(super) fn allow_replicated_node(&mut self) {
        match self {
            Self::Redis(nodes) => replication::allow(nodes),
            #[cfg(feature = "lease")]
            Self::Lease(_) => {}
        }
    }

    pub(super) fn names(&self) -> Vec<String> {
        match self {
            Self::Redis(nodes) => nodes.iter().map(|node| node.url.name()).collect(),
            #[cfg(feature = "lease")]
            Self::Lease(lease) => vec![lease.node()],
        }
    }

    pub(super) fn election(
        self,
        replica: Replica,
        config: ElectionConfig,
        observer: Arc<dyn Observer>,
    ) -> Result<(Election, Watch, Requests), ElectorError> {
        match self {
            Self::Redis(nodes) => Ok(Election::new(replica, nodes, config, observer)?),
            #[cfg(feature = "lease")]
            Self::Lease(lease) => {
                let timing = config.timing.clone();
                Election::on_cas_backend(replica, lease.node(), || lease.connect(&timing), config, observer).map_err(
                    |err| {
                        err.downcast::<ConnectError>()
                            .map_or_else(ElectorError::System, |err| ElectorError::Lease(err.to_string()))
                    },
                )
            }
        }
    }
}
