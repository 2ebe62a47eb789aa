//! One module for each subcommand, and the helpers that they share.
//!
//! [`run`] starts a replica and keeps running. The other subcommands return a [`CommandOutput`], which `main` prints
//! before it exits.

mod app_faults;
pub mod completions;
mod connect;
pub mod control;
pub mod demo;
pub mod die_with_parent;
pub mod doctor;
pub mod drain;
pub mod inject;
pub mod install;
pub mod label_leader;
mod layout;
pub mod observe;
mod output;
mod plugin;
pub mod query;
mod rbac;
pub mod release_lock;
pub mod replicas;
pub mod resign;
pub mod run;
pub mod status;
pub mod wait;

pub use output::{CommandOutput, Stream};
