//! The command-line interface. No other module reads the arguments or the environment.
//!
//! clap takes every value as raw text, and [`crate::program::config`] parses it. clap would echo a value that it
//! rejects, and the value may be a URL with a password.
//!
//! The doc comments on commands and flags are the `--help` text, from which `UPDATE=1 cargo test --test docs` generates
//! the flag tables of the manual. A computed default goes at the end of the first paragraph as `(default: …)`.

mod bare_name;
mod command;
mod environment;
mod error;
mod flags;
mod help;
mod inject;
mod parse;
mod pod_settings;
mod suggestions;

pub use self::command::{Cli, Command};
pub(crate) use self::command::{
    CompletionsArgs, DIE_WITH_PARENT, DemoArgs, DieWithParentArgs, DoctorArgs, DrainArgs, FenceArgs, InstallArgs,
    LabelLeaderArgs, RELEASE_LOCK, ReleaseLockArgs, ReplicasArgs, ResignArgs, RunArgs, StatusArgs, WATCHDOG, WaitArgs,
    WatchdogArgs,
};
pub(crate) use self::environment::Environment;
pub(crate) use self::flags::{
    ApiArgs, AppArgs, EndpointArgs, IdentityArgs, KubernetesArgs, LogArgs, OWN_CONTROL_VARIABLE, OutputArgs, PodArgs,
    PriorityArgs, ProxyArgs, RedisArgs, TargetArgs, TimingArgs, WorkArgs,
};
pub(crate) use self::inject::InjectArgs;
pub use self::parse::parse;
#[cfg(test)]
pub(crate) use self::parse::parse_from;
pub(crate) use self::parse::same_command;
pub(crate) use self::pod_settings::{with_variable_names, wrapper_args};
pub(crate) use self::suggestions::unknown_settings;
