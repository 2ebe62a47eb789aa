//! Chooses how children are killed on this host, by cgroup or by signals, and detects processes that could survive.
//! This runs before the first campaign.

use std::fmt;
use std::os::unix::fs::MetadataExt as _;

use rustix::fs::Mode;
use rustix::process::{geteuid, getpid};
use rustix::thread::{CapabilitySet, capabilities, no_new_privs};

use super::cgroup::Cgroup;
use super::descendants;
use super::executable::Program;

/// The method for killing children.
#[derive(Clone, Debug)]
pub(crate) struct Containment {
    /// The cgroup under which each child gets its own, or `None` if only signals are used.
    parent: Option<Cgroup>,
    /// A known reason why a process could survive a stop, with the remedy.
    pub warning: Option<&'static str>,
}

impl Containment {
    /// Chooses the most reliable method that the system allows for CMD (`main`) and the hooks.
    #[must_use]
    pub(crate) fn find(main: Option<&Program>) -> Self {
        let has = |capability| capabilities(None).is_ok_and(|sets| sets.effective.contains(capability));
        let may_change_user = has(CapabilitySet::SETUID) || main.is_some_and(runs_as_other_user);
        let is_foreign = may_change_user && !has(CapabilitySet::KILL);
        // The kernel kills all processes in a container when its PID 1 exits.
        let is_pid_1 = getpid().is_init();
        let parent = Cgroup::own().filter(|own| is_foreign || !(is_pid_1 || own.has_limits()));
        let has_only_signals = parent.is_none() && !is_pid_1;
        let warning = if is_foreign && has_only_signals {
            Some("a process of another user cannot be killed: run redleader as that user, or add CAP_KILL")
        } else if is_foreign {
            Some("a process of another user gets no stop signal, only KILL: add CAP_KILL")
        } else if parent.is_none() && descendants::may_be_hidden() {
            Some("a process that /proc hides cannot be found on this kernel: drop hidepid or ProtectProc=")
        } else {
            None
        };
        Self { parent, warning }
    }

    /// Returns a new cgroup name for one child, if cgroups are used.
    pub(super) fn new_cgroup(&self) -> Option<Cgroup> {
        self.parent.as_ref().map(Cgroup::new_child)
    }
}

/// Returns true if the executable is setuid to another user, as `sudo` is.
fn runs_as_other_user(program: &Program) -> bool {
    let Ok(file) = program.path.metadata() else { return false };
    let is_setuid = Mode::from_raw_mode(file.mode()).contains(Mode::SUID);
    is_setuid && file.uid() != geteuid().as_raw() && no_new_privs() != Ok(true)
}

impl fmt::Display for Containment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.parent {
            Some(_) => "its cgroup",
            None if getpid().is_init() => "signals, and the end of this container",
            None => "signals to all descendants",
        })
    }
}
