//! The settings shared by all commands that contact a backend: the lock, its nodes and its timing.

use crate::api_server::{Cluster, LeaseLock};
use crate::backend::redis::node::NodeSettings;
use crate::program::cli::{TargetArgs, TimingArgs};
use crate::program::config::error::ValueError;
use crate::program::config::error_list::ConfigErrors;
use crate::program::config::nodes::NodeList;
use crate::program::config::{kubernetes, lease, value};
use redleader_core::backend_kind::BackendKind;
use redleader_core::name::LockName;
use redleader_core::timing::{Timing, TimingConfig};

/// The lock that a command operates on.
#[derive(Clone, Debug)]
pub struct Target {
    /// The lock name.
    pub lock: LockName,
    /// The Redis nodes in the configured order. Empty with the Lease backend.
    pub nodes: Vec<NodeSettings>,
    /// The Lease, if the Lease backend is used.
    pub lease: Option<LeaseLock>,
    /// The election's timing.
    pub timing: Timing,
}

/// The result of parsing [`TargetArgs`]. The nodes and cluster are available even if the target is invalid, so that
/// the settings that depend on them can still be validated.
pub(super) struct TargetParts {
    /// The target, or `None` if the lock name or the timing is invalid.
    pub(super) target: Option<Target>,
    /// The Redis nodes as configured.
    pub(super) nodes: NodeList,
    /// The way to reach the API server.
    pub(super) cluster: Cluster,
}

impl Target {
    /// Creates the target with the timing and the timeouts that an election on this backend has.
    pub(crate) fn new(lock: LockName, nodes: Vec<NodeSettings>, lease: Option<LeaseLock>, timing: &Timing) -> Self {
        let backend = if lease.is_some() { BackendKind::Lease } else { BackendKind::Redis };
        let timing = timing.on_backend(backend, nodes.len());
        let nodes = nodes.into_iter().map(|node| node.timed(&timing)).collect();
        Self { lock, nodes, lease, timing }
    }

    /// Reads the target for a command other than `run`, adding a usage hint if no lock or backend is set.
    pub(super) fn read(args: &TargetArgs, errors: &mut ConfigErrors) -> TargetParts {
        if args.lock.is_none() && args.lease.is_none() && args.redis.redis.is_empty() && args.redis.redis_file.is_none()
        {
            let example = "redleader status --lock my-job --redis redis://a,redis://b,redis://c";
            errors.warn(format!("this command asks the Redis nodes itself, so name them as for `run`: {example}"));
        }
        Self::read_with(args, kubernetes::cluster(&args.api, false, errors), errors)
    }

    /// Reads the target for `run`, whose stdin is left to its child, if it has one.
    pub(super) fn read_for_run(args: &TargetArgs, has_child: bool, errors: &mut ConfigErrors) -> TargetParts {
        Self::read_with(args, kubernetes::cluster(&args.api, has_child, errors), errors)
    }

    fn read_with(args: &TargetArgs, cluster: Cluster, errors: &mut ConfigErrors) -> TargetParts {
        let is_lease = lease::given(args).is_some();
        let lease = lease::read(args, cluster.clone(), errors);
        if lease.is_some() {
            kubernetes::warn_about(&cluster, errors);
        }

        let lock = match &lease {
            Some(lease) => errors.check("--lease", LockName::parse(&lease.name)),
            None if is_lease => None,
            None => lock(args, errors),
        };

        let nodes = NodeList::read(&args.redis, !is_lease, errors);
        let timing = timing(&args.timing, is_lease, errors);
        let target = lock.zip(timing).map(|(lock, timing)| Self::new(lock, nodes.settings(), lease, &timing));
        TargetParts { target, nodes, cluster }
    }

    /// Returns the names of the backend's nodes.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.url.name()).chain(self.lease.as_ref().map(LeaseLock::node)).collect()
    }
}

fn lock(args: &TargetArgs, errors: &mut ConfigErrors) -> Option<LockName> {
    const FLAG: &str = "--lock";
    let name = match (&args.lock, &args.app_name) {
        (Some(name), _) => name.clone(),
        (None, Some(app)) => errors.check("--app-name", lock_in_namespace(app, args.pod_namespace.as_deref()))?,
        (None, None) => {
            errors.add(FLAG, ValueError::Required { variable: "REDLEADER_LOCK" });
            return None;
        }
    };
    let name = errors.not_empty(FLAG, Some(&name))?;
    let name = errors.check(FLAG, value::lock_name(name))?;
    if let Some(issue) = value::lock_name_warning(&name) {
        errors.warn(format!("{FLAG}: the name {issue}; replicas that get it in another way may use a different lock"));
    }
    Some(name)
}

/// Returns the name of an app's lock in the form that the charts use.
fn lock_in_namespace(app: &str, namespace: Option<&str>) -> Result<String, ValueError> {
    let app = value::lock_name(app)?;
    let remedy = "needs POD_NAMESPACE in the environment (fieldRef metadata.namespace): add that, or set --lock";
    let namespace = namespace.ok_or(ValueError::Invalid(remedy))?;
    Ok(format!("redleader:{namespace}/{}", app.as_str()))
}

fn timing(args: &TimingArgs, is_lease: bool, errors: &mut ConfigErrors) -> Option<Timing> {
    let before = errors.count();
    let ttl = errors.duration("--ttl", Some(&args.ttl));
    let extend_every = errors.duration("--renew-every", args.renew_every.as_deref());
    let node_timeout = errors.duration("--node-timeout", args.node_timeout.as_deref());
    let grace = errors.duration("--grace", args.grace.as_deref());
    let quarantine = errors.duration("--quarantine", args.quarantine.as_deref());
    let connect_timeout = errors.duration("--connect-timeout", args.connect_timeout.as_deref());
    let stop_timeout = errors.duration("--stop-timeout", Some(&args.stop_timeout));
    let handover_delay = errors.duration("--handover-delay", Some(&args.handover_delay));
    let margin_permille = errors.check("--clock-margin", value::permille(&args.clock_margin));
    let max_failed_extends = errors.check("--max-failed-extends", value::count(&args.max_failed_extends));

    // Stop here, or the default of an invalid value would be validated against the other values.
    if errors.count() > before {
        return None;
    }

    let mut config = TimingConfig::with_ttl(ttl?);
    config.margin_permille = margin_permille?;
    config.extend_every = extend_every;
    config.node_timeout = node_timeout;
    config.grace = grace;
    config.quarantine = quarantine;
    config.connect_timeout = connect_timeout;
    config.stop_timeout = stop_timeout?;
    config.handover_delay = handover_delay?;
    config.max_failed_extends = max_failed_extends?;

    if is_lease {
        lease::adapt(&mut config, args.is_ttl_default, errors);
    }
    if errors.count() > before { None } else { errors.check_timing(Timing::new(&config)) }
}
