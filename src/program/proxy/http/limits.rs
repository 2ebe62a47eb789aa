//! The limits of a message's head.

use std::time::Duration;

/// The timeout for a request head, from its first byte.
pub(super) const HEAD_LIMIT: Duration = Duration::from_secs(30);

/// hyper's default limit of headers, which is also that of Apache, Envoy and Python.
const HEADERS: usize = 100;

/// The limits for the heads that one connection receives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct HeadLimits {
    pub(super) bytes: usize,
    pub(super) headers: usize,
}

impl HeadLimits {
    /// The limits for a client.
    pub(super) const REQUEST: Self = Self { bytes: 64 * 1024, headers: HEADERS };
    /// The limits for the app.
    pub(super) const RESPONSE: Self = Self { bytes: 256 * 1024, headers: HEADERS };

    /// Returns the limit of headers unless it is the default. Any limit that is set makes hyper allocate for each head.
    pub(super) fn custom_headers(self) -> Option<usize> {
        (self.headers != HEADERS).then_some(self.headers)
    }

    /// Returns the limits for another replica, which passes on whatever it has accepted. It adds headers of its own,
    /// and may add a space and a carriage return to each line.
    pub(super) const fn between_replicas(self) -> Self {
        Self { bytes: self.bytes + 4 * 1024, headers: self.headers + 8 }
    }
}
