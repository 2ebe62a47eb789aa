//! The configurations of all commands but `run`.

use std::path::PathBuf;
use std::time::Duration;

use axum::http::Uri;

use crate::nodes::node::NodeSettings;
use crate::nodes::url::NodeUrl;
use crate::program::cli::{
    CompletionsArgs, DemoArgs, DoctorArgs, DrainArgs, Environment, InstallArgs, LabelLeaderArgs, ResignArgs,
    StatusArgs, WaitArgs,
};
use crate::program::config::endpoints::{control, required_control};
use crate::program::config::error::ValueError;
use crate::program::config::fault::{Checked, ConfigError, Faults};
use crate::program::config::kubernetes;
use crate::program::config::nodes::{self, NodeList};
use crate::program::config::priority;
use crate::program::config::target::Target;
use crate::program::config::value::{self, Output, WaitFor};
use crate::program::http::ControlAddress;
use crate::program::http::control::MAX_STAND_BACK;
use crate::program::kubernetes::{Selector, Settings, Workload};
use redleader_core::name::Identity;
use redleader_core::timing::{Timing, TimingConfig};

/// The configuration of `status`.
#[derive(Clone, Debug)]
pub struct StatusConfig {
    /// The lock to observe.
    pub target: Target,
    /// The control address of the local replica; `None`: it is off or unknown.
    pub control: Option<ControlAddress>,
    /// The output format.
    pub output: Output,
    /// Whether to repeat until stopped.
    pub watch: bool,
}

impl StatusConfig {
    /// Parses and checks the arguments of `status`.
    ///
    /// # Errors
    /// Every fault that can be found without a node.
    pub fn from_args(args: &StatusArgs) -> Result<Checked<Self>, ConfigError> {
        let mut faults = Faults::default();
        let target = Target::read(&args.lock, &args.redis, &args.timing, &mut faults);
        let control = control(&args.endpoints, None, &mut faults);
        let output = faults.check("--output", value::output(&args.output.output));
        let watch = args.watch;
        let build = || Some(Self { target: target?, control, output: output?, watch });
        faults.finish(build())
    }
}

/// The configuration of `doctor`.
#[derive(Clone, Debug)]
pub struct DoctorConfig {
    /// The lock and the nodes to check.
    pub target: Target,
    /// The planned list of nodes.
    pub next: Option<Vec<NodeUrl>>,
    /// What to publish in Kubernetes; `None`: nothing.
    pub kubernetes: Option<Settings>,
    /// How long to measure clocks.
    pub measure: Duration,
    /// The output format.
    pub output: Output,
}

impl DoctorConfig {
    /// Parses and checks the arguments of `doctor`, including whether the timing is safe.
    ///
    /// # Errors
    /// Every fault that can be found without a node.
    pub fn from_args(args: &DoctorArgs) -> Result<Checked<Self>, ConfigError> {
        /// A drift that takes longer than an hour to show does not matter for a lock.
        const MAX_MEASURE: Duration = Duration::from_hours(1);
        let mut faults = Faults::default();
        let target = Target::read(&args.lock, &args.redis, &args.timing, &mut faults);
        let next = nodes::next(&args.next, &mut faults);
        let pod = kubernetes::pod(&args.pod, &mut faults);
        let kubernetes = kubernetes::settings(&args.kubernetes, &pod, &mut faults);
        // A zone that is not known is a warning, and the rest is for `run`.
        let _ = priority::rank(&args.priority, &mut faults);
        let measure = faults.duration("--for", Some(&args.measure));
        if measure.is_some_and(|measure| measure > MAX_MEASURE) {
            faults.add("--for", ValueError::TooLarge);
        }
        let output = faults.check("--output", value::output(&args.output.output));
        let build = || Some(Self { target: target?, next, kubernetes, measure: measure?, output: output? });
        faults.finish(build())
    }
}

/// The configuration of `wait`.
#[derive(Clone, Debug)]
pub struct WaitConfig {
    /// The lock to observe.
    pub target: Target,
    /// What to wait for.
    pub what: WaitFor,
    /// The workload that the leader has to belong to.
    pub workload: Option<Workload>,
    /// The HTTP proxy in front of the Kubernetes API.
    pub proxy: Option<Uri>,
    /// How long to wait at most.
    pub timeout: Duration,
    /// The output format.
    pub output: Output,
}

impl WaitConfig {
    /// Parses and checks the arguments of `wait`.
    ///
    /// # Errors
    /// Every fault that can be found without a node.
    pub fn from_args(args: &WaitArgs) -> Result<Checked<Self>, ConfigError> {
        let mut faults = Faults::default();
        let target = Target::read(&args.lock, &args.redis, &args.timing, &mut faults);
        let what = faults.check("--for", value::wait_for(&args.what));
        let timeout = faults.duration("--timeout", Some(&args.timeout));
        let workload = args.workload.as_deref().and_then(|text| faults.check("--workload", kubernetes::workload(text)));
        if workload.is_some() && what == Some(WaitFor::Quorum) {
            faults.add("--workload", ValueError::Conflicts("--for quorum"));
        }
        let proxy = kubernetes::proxy(&args.api, &mut faults);
        let output = faults.check("--output", value::output(&args.output.output));
        let build = || Some(Self { target: target?, what: what?, workload, proxy, timeout: timeout?, output: output? });
        faults.finish(build())
    }
}

/// The configuration of `label-leader`.
#[derive(Clone, Debug)]
pub struct LabelLeaderConfig {
    /// The labels of the release's pods.
    pub selector: Selector,
    /// How long to wait until exactly one pod is Ready.
    pub timeout: Duration,
    /// The HTTP proxy in front of the Kubernetes API.
    pub proxy: Option<Uri>,
    /// The output format.
    pub output: Output,
}

impl LabelLeaderConfig {
    /// Parses and checks the arguments of `label-leader`.
    ///
    /// # Errors
    /// Every fault.
    pub fn from_args(args: &LabelLeaderArgs) -> Result<Checked<Self>, ConfigError> {
        let mut faults = Faults::default();
        let output = faults.check("--output", value::output(&args.output.output));
        let selector = faults.check("--selector", kubernetes::selector(&args.selector));
        let timeout = faults.duration("--timeout", Some(&args.timeout));
        let proxy = kubernetes::proxy(&args.api, &mut faults);
        let build = || Some(Self { selector: selector?, timeout: timeout?, proxy, output: output? });
        faults.finish(build())
    }
}

/// The configuration of `resign`.
#[derive(Clone, Debug)]
pub struct ResignConfig {
    /// The control address of the local replica.
    pub control: ControlAddress,
    /// How long the replica does not campaign; `None`: it only lets the others go first.
    pub stand_back: Option<Duration>,
    /// Who should lead next.
    pub to: Option<Identity>,
    /// How long to wait for the successor, if the user says so.
    pub timeout: Option<Duration>,
    /// The output format.
    pub output: Output,
}

impl ResignConfig {
    /// Parses and checks the arguments of `resign`.
    ///
    /// # Errors
    /// Every fault.
    pub fn from_args(args: &ResignArgs) -> Result<Checked<Self>, ConfigError> {
        let mut faults = Faults::default();
        let output = faults.check("--output", value::output(&args.output.output));
        let control = required_control(&args.endpoints, &mut faults);
        let stand_back = faults.duration("--for", args.stand_back.as_deref());
        if stand_back.is_some_and(|stand_back| stand_back > MAX_STAND_BACK) {
            faults.add("--for", ValueError::TooLarge);
        }
        let to = match args.to.as_deref() {
            Some(to) => faults.check("--to", value::plain(to).and_then(|to| Ok(Identity::parse(to)?))).map(Some),
            None => Some(None),
        };
        // A wrapper releases the lock only when its program has ended, so that program cannot wait for the successor.
        let timeout =
            faults.duration("--timeout", args.timeout.as_deref()).or(args.is_wrapped.then_some(Duration::ZERO));
        let build = || Some(Self { control: control?, stand_back, to: to?, timeout, output: output? });
        faults.finish(build())
    }
}

/// The configuration of `drain`.
#[derive(Clone, Debug)]
pub struct DrainConfig {
    /// The control address of the local replica.
    pub control: ControlAddress,
    /// Whether to take a drain back.
    pub undo: bool,
    /// The output format.
    pub output: Output,
}

impl DrainConfig {
    /// Parses and checks the arguments of `drain`.
    ///
    /// # Errors
    /// Every fault.
    pub fn from_args(args: &DrainArgs) -> Result<Checked<Self>, ConfigError> {
        let mut faults = Faults::default();
        let output = faults.check("--output", value::output(&args.output.output));
        let control = required_control(&args.endpoints, &mut faults);
        faults.finish(control.zip(output).map(|(control, output)| Self { control, undo: args.undo, output }))
    }
}

/// The configuration of `install`.
#[derive(Clone, Debug)]
pub struct InstallConfig {
    /// The directory for the copy.
    pub directory: PathBuf,
    /// The output format.
    pub output: Output,
}

impl InstallConfig {
    /// Checks the arguments of `install`.
    ///
    /// # Errors
    /// If the directory is empty.
    pub fn from_args(args: &InstallArgs) -> Result<Checked<Self>, ConfigError> {
        let mut faults = Faults::default();
        let output = faults.check("--output", value::output(&args.output.output));
        if args.directory.as_os_str().is_empty() {
            faults.add("DIR", ValueError::Empty);
        }
        faults.finish(output.map(|output| Self { directory: args.directory.clone(), output }))
    }
}

/// The configuration of `completions`.
#[derive(Clone, Debug)]
pub struct CompletionsConfig {
    /// What to print.
    pub what: Completion,
}

/// What `completions` prints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Completion {
    /// The script for bash.
    Bash,
    /// The script for zsh.
    Zsh,
    /// The script for fish.
    Fish,
    /// The manual page.
    Man,
}

impl CompletionsConfig {
    /// Checks the arguments of `completions`.
    ///
    /// # Errors
    /// If the shell is not supported.
    pub fn from_args(args: &CompletionsArgs) -> Result<Checked<Self>, ConfigError> {
        let mut faults = Faults::default();
        let shells = [
            ("bash", Completion::Bash),
            ("zsh", Completion::Zsh),
            ("fish", Completion::Fish),
            ("man", Completion::Man),
        ];
        let what = faults.check("SHELL", value::choice(&args.shell, &shells));
        faults.finish(what.map(|what| Self { what }))
    }
}

/// The configuration of `demo`.
#[derive(Clone, Debug)]
pub struct DemoConfig {
    /// The nodes; none: the demo starts its own.
    pub nodes: Vec<NodeSettings>,
    /// The durations and limits of the demo's election.
    pub timing: Timing,
    /// The environment of the demo's replicas, with the same nodes.
    pub environment: Environment,
    /// Whether to print without colours and cursor movement.
    pub plain: bool,
    /// The output format.
    pub output: Output,
}

impl DemoConfig {
    /// Parses and checks the arguments of `demo`.
    ///
    /// # Errors
    /// Every fault that can be found without a node.
    pub fn from_args(args: &DemoArgs) -> Result<Checked<Self>, ConfigError> {
        let mut faults = Faults::default();
        let output = faults.check("--output", value::output(&args.output.output));
        let nodes = NodeList::read(&args.redis, false, &mut faults);
        nodes::require_regular_file(&args.redis, &mut faults);
        let ttl = faults.duration("--ttl", Some(&args.ttl));
        let timing = ttl.and_then(|ttl| faults.check_timing(Timing::new(&TimingConfig::with_ttl(ttl))));
        let build = || {
            let timing = timing?;
            let mut environment = Environment::of_nodes(&args.redis);
            // The replicas cannot read a pipe again.
            if let Some(password) = nodes.password_value() {
                environment.keep_password(password);
            }
            Some(Self { nodes: nodes.into_settings(&timing), timing, environment, plain: args.plain, output: output? })
        };
        faults.finish(build())
    }
}
