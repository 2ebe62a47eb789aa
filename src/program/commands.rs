//! One module for each subcommand, and the helpers that they share.
//!
//! [`run`] starts a replica and keeps running. The other subcommands return a [`CommandOutput`], which `main` prints
//! before it exits.

mod app_faults;
pub(crate) mod completions;
mod connect;
pub(crate) mod control;
pub(crate) mod demo;
pub(crate) mod die_with_parent;
pub(crate) mod doctor;
pub(crate) mod drain;
pub(crate) mod inject;
pub(crate) mod install;
pub(crate) mod label_leader;
mod layout;
pub(crate) mod observe;
mod output;
mod plugin;
pub(crate) mod query;
mod rbac;
pub(crate) mod release_lock;
pub(crate) mod replicas;
pub(crate) mod resign;
pub(crate) mod run;
pub(crate) mod status;
pub(crate) mod wait;

pub use output::{CommandOutput, Stream};
