//! Parses and validates the raw arguments from [`crate::program::cli`] into one configuration type per subcommand.
//!
//! All config errors are reported at once. Validation may read files, but never contacts a backend.

mod app;
mod checks;
mod commands;
mod endpoints;
mod error;
mod error_list;
mod inject;
mod kubernetes;
mod lease;
mod nodes;
mod priority;
mod proxy;
mod proxy_port;
mod run;
mod shutdown;
mod sidecar;
mod target;
#[cfg(test)]
mod tests;
mod value;
mod work;

pub use self::commands::{
    CompletionsConfig, DemoConfig, DoctorConfig, DrainConfig, FenceConfig, InstallConfig, LabelLeaderConfig,
    ReplicasConfig, ResignConfig, StatusConfig, WaitConfig,
};
pub(crate) use self::endpoints::default_control;
pub use self::error::ValueError;
pub use self::error_list::{Checked, ConfigError, ConfigErrorEntry, ConfigErrors, FromArgs};
pub use self::inject::{InjectConfig, WorkloadKind};
pub use self::kubernetes::Pod;
pub use self::run::{Config, ReleaseLockConfig};
pub(crate) use self::shutdown::ShutdownTimes;
pub use self::target::Target;
pub use self::value::{Listen, Output, WaitFor};
