//! The client for the Kubernetes API server, and the Lease backend (feature `lease`).
//!
//! [`Api`] uses `kube` for the in-cluster configuration, TLS, proxies and building requests ([`kube::core::Request`]).
//! It has its own kubeconfig loader and credentials, whose modules give the reasons. It avoids the typed `kube::Api`
//! for two reasons:
//!
//! - `kube::Api` cannot set a server-side timeout on a write, so a late request could overwrite a newer state.
//! - It reads responses and watch lines without a size limit.
//!
//! `kube`'s retries are off, because they could resend a stale write, so [`Api`] honours `Retry-After` itself.

mod access;
mod authenticator;
pub mod client;
mod cluster;
mod credential;
mod error;
pub mod failure;
mod kubeconfig;
pub mod lease;
pub mod notation;
pub mod permission;
mod plugin;
mod pool;
mod token;
pub mod watching;

pub use access::Origin;
pub use client::Api;
pub use cluster::{Choice, Cluster, ClusterSettings, FirstCredential};
pub use error::{ConnectError, KubeconfigError};
pub use failure::Failure;
pub use kubeconfig::messages_about_kubeconfig;
pub use lease::LeaseLock;
pub use plugin::{PluginError, has_plugins, kill_plugins};
