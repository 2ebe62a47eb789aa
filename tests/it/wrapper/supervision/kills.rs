//! Work that a plain signal cannot reach never overlaps with the work of the next leader.

use std::process::Command;
use std::time::Duration;

use rustix::fs::{XattrFlags, setxattr};
use rustix::process::Signal;

use super::{SOON, options, standby};
use crate::wrapper::environments::ControlGroup;
use test_support::witness::{Background, Witness, children, exists, program_after_setup, signal, watchdog};
use test_support::{
    Mode, Proxy, ReplicaOptions, Rng, Servers, assert_safe, binary, figure, let_time_pass, mutant_binary, quoted,
    repository, run, scale, stays_true, wait_until,
};

/// Runs a command as an unprivileged user, who cannot create a cgroup.
const AS_NOBODY: &str = "setpriv --reuid 65534 --regid 65534 --clear-groups";
const WITHOUT_KILL: &str = "setpriv --bounding-set -kill";
const DAEMON: &str = "(setsid ./witness lines &); exec sleep 600";

/// Returns a launcher that runs its arguments with an extra mount in a private mount namespace.
fn with_mount(mount: &str) -> String {
    format!("unshare --mount sh -c 'mount {mount} && exec \"$@\"' sh")
}

/// A directory in which every user can run the wrapper and the witness.
struct Fixture {
    witness: Witness,
    nodes: Servers,
}

impl Fixture {
    /// Sets up the directory, and runs the shell commands `prepare` in it.
    fn new(prepare: &str) -> Self {
        let witness = Witness::new();
        let script = format!(
            "set -e; install \"$1\" redleader; install \"$2\" witness; install -m 666 /dev/null lines; {prepare}"
        );
        let mut command = Command::new("sh");
        command.args(["-c", &script, "sh"]).arg(binary()).arg(Witness::program()).current_dir(witness.path("."));
        let output = run("sh", command, SOON * 3);
        assert_eq!(output.code, 0, "{}", output.stderr);
        Self { witness, nodes: Servers::start(1) }
    }

    /// Returns the options of a replica that `launcher` starts, with a script as its child.
    fn replica(&self, who: &str, node: String, launcher: &str, script: &str) -> ReplicaOptions {
        let options = options("kills", who, &[node]).args(["--stop-timeout", "300ms"]).child(["sh", "-c", script]);
        let directory = self.witness.path(".");
        let setup = format!("cd {}; exec {launcher} setpriv --pdeathsig KILL \"$PROGRAM\" \"$@\"", directory.display());
        program_after_setup(options, &setup, &self.witness.path("redleader"))
    }

    /// Ends a leadership in each way, and then in random ways, and asserts that jobs never overlap.
    fn assert_no_overlap(&self, name: &str, launcher: &str, script: &str) {
        let (mut rng, rounds, mut token) = (Rng::seeded(name), scale().pick(ENDS.len(), 100), 0);
        for round in 0..rounds {
            let end = *ENDS.get(round).unwrap_or_else(|| rng.pick(&ENDS));
            let proxy = Proxy::start(&self.nodes[0].address());
            let leader = self.replica("a", proxy.url(), launcher, script).start();
            let old = self.witness.wait_written(token, SOON);
            let next = standby(self.replica("b", self.nodes[0].url(), launcher, script));
            let watchdog = watchdog(&leader);
            let_time_pass("a random moment", rng.duration(Duration::ZERO, Duration::from_millis(100)));
            match end {
                End::Term => leader.term(),
                End::NoQuorum => proxy.set(Mode::Blackhole),
                End::KillWrapper => signal(leader.pid(), Signal::KILL),
                End::KillWatchdog => signal(watchdog, Signal::KILL),
                End::KillBoth => {
                    // Stop the wrapper first, so that neither process can react to the other's death.
                    leader.stop();
                    signal(watchdog, Signal::KILL);
                    leader.kill9();
                }
            }
            self.witness.wait_written(old.token, SOON);
            assert_safe!(!exists(old.pid), "{name}, {end:?}: the old job lives alongside the new one");
            drop(leader);
            next.term();
            assert_eq!(next.wait_exit(SOON), 0, "{name}, {end:?}");
            token = self.witness.lines().last().unwrap().token;
        }
        self.witness.assert_exclusive();
        figure(name, &format!("{rounds} leaderships ended, no jobs overlapped"));
    }
}

impl Drop for Fixture {
    /// Kills the witnesses that a failed test has left behind.
    fn drop(&mut self) {
        for line in self.witness.lines() {
            let program = std::fs::read_link(format!("/proc/{}/exe", line.pid));
            if program.is_ok_and(|program| program == self.witness.path("witness")) {
                signal(line.pid, Signal::KILL);
            }
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum End {
    Term,
    NoQuorum,
    KillWrapper,
    KillWatchdog,
    KillBoth,
}

const ENDS: [End; 5] = [End::Term, End::NoQuorum, End::KillWrapper, End::KillWatchdog, End::KillBoth];

#[test]
#[ignore = "needs root"]
fn jobs_never_overlap_without_cap_kill_as_root() {
    Fixture::new("").assert_no_overlap("without CAP_KILL", WITHOUT_KILL, &format!("exec {AS_NOBODY} ./witness lines"));
}

#[test]
#[ignore = "needs root"]
fn jobs_never_overlap_with_hidden_processes_as_root() {
    let launcher = format!("{} {AS_NOBODY}", with_mount("-t proc -o hidepid=2 proc /proc"));
    // A process is hidden from a user who cannot read its executable.
    Fixture::new("chmod 711 witness").assert_no_overlap("hidden processes", &launcher, DAEMON);
}

#[test]
#[ignore = "needs root"]
fn jobs_never_overlap_with_file_capabilities_as_root() {
    let fixture = Fixture::new("");
    // Revision 2, effective, with CAP_NET_BIND_SERVICE permitted.
    let capabilities = [0x0200_0001_u32, 1 << 10, 0, 0, 0].map(u32::to_le_bytes).concat();
    setxattr(fixture.witness.path("witness"), "security.capability", &capabilities, XattrFlags::empty()).unwrap();
    fixture.assert_no_overlap("file capabilities", AS_NOBODY, "exec ./witness lines");
}

#[test]
#[ignore = "needs root"]
fn jobs_never_overlap_under_a_seccomp_filter_without_pidfd_as_root() {
    let source = repository().join("tests/it/wrapper/supervision/without_pidfd.c");
    let build = format!("gcc -std=gnu23 -o filter {}", quoted(source));
    Fixture::new(&build).assert_no_overlap("a filter without pidfd", &format!("./filter {AS_NOBODY}"), DAEMON);
}

#[test]
#[ignore = "needs redis"]
fn jobs_never_overlap_with_a_daemon_in_its_own_session() {
    Fixture::new("").assert_no_overlap("a daemon of its own session", "", DAEMON);
}

#[test]
#[ignore = "needs root"]
fn with_no_way_to_kill_it_warns_or_ends_its_container_as_root() {
    let fixture = Fixture::new("");
    let launcher = format!("{} {WITHOUT_KILL}", with_mount("-t tmpfs tmpfs /sys/fs/cgroup"));
    let script = format!("exec {AS_NOBODY} ./witness lines");
    let harmless = fixture.replica("a", fixture.nodes[0].url(), &launcher, "true").start();
    assert_eq!(harmless.wait_exit(SOON), 0);
    assert!(harmless.wait_for_message("work may resist a stop", 1, SOON).text("reason").ends_with("add CAP_KILL"));

    let launcher = format!("unshare --pid --fork --mount-proc --kill-child {launcher}");
    let container = fixture.replica("a", fixture.nodes[0].url(), &launcher, &script).start();
    container.wait_for_message("work may resist a stop", 1, SOON);
    fixture.witness.wait_written(0, SOON);
    signal(children(container.pid())[0].0, Signal::TERM);
    assert_eq!(container.wait_exit(SOON), 70);
    assert!(container.logged("work stopped").is_empty() && container.logged("stepped down").is_empty());
}

#[test]
#[ignore = "needs root"]
fn the_lock_is_kept_while_a_process_survives_kill_as_root() {
    // Like sudo, `switch` runs the job as another user, here an unprivileged one.
    let fixture = Fixture::new("install -o 65533 -m 4755 \"$(command -v setpriv)\" switch");
    let script = "exec ./switch --reuid 65533 ./witness lines";
    let leader = fixture.replica("a", fixture.nodes[0].url(), AS_NOBODY, script).start();
    let job = fixture.witness.wait_written(0, SOON).pid;
    let next = standby(options("kills", "b", &fixture.nodes.urls()));
    leader.term();
    // Wait for longer than both the TTL and the normal shutdown bound.
    stays_true("the lock is kept", Duration::from_secs(6), || {
        assert_safe!(next.logged("elected").is_empty() || !exists(job), "the standby leads while the old job runs");
        next.logged("elected").is_empty() && leader.is_running()
    });
    assert_eq!(leader.logged("work still runs: not releasing the lock").len(), 1);
    assert!(leader.logged("work stopped").is_empty());
    signal(job, Signal::KILL);
    assert_eq!(leader.wait_exit(SOON), 0);
    next.wait_elected(1, SOON);
}

#[test]
#[ignore = "needs root"]
fn the_lock_of_a_dead_wrapper_is_not_released_while_a_process_survives_kill_as_root() {
    for mutant in ["", "ReaperTrustsWatchdogExit"] {
        let install = format!("install {} redleader", mutant_binary("redleader").display());
        let fixture = Fixture::new(&format!("{install}; install -o 65533 -m 4755 \"$(command -v setpriv)\" switch"));
        let leader =
            fixture.replica("a", fixture.nodes[0].url(), AS_NOBODY, "exec ./switch --reuid 65533 ./witness lines");
        let leader = leader.env("MUTANT", mutant).start();
        fixture.witness.wait_written(0, SOON);
        let next = standby(options("kills", "b", &fixture.nodes.urls()));
        let watchdog = watchdog(&leader);
        leader.kill9();
        signal(watchdog, Signal::KILL);
        // The lock expires in any case.
        next.wait_elected(1, SOON);
        assert_eq!(leader.logged("lock of a dead process").is_empty(), mutant.is_empty());
    }
}

#[test]
#[ignore = "needs root"]
fn the_cgroup_changes_no_process_id_or_mount_and_is_removed_as_root() {
    let fixture = Fixture::new("");
    let leader = fixture.replica("a", fixture.nodes[0].url(), WITHOUT_KILL, "exec ./witness lines").start();
    let job = fixture.witness.wait_written(0, SOON).pid;
    assert_eq!(leader.wait_for_message("program started", 1, SOON).number("pid"), Some(job.into()));
    let mounts = |pid: u32| std::fs::read_link(format!("/proc/{pid}/ns/mnt")).unwrap();
    assert_eq!(mounts(job), mounts(std::process::id()));
    let groups = std::fs::read_to_string(format!("/proc/{job}/cgroup")).unwrap();
    let group = groups.lines().find_map(|line| line.strip_prefix("0::")).unwrap();
    let is_there = || ["", "/unified"].iter().any(|at| std::fs::exists(format!("/sys/fs/cgroup{at}{group}")).unwrap());
    assert!(is_there(), "{group}");
    leader.kill9();
    wait_until("the cgroup is removed", SOON, || !is_there());
}

/// Returns `pid` and its descendants, if their command line has `name` in it, as `pgrep -f` selects them.
fn matching(pid: u32, name: &str) -> Vec<u32> {
    let command_line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let own = String::from_utf8_lossy(&command_line).contains(name).then_some(pid);
    own.into_iter().chain(children(pid).into_iter().flat_map(|(child, _)| matching(child, name))).collect()
}

fn kill_by_name(launcher: &str) {
    let fixture = Fixture::new("");
    let script = "setsid ./witness lines & wait # nightly-report";
    let leader = fixture.replica("a", fixture.nodes[0].url(), launcher, script).start();
    let old = fixture.witness.wait_written(0, SOON);
    let _worker = Background(old.pid);
    let _next = standby(fixture.replica("b", fixture.nodes[0].url(), "", "exec ./witness lines"));
    let selected = matching(leader.pid(), "nightly-report");
    // All are stopped first, so that none can react to the death of another.
    for sent in [Signal::STOP, Signal::KILL] {
        selected.iter().rev().for_each(|pid| signal(*pid, sent));
    }
    fixture.witness.wait_written(old.token, SOON);
    assert_safe!(!exists(old.pid), "the old worker runs alongside the next leader");
    assert_eq!(selected.len(), 2, "only the wrapper and the child match");
}

#[test]
#[ignore = "needs redis"]
fn killing_a_job_by_name_leaves_no_worker() {
    kill_by_name("");
}

#[test]
#[ignore = "needs root"]
fn killing_a_job_by_the_name_of_its_unit_leaves_no_worker_as_root() {
    let unit = ControlGroup::new("nightly-report.service");
    kill_by_name(&format!("sh -c 'echo $$ >{}/cgroup.procs; exec \"$@\"' sh", unit.path().display()));
}
