//! Connections to the backend that stores the lock: Redis nodes (`redis`) or a compare-and-swap store (`cas`).
//!
//! `client` multiplexes all locks of a process over these connections. This layer only does IO; the decisions are made
//! in `redleader_core`.

pub(crate) mod cas;
pub(crate) mod client;
pub(crate) mod lock;
pub(crate) mod lock_client;
pub(crate) mod redis;
