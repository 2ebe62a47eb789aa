//! `--exit-on-failure`: hands over after a failure of CMD, so that the process can exit and the kubelet can start a
//! fresh container.

use std::io;
use std::time::Duration;

use tracing::{info, warn};

use super::{FOREVER, Handover, Role, Wrapper};
use crate::clock::{self, millis};
use crate::program::output::exit::ExitCode;
use crate::program::supervisor::policy::OnExit;
use redleader_core::event::StepDown;
use redleader_core::reply::Token;
use redleader_core::request::Request;

/// The exit code after a failure that has none of its own.
const FAILED: u8 = 1;
/// The time from the stop signal to SIGKILL for processes that outlive CMD. Under the kubelet they would get none,
/// because a container ends with its main process.
const LEFTOVER_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval between lock checks for the successor. A draining replica would otherwise take half a TTL to see it.
const CHECK_EVERY: Duration = Duration::from_millis(100);

impl Wrapper {
    /// Returns the time that processes get to exit after a child has left them behind.
    pub(super) fn leftover_timeout(&self, role: Role) -> Duration {
        let stop_timeout = self.plan.work.stop_timeout_after_failure(self.plan.stop_plan.stop_timeout());
        let ends_container = role == Role::Main && self.plan.work.on_exit == OnExit::HandOver;
        if ends_container { stop_timeout.min(LEFTOVER_TIMEOUT) } else { stop_timeout }
    }

    /// Drains this replica and steps down. `code` is that of a CMD that has exited by itself.
    pub(super) async fn begin_handover(&self, token: Token, code: Option<u8>) -> Handover {
        let code = code.filter(|code| *code != ExitCode::Success.code()).unwrap_or(FAILED);
        warn!(token, code, reason = "--exit-on-failure", "the app has failed: handing over and exiting");
        self.request(Request::Drain).await;
        // Unlike the drain, this cooldown cannot be undone, and nothing would start CMD in another leadership.
        self.request(Request::Resign { reason: StepDown::ChildExited, cooldown: FOREVER }).await;
        Handover { code, drained_at: clock::now() }
    }

    /// Waits for a successor, and until the Service sends no more connections here. Returns the exit code.
    pub(super) async fn finish_handover(&mut self, Handover { code, drained_at }: Handover) -> io::Result<u8> {
        // A Service that selects the leader's label changes only when the successor has moved that label.
        let routing_changed_at = if self.await_successor().await? { clock::now() } else { drained_at };
        // Until then, this pod was that Service's only endpoint. Without the label, the drain has made it unready.
        self.health.pod().leave_services();
        let until = routing_changed_at + self.plan.routing_delay;
        while clock::now() < until && !self.is_election_over {
            self.idle(Some(until)).await?;
        }
        Ok(code)
    }

    /// Returns true once another replica leads, or false if none does within a TTL.
    async fn await_successor(&mut self) -> io::Result<bool> {
        let gives_up_at = clock::now() + self.plan.ttl;
        let mut check_at = clock::now();

        while !self.is_election_over {
            let (leadership, now) = self.watch.snapshot();
            // Until the release reaches the nodes, a lock check may still find this replica's own key.
            if leadership.holder(now).is_some_and(|it| it.owner.identity() != Some(self.plan.identity.as_str())) {
                return Ok(true);
            }
            if gives_up_at <= now {
                info!(waited_ms = millis(self.plan.ttl), "exiting without a successor");
                break;
            }

            if check_at <= now {
                self.request(Request::Check).await;
                check_at = now + CHECK_EVERY;
            }
            self.idle(Some(check_at.min(gives_up_at))).await?;
        }
        Ok(false)
    }
}
