//! The configurations of all subcommands except `run` and `release-lock`.

use std::path::PathBuf;
use std::time::Duration;

use crate::api_server::Cluster;
use clap_complete::Shell;

use crate::backend::redis::node::NodeSettings;
use crate::backend::redis::url::NodeUrl;
use crate::program::cli::{
    CompletionsArgs, DemoArgs, DoctorArgs, DrainArgs, Environment, FenceArgs, InstallArgs, LabelLeaderArgs, OutputArgs,
    ReplicasArgs, ResignArgs, StatusArgs, TargetArgs, WaitArgs,
};
use crate::program::config::endpoints::{control, required_control};
use crate::program::config::error::ValueError;
use crate::program::config::error_list::{ConfigErrors, FromArgs};
use crate::program::config::nodes::{self, NodeList};
use crate::program::config::priority;
use crate::program::config::target::{Target, TargetParts};
use crate::program::config::value::{self, Output, WaitFor};
use crate::program::config::{kubernetes, lease};
use crate::program::http::ControlAddress;
use crate::program::http::control::MAX_COOLDOWN;
use crate::program::kubernetes::{Selector, Settings, Workload};
use redleader_core::name::Identity;
use redleader_core::timing::{Timing, TimingConfig};

/// The configuration of `status`.
#[derive(Clone, Debug)]
pub struct StatusConfig {
    /// The lock to observe.
    pub target: Target,
    /// The control address of the local replica, or `None` if it is off or unknown.
    pub control: Option<ControlAddress>,
    /// The output format.
    pub output: Output,
    /// True to refresh until interrupted.
    pub watch: bool,
    /// True if the replicas know whether the leader's pod is in its Service.
    pub has_service: bool,
    /// The longest wait for a credential plugin, if `--connect-timeout` is set.
    pub plugin_wait: Option<Duration>,
}

impl FromArgs<StatusArgs> for StatusConfig {
    fn read(args: &StatusArgs, errors: &mut ConfigErrors) -> Option<Self> {
        let target = Target::read(&args.target, errors).target;
        let control = control(&args.endpoints, None, errors);
        let output = output(&args.output, errors);
        let has_service = kubernetes::service_selector(args.kube_service_selector.as_deref(), errors).is_some();
        let target = target?;
        let plugin_wait = plugin_wait(&args.target, &target);
        Some(Self { target, control, output: output?, watch: args.watch, has_service, plugin_wait })
    }
}

fn plugin_wait(args: &TargetArgs, target: &Target) -> Option<Duration> {
    args.timing.connect_timeout.is_some().then(|| target.timing.connect_timeout())
}

/// The configuration of `replicas`.
#[derive(Clone, Debug)]
pub struct ReplicasConfig {
    /// The lock whose replicas are listed.
    pub target: Target,
    /// The output format.
    pub output: Output,
}

impl FromArgs<ReplicasArgs> for ReplicasConfig {
    fn read(args: &ReplicasArgs, errors: &mut ConfigErrors) -> Option<Self> {
        let target = Target::read(&args.target, errors).target;
        let output = output(&args.output, errors);
        Some(Self { target: target?, output: output? })
    }
}

/// The configuration of `doctor`.
#[derive(Clone, Debug)]
pub struct DoctorConfig {
    /// The lock and the nodes to check.
    pub target: Target,
    /// The planned list of Redis nodes, from `--next`.
    pub next: Option<Vec<NodeUrl>>,
    /// The publisher settings, or `None` if nothing is published.
    pub kubernetes: Option<Settings>,
    /// The proxy, if any.
    pub proxy: Option<crate::program::proxy::Settings>,
    /// The control address of the local replica, or `None` if it is off or unknown.
    pub control: Option<ControlAddress>,
    /// The duration of the clock drift measurement.
    pub measure: Duration,
    /// The longest wait for a credential plugin, if `--connect-timeout` is set.
    pub plugin_wait: Option<Duration>,
    /// The output format.
    pub output: Output,
}

impl FromArgs<DoctorArgs> for DoctorConfig {
    fn read(args: &DoctorArgs, errors: &mut ConfigErrors) -> Option<Self> {
        /// Drift that takes more than an hour to detect does not affect a lock.
        const MAX_MEASURE: Duration = Duration::from_hours(1);

        let TargetParts { target, cluster, .. } = Target::read(&args.target, errors);
        let next = nodes::next(&args.next, errors);
        if next.is_some() && lease::given(&args.target).is_some() {
            errors.add("--next", ValueError::Conflicts("--lease: stop all replicas before a lock moves"));
        }

        let pod = kubernetes::pod(&args.pod, errors);
        let kubernetes = kubernetes::settings(&args.kubernetes, &args.target, &pod, cluster, errors);
        // Only the validation and its warning about an unknown zone matter here. The rank is used by `run`.
        let _ = priority::rank(&args.priority, errors);
        let measure = errors.duration_up_to("--for", Some(&args.measure), MAX_MEASURE);
        let output = output(&args.output, errors);

        let timing = target.as_ref().map(|target| &target.timing);
        let routing_delay = super::proxy::routing_delay(&args.proxy, errors);
        let proxy = super::proxy::settings(&args.proxy, timing, routing_delay, errors);
        let control = control(&args.endpoints, None, errors);

        let target = target?;
        let plugin_wait = plugin_wait(&args.target, &target);
        Some(Self { target, next, kubernetes, proxy, control, measure: measure?, plugin_wait, output: output? })
    }
}

/// The configuration of `wait`.
#[derive(Clone, Debug)]
pub struct WaitConfig {
    /// The lock to observe.
    pub target: Target,
    /// The condition to wait for.
    pub what: WaitFor,
    /// The workload that the leader must belong to.
    pub workload: Option<Workload>,
    /// The way to reach the API server.
    pub cluster: Cluster,
    /// The maximum time to wait.
    pub timeout: Duration,
    /// The output format.
    pub output: Output,
}

impl FromArgs<WaitArgs> for WaitConfig {
    fn read(args: &WaitArgs, errors: &mut ConfigErrors) -> Option<Self> {
        let TargetParts { target, cluster, .. } = Target::read(&args.target, errors);
        let conditions = [("leader", WaitFor::Leader), ("quorum", WaitFor::Quorum)];
        let what = errors.check("--for", value::choice(&args.what, &conditions));
        let timeout = errors.duration("--timeout", Some(&args.timeout));
        let workload = args.workload.as_deref().and_then(|text| errors.check("--workload", kubernetes::workload(text)));
        if workload.is_some() {
            kubernetes::warn_about(&cluster, errors);
        }
        if workload.is_some() && what == Some(WaitFor::Quorum) {
            errors.add("--workload", ValueError::Conflicts("--for quorum"));
        }
        let output = output(&args.output, errors);
        Some(Self { target: target?, what: what?, workload, cluster, timeout: timeout?, output: output? })
    }
}

/// The configuration of `label-leader`.
#[derive(Clone, Debug)]
pub struct LabelLeaderConfig {
    /// The labels of the release's pods.
    pub selector: Selector,
    /// The maximum time to wait until exactly one pod is Ready.
    pub timeout: Duration,
    /// The way to reach the API server.
    pub cluster: Cluster,
    /// The output format.
    pub output: Output,
}

impl FromArgs<LabelLeaderArgs> for LabelLeaderConfig {
    fn read(args: &LabelLeaderArgs, errors: &mut ConfigErrors) -> Option<Self> {
        let output = output(&args.output, errors);
        let selector = errors.check("--selector", kubernetes::selector(&args.selector));
        let timeout = errors.duration("--timeout", Some(&args.timeout));
        let cluster = kubernetes::cluster(&args.api, false, errors);
        kubernetes::warn_about(&cluster, errors);
        Some(Self { selector: selector?, timeout: timeout?, cluster, output: output? })
    }
}

/// The configuration of `resign`.
#[derive(Clone, Debug)]
pub struct ResignConfig {
    /// The control address of the local replica.
    pub control: ControlAddress,
    /// The time for which the replica does not campaign. With `None`, it only lets the others go first.
    pub cooldown: Option<Duration>,
    /// The preferred successor.
    pub to: Option<Identity>,
    /// The maximum time to wait for the successor, or `None` for the default behaviour.
    pub timeout: Option<Duration>,
    /// The output format.
    pub output: Output,
}

impl FromArgs<ResignArgs> for ResignConfig {
    fn read(args: &ResignArgs, errors: &mut ConfigErrors) -> Option<Self> {
        let output = output(&args.output, errors);
        let control = required_control(&args.endpoints, errors);
        let cooldown = errors.duration_up_to("--for", args.cooldown.as_deref(), MAX_COOLDOWN);
        let identity = |text| value::plain(text).and_then(|text| Ok(Identity::parse(text)?));
        let to = args.to.as_deref().and_then(|to| errors.check("--to", identity(to)));
        // A wrapper releases the lock only after its child has exited, so the child cannot wait for the successor.
        let timeout =
            errors.duration("--timeout", args.timeout.as_deref()).or(args.is_wrapped.then_some(Duration::ZERO));
        Some(Self { control: control?, cooldown, to, timeout, output: output? })
    }
}

/// The configuration of `drain`.
#[derive(Clone, Debug)]
pub struct DrainConfig {
    /// The control address of the local replica.
    pub control: ControlAddress,
    /// True to resume campaigning.
    pub undo: bool,
    /// True to step down too, and to wait for the handover.
    pub handover: bool,
    /// The output format.
    pub output: Output,
}

impl FromArgs<DrainArgs> for DrainConfig {
    fn read(args: &DrainArgs, errors: &mut ConfigErrors) -> Option<Self> {
        let output = output(&args.output, errors);
        let control = required_control(&args.endpoints, errors);
        control.zip(output).map(|(control, output)| Self { control, undo: args.undo, handover: args.handover, output })
    }
}

/// The configuration of `fence`.
#[derive(Clone, Debug)]
pub struct FenceConfig {
    /// The SQL to print.
    pub sql: &'static str,
}

impl FromArgs<FenceArgs> for FenceConfig {
    fn read(args: &FenceArgs, errors: &mut ConfigErrors) -> Option<Self> {
        let fences = [
            ("postgresql", include_str!("../../../deploy/fencing/postgresql.sql")),
            ("mariadb", include_str!("../../../deploy/fencing/mariadb.sql")),
        ];
        let checks = [
            ("postgresql", include_str!("../../../deploy/fencing/postgresql-check.sql")),
            ("mariadb", include_str!("../../../deploy/fencing/mariadb-check.sql")),
        ];
        let sql = value::choice(&args.database, if args.check { &checks } else { &fences });
        errors.check("DATABASE", sql).map(|sql| Self { sql })
    }
}

/// The configuration of `install`.
#[derive(Clone, Debug)]
pub struct InstallConfig {
    /// The target directory.
    pub directory: PathBuf,
    /// The output format.
    pub output: Output,
}

impl FromArgs<InstallArgs> for InstallConfig {
    fn read(args: &InstallArgs, errors: &mut ConfigErrors) -> Option<Self> {
        let output = output(&args.output, errors);
        output.map(|output| Self { directory: args.directory.clone(), output })
    }
}

/// The configuration of `completions`.
#[derive(Clone, Debug)]
pub struct CompletionsConfig {
    /// The shell, or `None` for the man page.
    pub shell: Option<Shell>,
}

impl FromArgs<CompletionsArgs> for CompletionsConfig {
    fn read(args: &CompletionsArgs, errors: &mut ConfigErrors) -> Option<Self> {
        let shells =
            [("bash", Some(Shell::Bash)), ("zsh", Some(Shell::Zsh)), ("fish", Some(Shell::Fish)), ("man", None)];
        errors.check("SHELL", value::choice(&args.shell, &shells)).map(|shell| Self { shell })
    }
}

/// The configuration of `demo`.
#[derive(Clone, Debug)]
pub struct DemoConfig {
    /// The Redis nodes. If the list is empty, the demo starts its own.
    pub nodes: Vec<NodeSettings>,
    /// The timing of the demo's election.
    pub timing: Timing,
    /// The environment of the demo's replicas, with the same nodes.
    pub environment: Environment,
    /// True to print without colours and cursor movement.
    pub plain: bool,
    /// The output format.
    pub output: Output,
}

impl FromArgs<DemoArgs> for DemoConfig {
    fn read(args: &DemoArgs, errors: &mut ConfigErrors) -> Option<Self> {
        let output = output(&args.output, errors);
        let nodes = NodeList::read(&args.redis, false, errors);
        let environment = nodes.pass_on(&args.redis, args.replica_environment.clone());
        let environment =
            if errors.has_none_of(&["--redis-file"]) { errors.check("--redis-file", environment) } else { None };

        let ttl = errors.duration("--ttl", Some(&args.ttl));
        let timing = ttl.and_then(|ttl| errors.check_timing(Timing::new(&TimingConfig::with_ttl(ttl))));

        Some(Self {
            nodes: nodes.settings(),
            timing: timing?,
            environment: environment?,
            plain: args.plain,
            output: output?,
        })
    }
}

fn output(args: &OutputArgs, errors: &mut ConfigErrors) -> Option<Output> {
    errors.check("--output", value::choice(&args.output, &[("text", Output::Text), ("json", Output::Json)]))
}
