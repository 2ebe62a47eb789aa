//! Waits for the next leadership, and implements run-once jobs (`--wait-at-most` and `--keep-for`), which are started
//! on many hosts and must run on only one.

use std::io;
use std::ops::ControlFlow;
use std::time::Duration;

use tracing::{error, info, warn};

use super::Wrapper;
use crate::clock::{self, Moment, millis};
use crate::program::output::exit::ExitCode;
use crate::program::supervisor::policy::Once;
use redleader_core::backend_kind::BackendKind;
use redleader_core::leadership::{NoLeader, State};
use redleader_core::reply::Token;

/// The minimum wait for a quorum, in quarantines. With the default timing, this is shorter than cron's one-minute
/// interval.
const MIN_QUARANTINES: u32 = 5;
/// The same for a single Redis node, whose quarantine is longer.
const MIN_SINGLE_NODE_QUARANTINES: u32 = 4;

/// The maximum difference between the expiry times that two lock checks compute from an unchanged CAS record. An extend
/// moves the expiry by at least a second.
const EXPIRY_JITTER: Duration = Duration::from_millis(500);

impl Wrapper {
    /// Waits for the next leadership and returns its token. Breaks with an exit code if the election has ended, or if
    /// the wait for another holder or for a quorum has timed out.
    pub(super) async fn next_leadership(&mut self) -> io::Result<ControlFlow<u8, Token>> {
        let mut held_since = None;
        let mut unavailable_since = None;
        let mut first_until = None;
        let mut may_have_left_key = self.watch.leadership().last_step_down.is_some();

        loop {
            if self.is_election_over {
                return Ok(ControlFlow::Break(ExitCode::Success.code()));
            }
            let (leadership, now) = self.watch.snapshot();
            if let Some(token) = leadership.work {
                return Ok(ControlFlow::Continue(token));
            }

            let Some(limit) = self.plan.work.once.wait_at_most else {
                self.idle(None).await?;
                continue;
            };

            let mut gives_up_at = None;
            if let Some(holder) = leadership.holder(now) {
                unavailable_since = None;
                // A key that this process failed to release expires within a quarantine. The key of a live process with
                // the same identity does not.
                let may_be_own = may_have_left_key && holder.owner.identity() == Some(self.plan.identity.as_str());
                let limit = if may_be_own { limit.max(leadership.quarantine) } else { limit };
                let at = *held_since.get_or_insert(now) + limit;

                // A Lease outlives its holder, and every new process would mistake it for a live one. Only an extend
                // proves that the holder is alive.
                let has_extended = holder.until > *first_until.get_or_insert(holder.until) + EXPIRY_JITTER;
                let is_alive = has_extended || leadership.backend() == BackendKind::Redis;
                if at <= now && is_alive {
                    let reason = "another replica has the lock, and --wait-at-most is over";
                    info!(holder = holder.owner.identity(), reason, "program not run");
                    return Ok(ControlFlow::Break(self.plan.work.once.if_held));
                }
                gives_up_at = is_alive.then_some(at);
            } else if let NoLeader::NoQuorum(reason) = leadership.no_leader(now) {
                if leadership.phase != State::Starting && leadership.reachable() < leadership.quorum {
                    held_since = None;
                    may_have_left_key = true;
                }

                // The job's interval is longer than --keep-for, so waiting that long does not pile up processes.
                let limit = limit.max(self.plan.work.once.keep_for.unwrap_or_default());
                let is_single_node = leadership.backend().is_single_redis_node(leadership.nodes.len());
                let quarantines = if is_single_node { MIN_SINGLE_NODE_QUARANTINES } else { MIN_QUARANTINES };
                let at = *unavailable_since.get_or_insert(now) + limit.max(leadership.quarantine * quarantines);
                if at <= now {
                    error!(reason, "program not run: no quorum");
                    return Ok(ControlFlow::Break(ExitCode::LeadershipLost.code()));
                }
                gives_up_at = Some(at);
            } else {
                unavailable_since = None;
            }

            self.idle(gives_up_at).await?;
        }
    }

    /// Keeps the lock for `--keep-for` after CMD has exited, so that a replica that starts late does not run the job
    /// again.
    pub(super) async fn keep_lock(&mut self, token: Token, began: Moment, code: u8) -> io::Result<()> {
        let Once { keep_for, keeps_after_failure, .. } = self.plan.work.once;
        let is_kept = code == ExitCode::Success.code() || keeps_after_failure;
        if !is_kept {
            return Ok(());
        }

        let left = keep_for.map_or(Duration::ZERO, |time| (began + time).since(clock::now()));
        if left.is_zero() {
            return Ok(());
        }
        info!(token, code, left_ms = millis(left), "keeping the lock");
        self.pause(token, left).await?;
        if !self.is_leading(token) {
            let reason = "it was released or lost before --keep-for was over: a replica that starts now runs CMD again";
            warn!(token, reason, "lock not kept");
        }
        Ok(())
    }
}
