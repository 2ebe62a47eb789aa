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
pub(crate) mod client;
mod cluster;
mod credential;
mod error;
pub(crate) mod failure;
mod kubeconfig;
pub(crate) mod lease;
pub(crate) mod notation;
pub(crate) mod permission;
mod plugin;
mod pool;
mod token;
pub(crate) mod watching;

pub(crate) use access::Origin;
pub(crate) use client::Api;
pub(crate) use cluster::{Choice, Cluster, ClusterSettings, FirstCredential};
pub(crate) use error::{ConnectError, KubeconfigError};
pub use kubeconfig::messages_about_kubeconfig;
pub(crate) use lease::LeaseLock;
pub use plugin::{has_plugins, kill_plugins};
