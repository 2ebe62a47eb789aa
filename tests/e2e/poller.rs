//! Continuously polls a replica's endpoint at its pod IP, and records every response.

use std::time::Duration;

use serde_json::Value;

use crate::caller::get_within;
use crate::pod::{SLOW_TIMEOUT, endpoints, name};
use test_support::Repeated;
use test_support::wait::boot_ms;

/// Interval between requests to one pod.
const INTERVAL: Duration = Duration::from_millis(20);

/// The result of one request.
#[derive(Clone, Copy, Debug)]
pub struct Reply {
    /// Time of the request, in milliseconds of the boot clock.
    pub sent: u64,
    /// Time of the response.
    pub received: u64,
    /// The HTTP status, or 0 if there was no response.
    pub status: u16,
}

/// A background client for one path of one pod.
pub struct Poller {
    pod: String,
    replies: Repeated<Vec<Reply>>,
}

impl Poller {
    /// Starts polling.
    pub fn start(pod: &Value, path: &'static str) -> Self {
        let address = endpoints(pod);
        let replies = Repeated::start(INTERVAL, move |replies: &mut Vec<Reply>| {
            let sent = boot_ms();
            let status = get_within(&address, SLOW_TIMEOUT, path).map_or(0, |(status, _)| status);
            replies.push(Reply { sent, received: boot_ms(), status });
        });
        Self { pod: name(pod), replies }
    }

    /// Stops polling, and returns the pod's name and responses.
    pub fn finish(self) -> (String, Vec<Reply>) {
        (self.pod, self.replies.finish())
    }
}
