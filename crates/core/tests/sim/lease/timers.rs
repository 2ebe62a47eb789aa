//! The documented timers of a Lease, in microseconds. They are computed here, so that no bound depends on the core that
//! it checks.

use std::time::Duration;

use redleader_core::timing::TimingConfig;

use super::{MILLISECOND, SECOND};

#[derive(Clone, Copy, Debug)]
pub struct Timers {
    pub ttl: u64,
    /// The longest round trip to a healthy API server.
    pub round_trip: u64,
}

impl Timers {
    /// Returns the settings of a replica with this TTL and the default timers.
    pub const fn config(self) -> TimingConfig {
        TimingConfig::with_ttl(Duration::from_micros(self.ttl)).for_lease()
    }

    pub const fn extend_interval(self) -> u64 {
        self.ttl / 5
    }

    pub const fn node_timeout(self) -> u64 {
        self.ttl / 5
    }

    pub const fn grace(self) -> u64 {
        self.ttl / 8
    }

    /// Returns margin × TTL.
    pub const fn margin(self) -> u64 {
        self.ttl / 10
    }

    /// Returns the quarantine in the whole seconds that a Lease can store.
    pub const fn quarantine(self) -> u64 {
        (self.ttl + self.margin()).next_multiple_of(SECOND)
    }

    /// Returns the longest sleep of a standby.
    pub const fn check_interval(self) -> u64 {
        self.ttl * 6 / 10
    }

    /// Returns the time for a lock check and an acquire, with their jitter, and for the two calls that may precede
    /// them: a read, and the write that frees the lock or starts its quarantine.
    pub const fn acquisition(self) -> u64 {
        4 * self.round_trip + 2 * MILLISECOND
    }

    /// Returns the longest outage that a leader always survives. The round trips are one for an extend whose reply is
    /// lost, and twice a read and a write, because the leader halves the time that is left.
    pub const fn outage_tolerance(self) -> u64 {
        self.ttl * 7 / 10 - self.grace() - 100 * MILLISECOND - 5 * self.round_trip
    }
}
