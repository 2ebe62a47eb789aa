//! The offset between a node's clock and the local clock, as far as round trips can measure it.

use crate::moment::signed;
use crate::reply::{Answer, Reply};

/// The bounds of a node's TIME minus the local clock, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ClockOffset {
    earliest: i64,
    latest: i64,
}

impl ClockOffset {
    /// Measures the offset. The node has read its clock at some time between the request and the reply.
    pub(super) fn of(reply: &Reply, answer: &Answer) -> Self {
        let time = signed(answer.time_us);
        Self { earliest: time - signed(reply.received.as_micros()), latest: time - signed(reply.sent.as_micros()) }
    }

    /// Returns the best estimate of the offset.
    pub(crate) const fn middle(self) -> i64 {
        (self.earliest + self.latest) / 2
    }

    /// Returns the largest possible error of [`Self::middle`].
    pub(crate) const fn uncertainty(self) -> i64 {
        (self.latest - self.earliest) / 2
    }

    /// Returns the gap between two measurements, which is negative if they overlap.
    pub(super) fn gap_to(self, other: Self) -> i64 {
        (other.earliest - self.latest).max(self.earliest - other.latest)
    }

    /// Returns the bounds that agree with both measurements, if there are any.
    pub(super) fn intersection(self, other: Self) -> Option<Self> {
        let earliest = self.earliest.max(other.earliest);
        let latest = self.latest.min(other.latest);
        (earliest <= latest).then_some(Self { earliest, latest })
    }
}
