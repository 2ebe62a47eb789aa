//! Process supervision: runs the user's command (CMD) and its hooks only while this replica is the leader. A *child* is
//! one run of CMD or of a hook, and the *work* is all of them together.
//!
//! A child must not outlive the leadership that it was started for, even if the wrapper (`redleader run -- CMD`) hangs,
//! is stopped or gets SIGKILL. The wrapper therefore does not start the child itself. It starts a *reaper*, which
//! starts a *watchdog*, which starts the child. Reaper and watchdog are a hidden subcommand of this binary.
//!
//! ```text
//! wrapper                    redleader run -- CMD   sends each `Order` to the watchdog, and receives each `Report`
//! └─ reaper                  rl-reaper              cleans up after the watchdog and the wrapper
//!    └─ watchdog             redleader-watch        enforces the deadline with a CLOCK_BOOTTIME timer
//!       └─ child             CMD or a hook          leads its own process group
//!          └─ descendants
//! ```
//!
//! * The watchdog receives every new deadline. If none arrives in time, or the wrapper is gone, it kills the child's
//!   process group and every descendant. It exits when no process is left.
//! * Wrapper, reaper and watchdog are subreapers, so no descendant escapes by a double fork, whichever of them dies.
//! * The parent-death signal kills the child when the watchdog dies ([`crate::program::commands::die_with_parent`]).
//! * Where the system allows it, the child runs in its own cgroup, which the kernel kills as a whole ([`Containment`]).
//! * If wrapper and watchdog die together, the reaper kills the remaining processes.
//! * If the wrapper has died, the reaper releases its lock once no process is left.
//! * If the wrapper's thread is blocked, the election lets the lock expire ([`step_down_if_stalled`]).
//! * [`StopPlan`] schedules the stop signal and SIGKILL so that every process is dead before the deadline.
//!
//! One risk remains: if wrapper, watchdog and child are all stopped at once and continued later, the child may act
//! before the watchdog's timer fires. Only the fencing token protects against that.

mod cascade;
mod cgroup;
mod channel;
mod child;
mod containment;
mod descendants;
mod executable;
mod forward;
mod inherited;
pub(crate) mod instance_lock;
mod message;
mod orphans;
mod panic;
mod policy;
mod reaper;
mod stall;
mod state;
mod stop_plan;
mod stop_signals;
mod suspension;
mod terminal;
pub(crate) mod watchdog;
mod wrapper;

pub(crate) use cgroup::Cgroup;
pub(crate) use child::kill_group_at_once;
pub(crate) use containment::Containment;
pub(crate) use executable::{CommandError, Programs};
pub(crate) use inherited::{Inherited, unblock_signals};
pub(crate) use panic::{end_on_panic, restart_on_panic};
pub(crate) use policy::{OnExit, OnLost, Once, StopTarget, Work};
pub(crate) use stall::step_down_if_stalled;
pub(crate) use state::WorkState;
pub(crate) use stop_plan::StopPlan;
pub(crate) use stop_signals::StopSignals;
pub(crate) use suspension::{Suspension, is_job};
pub(crate) use wrapper::{Plan, Wrapper};
