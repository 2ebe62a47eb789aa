//! One module for each subcommand, and the helpers that they share.
//!
//! [`run`] starts a replica and keeps running. The other subcommands return a [`CommandOutput`], which `main` prints
//! before it exits.

pub mod run;
pub mod status;
pub mod replicas;
pub mod wait;
pub mod label_leader;
pub mod doctor;
pub mod control;
pub mod resign;
pub mod drain;
pub mod release_lock;
pub mod demo;
pub mod inject;
pub mod install;
pub mod completions;
pub mod die_with_parent;
pub mod query;
pub mod observe;
mod app_faults;
mod connect;
mod layout;
mod rbac;
mod output;
mod plugin;

pub use output::{CommandOutput, Stream};
