//! A cgroup for one child. The kernel kills all processes in a cgroup at once, regardless of their user or session, and
//! even if /proc hides them. Unlike a PID namespace, a cgroup changes neither PIDs nor mounts.

use std::fmt::Display;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};
use serde::{Deserialize, Serialize};

use crate::util::random;

/// The mount points of cgroup v2, in unified and in hybrid mode.
const MOUNTS: [&str; 2] = ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"];

/// The limits from which language runtimes derive their heap size and thread count.
const LIMITS: [&str; 3] = ["memory.max", "memory.high", "cpu.max"];

/// A cgroup v2, identified by its directory.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Cgroup(pub(crate) PathBuf);

impl Cgroup {
    /// Returns the mount point of the hierarchy, and the cgroup of this process.
    fn current() -> Option<(&'static Path, Self)> {
        let path = path_of("self")?;
        let pid = std::process::id().to_string();
        let mut candidates = MOUNTS.iter().map(Path::new).map(|mount| (mount, Self(mount.join(&path))));
        candidates.find(|(_, group)| group.read("cgroup.procs").lines().any(|member| member == pid))
    }

    /// Returns the cgroup path of this process's systemd unit, or of the process itself outside a unit. With
    /// `Delegate=yes`, systemd runs `ExecStopPost` in the subgroup `.control`, and the main process in
    /// `DelegateSubgroup` if that is set.
    pub(crate) fn unit_path() -> Option<PathBuf> {
        let mut path = path_of("self")?;
        let is_in_service = path.parent().and_then(Path::extension).is_some_and(|kind| kind == "service");
        // A subgroup whose name has an extension is a separate unit of a user's service manager.
        if path.ends_with(".control") || is_in_service && path.extension().is_none() {
            path.pop();
        }
        Some(path)
    }

    /// Returns true if this is the only process in or below [`Cgroup::unit_path`].
    pub(crate) fn is_alone() -> bool {
        let (Some((mount, own)), Some(unit)) = (Self::current(), Self::unit_path()) else { return false };
        Self(mount.join(unit)).has_only_this_process(&own)
    }

    fn has_only_this_process(&self, own: &Self) -> bool {
        if !own.0.starts_with(&self.0) {
            return self.read("cgroup.events").contains("populated 0");
        }
        let members = fs::read_to_string(self.0.join("cgroup.procs"));
        members.is_ok_and(|members| members.lines().count() == usize::from(self.0 == own.0))
            && self.below().is_ok_and(|below| below.iter().all(|group| group.has_only_this_process(own)))
    }

    /// Returns the cgroup of this process, if the process may create child cgroups that support `cgroup.kill` (Linux
    /// 5.14).
    pub(super) fn own() -> Option<Self> {
        let (_, own) = Self::current()?;
        // Moving a process requires write access to `cgroup.procs` in the common ancestor of both cgroups.
        access(own.0.join("cgroup.procs"), Access::WRITE_OK).ok()?;
        let probe = own.new_child();
        fs::create_dir(&probe.0).ok()?;
        let is_usable = probe.0.join("cgroup.kill").exists() && probe.read("cgroup.type").trim() == "domain";
        probe.remove();
        is_usable.then_some(own)
    }

    /// Returns true if this cgroup has a memory or CPU limit. The limit also applies in a child cgroup, but a process
    /// there cannot read it.
    pub(super) fn has_limits(&self) -> bool {
        LIMITS.iter().any(|file| self.read(file).starts_with(|first: char| first.is_ascii_digit()))
    }

    /// Returns a new name for a child cgroup. [`Cgroup::enter`] creates it.
    pub(super) fn new_child(&self) -> Self {
        Self(self.0.join(format!("rl-{}-{:08x}", std::process::id(), random::below(1 << 32))))
    }

    /// Creates the cgroup and moves this process into it.
    pub(crate) fn enter(&self) -> io::Result<()> {
        fs::create_dir(&self.0)?;
        fs::write(self.0.join("cgroup.procs"), "0")
    }

    /// Kills every process in this cgroup and its descendants.
    pub(super) fn kill(&self) {
        // The cgroup may be gone. Callers do not rely on the result: they wait until no process is left.
        let _ = fs::write(self.0.join("cgroup.kill"), "1");
    }

    /// Removes this cgroup and its descendants, except those that still contain a process.
    pub(super) fn remove(&self) {
        self.below().iter().flatten().for_each(Self::remove);
        let _ = fs::remove_dir(&self.0);
    }

    fn below(&self) -> io::Result<Vec<Self>> {
        let entries = fs::read_dir(&self.0)?.flatten().map(|entry| entry.path());
        Ok(entries.filter(|path| path.is_dir()).map(Self).collect())
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.0.join(file)).unwrap_or_default()
    }
}

/// Returns the cgroup path of `/proc/PROCESS`, relative to the root of this cgroup namespace.
pub(super) fn path_of(process: impl Display) -> Option<PathBuf> {
    let groups = fs::read_to_string(format!("/proc/{process}/cgroup")).ok()?;
    groups.lines().find_map(|line| line.strip_prefix("0::/")).map(PathBuf::from)
}
