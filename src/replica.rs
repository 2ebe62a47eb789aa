//! The descriptions that a replica gives of itself and of its app, and their formats between processes.

pub(crate) mod app_fault;
pub(crate) mod app_findings;
pub(crate) mod replica_info;
