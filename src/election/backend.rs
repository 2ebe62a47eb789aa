//! The backend of an [`Elector`](super::Elector): Redis nodes, or a Kubernetes Lease.

use std::sync::Arc;

use super::error::ElectorError;
use super::timing::{Timing, TimingConfig};
#[cfg(feature = "lease")]
use crate::api_server::{Cluster, ConnectError, LeaseLock, lease};
use crate::backend::redis::list::{Nodes, NodesError};
use crate::backend::redis::node::NodeSettings;
use crate::driver::launch::{Election, ElectionConfig};
use crate::driver::observer::Observer;
use crate::driver::requests::Requests;
use crate::driver::watch::Watch;
use redleader_core::name::Replica;

pub(super) enum Backend {
    Redis(Vec<NodeSettings>),
    #[cfg(feature = "lease")]
    Lease(Box<LeaseLock>),
}

impl Backend {
    /// Validates the backend and its timing. Without `nodes`, `lock` names a Lease.
    pub(super) fn new(
        lock: &str,
        nodes: Option<Result<Nodes, NodesError>>,
        timing: TimingConfig,
    ) -> Result<(Self, Timing), ElectorError> {
        let Some(nodes) = nodes else { return Self::lease(lock, timing) };
        let timing = Timing::new(&timing).map_err(ElectorError::Timing)?;
        Ok((Self::Redis(nodes?.settings().into_iter().map(|node| node.timed(&timing)).collect()), timing))
    }

    #[cfg(feature = "lease")]
    fn lease(name: &str, timing: TimingConfig) -> Result<(Self, Timing), ElectorError> {
        let timing = Timing::new(&timing.for_lease()).map_err(ElectorError::Timing)?;
        if timing.ttl() < lease::MIN_TTL || timing.extend_every() < lease::MIN_EXTEND_INTERVAL {
            return Err(ElectorError::Lease(
                "needs a TTL of at least 5 s, and at least 1 s between extends".to_owned(),
            ));
        }
        Ok((Self::Lease(Box::new(LeaseLock::parse(name, Cluster::default()).map_err(ElectorError::Lease)?)), timing))
    }

    #[cfg(not(feature = "lease"))]
    fn lease(_: &str, _: TimingConfig) -> Result<(Self, Timing), ElectorError> {
        Err(ElectorError::NoNodes)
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
