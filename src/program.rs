//! The modules of the `redleader` binary. They use the library, and the library never uses them.

pub mod app_health;
mod auto_handover;
pub mod cli;
pub mod commands;
pub mod config;
pub mod http;
pub mod inject;
pub mod kubernetes;
pub mod leadership_file;
pub mod output;
pub mod proxy;
#[cfg(test)]
mod simulation;
pub mod supervisor;
