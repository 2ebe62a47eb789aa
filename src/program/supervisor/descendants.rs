//! Finds the descendants of this process in /proc, signals them and reaps them. Wrapper, watchdog and reaper all use
//! this module.

use std::fs;
use std::io;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, WaitOptions, WaitStatus, getpgid, getpgrp, getpid, getsid, kill_process,
    kill_process_group, test_kill_process, wait, waitid,
};

use super::cgroup::{self, Cgroup};
use crate::clock::Moment;

/// The interval for repeating SIGKILL until all processes are gone. Repeating also catches newly forked processes.
const KILL_EVERY: Duration = Duration::from_millis(5);
/// The interval after [`USUALLY_DEAD_AFTER`], for a process that hangs in the kernel or cannot be signalled.
const KILL_LATER_EVERY: Duration = Duration::from_millis(200);
const USUALLY_DEAD_AFTER: Duration = Duration::from_secs(1);

/// A process entry from /proc.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Process {
    pid: Pid,
    parent: i32,
    group: i32,
    is_zombie: bool,
}

/// Returns all descendants of this process. A process that is forked while /proc is read may be missing.
fn of_self() -> Vec<Process> {
    // Prefer the kernel's lists of children, and fall back to scanning all processes.
    listed_descendants(getpid()).unwrap_or_else(|| descendants_of(getpid().as_raw_nonzero().get(), &table()))
}

/// Returns true if [`of_self`] can permanently miss a child: /proc hides processes, and the kernel has no lists of
/// children.
pub(super) fn may_be_hidden() -> bool {
    read_entry(Pid::INIT).is_none() && listed_children(getpid()).is_none()
}

/// Returns the PIDs of all descendants.
pub(super) fn pids() -> Vec<Pid> {
    of_self().iter().map(|entry| entry.pid).collect()
}

/// Returns the PIDs of all descendants, formatted for the log.
pub(super) fn ids() -> String {
    pids().iter().map(|pid| pid.as_raw_nonzero().to_string()).collect::<Vec<_>>().join(",")
}

/// Returns the direct children of a process.
pub(super) fn children_of(parent: Pid) -> Vec<Pid> {
    let number = parent.as_raw_nonzero().get();
    let scan = || table().iter().filter(|entry| entry.parent == number).map(|entry| entry.pid).collect();
    listed_children(parent).unwrap_or_else(scan)
}

/// Finds a descendant that has left the cgroup of this process's unit, and would survive a kill of that cgroup.
pub(super) fn outside_cgroup() -> Option<i32> {
    let unit = Cgroup::unit_path()?;
    // The kernel kills all processes in a container when its PID 1 exits.
    if getpid().is_init() {
        return None;
    }

    let mut pids = of_self().into_iter().filter(|entry| !entry.is_zombie).map(|entry| entry.pid.as_raw_nonzero().get());
    pids.find(|pid| cgroup::path_of(pid).is_some_and(|path| !path.starts_with(&unit) || path.starts_with("..")))
}

/// Returns true if this process lacks permission to signal some descendant.
pub(super) fn is_any_unkillable() -> bool {
    of_self().iter().any(|entry| test_kill_process(entry.pid) == Err(Errno::PERM))
}

/// Returns the children of this process that have exited and are not reaped yet.
pub(super) fn own_zombies() -> Vec<Pid> {
    let own = getpid().as_raw_nonzero().get();
    table().iter().filter(|entry| entry.is_zombie && entry.parent == own).map(|entry| entry.pid).collect()
}

/// Returns true if this process group is not orphaned, so that a shell or another process in the session can continue
/// it after a stop. The kernel makes the same check before a terminal stops a process group.
pub(super) fn has_job_control() -> bool {
    let group = getpgrp();
    let session = getsid(None);
    let own = group.as_raw_nonzero().get();
    let parents =
        table().into_iter().filter(|entry| entry.group == own).filter_map(|entry| Pid::from_raw(entry.parent));
    let controls = |parent| getsid(Some(parent)) == session && getpgid(Some(parent)) != Ok(group);
    parents.into_iter().any(controls)
}

/// Sends `signal` to the process group and to every descendant outside it. `is_unreaped` means that the group leader is
/// a child that has not been reaped, so its PID cannot have been reused.
pub(super) fn signal_all(group: Option<Pid>, is_unreaped: bool, signal: Signal) {
    // Signal the group before reading /proc. The kernel signals a group atomically, so no forked process escapes.
    let number = group.map(|group| group.as_raw_nonzero().get());
    if is_unreaped {
        signal_group(group, signal);
    }
    let all = of_self();
    if !is_unreaped && all.iter().any(|entry| Some(entry.group) == number) {
        signal_group(group, signal);
    }
    // Include zombies: /proc shows a process as a zombie once its main thread has exited, even if other threads still
    // run.
    for entry in all.iter().filter(|entry| Some(entry.group) != number) {
        // Use the PID instead of a pidfd, because older seccomp profiles kill a process that uses pidfds.
        let _ = kill_process(entry.pid, signal);
    }
}

/// Sends SIGKILL with [`signal_all`], then kills the cgroup. The cgroup comes last because killing it may block on a
/// kernel lock.
pub(super) fn kill_all(cgroup: Option<&Cgroup>, group: Option<Pid>, is_unreaped: bool) {
    signal_all(group, is_unreaped, Signal::KILL);
    if let Some(cgroup) = cgroup {
        cgroup.kill();
    }
}

/// Kills and reaps every descendant, and discards the exit codes. Once none is left, removes the cgroup and returns
/// true. The result comes from `waitid`, so a denied signal or a hidden process cannot falsify it.
pub(super) fn sweep(cgroup: Option<&Cgroup>) -> bool {
    while reap().is_some() {}
    if has_children() {
        kill_all(cgroup, None, false);
        return false;
    }
    if let Some(cgroup) = cgroup {
        cgroup.remove();
    }
    true
}

/// Returns the time of the next SIGKILL, given that the first was sent at `since`.
pub(super) fn next_kill(since: Moment, now: Moment) -> Moment {
    now + if now < since + USUALLY_DEAD_AFTER { KILL_EVERY } else { KILL_LATER_EVERY }
}

fn signal_group(group: Option<Pid>, signal: Signal) {
    if let Some(group) = group {
        // An error means that the group is gone, or now belongs to another user, which the wrapper reports separately.
        let _ = kill_process_group(group, signal);
    }
}

/// Returns the next child, own or adopted, that has exited or was suspended. An exited child is reaped.
pub(super) fn reap() -> Option<(Pid, WaitStatus)> {
    loop {
        match wait(WaitOptions::NOHANG | WaitOptions::UNTRACED) {
            Ok(reaped) => return reaped,
            Err(Errno::INTR) => {}
            Err(_) => return None,
        }
    }
}

/// Reaps the given child if it has exited.
pub(super) fn reap_one(pid: Pid) {
    let _ = waitid(WaitId::Pid(pid), WaitIdOptions::EXITED | WaitIdOptions::NOHANG);
}

/// Returns true if this process has a child, including a zombie.
pub(super) fn has_children() -> bool {
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    !matches!(waitid(WaitId::All, options), Err(Errno::CHILD))
}

/// Returns all descendants of `root` from /proc/PID/task/TID/children, which is fast even on a host with many
/// processes. Returns `None` if the kernel does not provide these files.
fn listed_descendants(root: Pid) -> Option<Vec<Process>> {
    let mut found: Vec<Process> = Vec::new();
    let mut parents = listed_children(root)?;
    while let Some(pid) = parents.pop() {
        if found.iter().any(|entry| entry.pid == pid) {
            continue;
        }
        // If the process has exited, a subreaper has adopted its children, and the next scan finds them.
        parents.extend(listed_children(pid).unwrap_or_default());
        found.extend(read_entry(pid).or_else(|| hidden_entry(pid)));
    }
    Some(found)
}

/// Builds the entry of a process that /proc hides (`hidepid`). Its children are found after it dies and they are
/// adopted.
fn hidden_entry(pid: Pid) -> Option<Process> {
    let group = getpgid(Some(pid)).ok()?.as_raw_nonzero().get();
    Some(Process { pid, parent: 0, group, is_zombie: false })
}

/// Returns the direct children of `pid`. The kernel lists each child under the thread that started it.
fn listed_children(pid: Pid) -> Option<Vec<Pid>> {
    let mut children = Vec::new();
    for thread in fs::read_dir(format!("/proc/{}/task", pid.as_raw_nonzero())).ok()? {
        let Ok(thread) = thread else { continue };
        match fs::read_to_string(thread.path().join("children")) {
            Ok(text) => children.extend(text.split_whitespace().filter_map(|pid| Pid::from_raw(pid.parse().ok()?))),
            // The thread still exists, so the kernel does not provide these files.
            Err(err) if err.kind() == io::ErrorKind::NotFound && thread.path().exists() => return None,
            Err(_) => {}
        }
    }
    Some(children)
}

fn table() -> Vec<Process> {
    let Ok(processes) = fs::read_dir("/proc") else { return Vec::new() };
    let pids = processes.filter_map(|process| process.ok()?.file_name().to_str()?.parse().ok());
    pids.filter_map(Pid::from_raw).filter_map(read_entry).collect()
}

fn read_entry(pid: Pid) -> Option<Process> {
    // A process name need not be valid UTF-8.
    let bytes = fs::read(format!("/proc/{}/stat", pid.as_raw_nonzero())).ok()?;
    parse(pid, &String::from_utf8_lossy(&bytes))
}

/// Parses `PID (NAME) STATE PARENT GROUP …`. NAME may contain any character, including parentheses and spaces.
fn parse(pid: Pid, text: &str) -> Option<Process> {
    let (_, rest) = text.rsplit_once(") ")?;
    let mut words = rest.split(' ');
    let state = words.next()?;
    let parent = words.next()?.parse().ok()?;
    let group = words.next()?.parse().ok()?;
    Some(Process { pid, parent, group, is_zombie: matches!(state, "Z" | "X") })
}

fn descendants_of(root: i32, table: &[Process]) -> Vec<Process> {
    let mut found: Vec<Process> = Vec::new();
    let mut parents = vec![root];
    while let Some(parent) = parents.pop() {
        // Skip known PIDs: a PID that was reused while the table was read must not cause an endless loop.
        let children = table.iter().filter(|entry| entry.parent == parent);
        let new: Vec<Process> =
            children.filter(|child| found.iter().all(|entry| entry.pid != child.pid)).copied().collect();
        parents.extend(new.iter().map(|entry| entry.pid.as_raw_nonzero().get()));
        found.extend(new);
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(pid: i32, parent: i32) -> Process {
        Process { pid: Pid::from_raw(pid).unwrap(), parent, group: pid, is_zombie: false }
    }

    #[test]
    fn a_process_name_may_contain_any_character() {
        let pid = Pid::from_raw(7).unwrap();
        let parsed = parse(pid, "7 (a) S 1 (b) Z 3 5 5 0").unwrap();
        assert_eq!(parsed, Process { pid, parent: 3, group: 5, is_zombie: true });
        assert_eq!(parse(pid, "7 (a"), None);
        assert_eq!(parse(pid, ""), None);
    }

    #[test]
    fn the_proc_scan_and_the_child_lists_find_the_same_descendants() {
        use std::os::unix::process::CommandExt as _;
        let mut command = std::process::Command::new("sh");
        let mut child = command.args(["-c", "sleep 60 & wait"]).process_group(0).spawn().unwrap();
        let pid = Pid::from_raw(i32::try_from(child.id()).unwrap()).unwrap();
        let own = getpid().as_raw_nonzero().get();
        let has_grandchild = |all: Vec<Process>| all.iter().any(|entry| entry.parent == pid.as_raw_nonzero().get());
        let has_child = |all: &[Process]| all.iter().any(|entry| entry.pid == pid && entry.parent == own);
        // The shell needs a moment to start its own child.
        while !has_grandchild(descendants_of(own, &table())) {}
        assert!(has_child(&descendants_of(own, &table())));
        if let Some(listed) = listed_descendants(getpid()) {
            assert!(has_child(&listed) && has_grandchild(listed));
        }
        signal_group(Some(pid), Signal::KILL);
        assert!(!child.wait().unwrap().success());
    }

    #[test]
    fn descendants_are_found_at_any_depth_and_a_loop_ends() {
        let table = [entry(2, 1), entry(3, 2), entry(4, 3), entry(5, 9), entry(9, 5), entry(1, 4)];
        let found = |root| {
            descendants_of(root, &table).iter().map(|entry| entry.pid.as_raw_nonzero().get()).collect::<Vec<_>>()
        };
        assert_eq!(found(2), [3, 4, 1, 2]);
        assert_eq!(found(9), [5, 9]);
        assert_eq!(found(7), [0; 0]);
    }
}
