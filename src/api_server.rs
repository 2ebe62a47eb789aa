//! The client for the Kubernetes API server, and the Lease backend (feature `lease`).
//!
//! [`Api`] uses `kube` for the configuration, the cluster CA, proxy support and building requests
//! ([`kube::core::Request`]). It avoids the typed `kube::Api` for four reasons:
//!
//! - `kube::Api` cannot set a server-side timeout, so a late request could overwrite a newer state.
//! - It drops the `Retry-After` header.
//! - It reads responses and watch lines without a size limit.
//! - It ends each watch after 290 seconds, whereas ours last ten minutes.

pub mod client;
mod cluster;
pub mod failure;
pub mod lease;
pub mod notation;
pub mod permission;
mod token;
pub mod watching;

pub use client::Api;
pub use cluster::{Cluster, ConnectError};
pub use failure::Failure;
pub use lease::LeaseLock;
