//! The cryptography of every TLS connection.

use tokio_rustls::rustls::crypto::{CryptoProvider, ring};

/// Returns the provider of rustls that is backed by `ring`.
#[allow(
    deprecated,
    reason = "rustls prefers aws-lc-rs for its post-quantum key exchange, but that enlarges the build and the binary"
)]
#[must_use]
pub fn provider() -> CryptoProvider {
    ring::default_provider()
}
