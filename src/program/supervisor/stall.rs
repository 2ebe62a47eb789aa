//! Gives up the lock while the wrapper's thread is blocked.
//!
//! The election has a thread of its own, and would keep extending for a wrapper that can neither start nor stop work.
//! The watchdog stops that work in time, because it gets no new deadline.

use std::time::Duration;

use tokio::runtime::Handle;
use tokio::time::timeout;
use tracing::{error, info};

use crate::clock::millis;
use crate::driver::requests::Requests;
use crate::util::backoff::sleep;
use redleader_core::event::StepDown;
use redleader_core::request::Request;

/// The number of intervals in one TTL. They are counted instead of timed, so that a pause of the whole process is only
/// one of them.
const INTERVALS: u32 = 10;

/// Watches the thread of `wrapper` until the process exits. Must run on the election's thread.
pub(crate) async fn step_down_if_stalled(wrapper: Handle, requests: Requests, ttl: Duration) {
    let interval = ttl / INTERVALS;
    loop {
        sleep(interval).await;

        let mut silent_intervals: u32 = 1;
        // This task ends as soon as that thread runs.
        let mut answer = wrapper.spawn(async {});
        while timeout(interval, &mut answer).await.is_err() {
            silent_intervals = silent_intervals.saturating_add(1);
            if silent_intervals == INTERVALS {
                let reason = "it can neither start nor stop work, so this replica does not extend or campaign";
                error!(silent_ms = millis(ttl), reason, "the main thread is blocked");
            }

            // An involuntary step-down ends the extends, and does not release the lock before its deadline.
            let resign = Request::Resign { reason: StepDown::RenewTimeout, cooldown: interval * 3 };
            if silent_intervals >= INTERVALS && requests.send(resign).await.is_err() {
                // The election has ended.
                return;
            }
        }

        if silent_intervals >= INTERVALS {
            info!("the main thread runs again");
        }
    }
}
