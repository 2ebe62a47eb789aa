//! The conditions under which a process treats the holder as dead: the table in SPECIFICATION.md, row by row.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use rustix::process::Signal;

use super::sidecar::wait_past_crash_loop_window;
use super::{recovery_outcomes, start_standby, unique_lock};
use crate::wrapper::environments::ControlGroup;
use test_support::witness::{after_setup, children, exists, program_after_setup, signal};
use test_support::{
    LONG, Port, Process, ReplicaOptions, Servers, TempDir, assert_safe, binary, eventually, mutant_binary, run,
    wait_until, with_timers,
};

/// A lock whose key outlasts the test, so that only lock recovery can move it.
struct Lock {
    nodes: Servers,
    name: String,
    port: Arc<Port>,
}

impl Lock {
    fn new(name: &str) -> Self {
        Self { nodes: Servers::start(1), name: unique_lock(name), port: Port::claim().into() }
    }

    /// Returns the options of replica `a`, started by the shell command `launcher`.
    fn replica(&self, launcher: &str) -> ReplicaOptions {
        // A Unix socket is reachable from every network namespace.
        let options = ReplicaOptions::new(&self.name, "a", &[self.nodes[0].unix_url()]).args(["--ttl", "3s"]);
        after_setup(options.args(["--node-timeout", "500ms"]), &format!("{launcher} \"$PROGRAM\" \"$@\""))
    }

    /// Returns the same replica as a sidecar that always serves the same app.
    fn sidecar(&self, launcher: &str) -> ReplicaOptions {
        self.replica(launcher).port(&self.port)
    }

    /// Waits until the replica leads, and then kills it and all its descendants.
    fn elect_and_kill(&self, options: ReplicaOptions) {
        let leader = options.start();
        leader.wait_elected(1, LONG);
        leader.wait_for_extend(LONG);
        leader.stop();
        let below = descendants(leader.pid());
        below.iter().for_each(|pid| signal(*pid, Signal::STOP));
        below.iter().for_each(|pid| signal(*pid, Signal::KILL));
        leader.kill9();
        wait_until("all descendants have exited", LONG, || !below.iter().any(|pid| exists(*pid)));
        self.keep_key();
    }

    fn keep_key(&self) {
        self.nodes[0].cli(&["HSET", &format!("{{{}}}:redleader", self.name), "ttl", "0"]);
        self.nodes[0].cli(&["PEXPIRE", &self.name, "600000"]);
    }
}

fn descendants(pid: u32) -> Vec<u32> {
    children(pid).into_iter().flat_map(|(child, _)| [vec![child], descendants(child)].concat()).collect()
}

/// Returns true if the replica treats the holder as its own dead predecessor. The replica then exits, which frees the
/// instance lock.
fn treats_as_dead(options: ReplicaOptions) -> bool {
    !recovery_outcomes(&start_standby(options)).is_empty()
}

fn with_boot_id(file: &Path) -> String {
    let mount = format!("mount --bind {} /proc/sys/kernel/random/boot_id", file.display());
    format!("exec unshare --mount sh -c '{mount} && exec \"$@\"' sh")
}

const SAME_HOST: &str = "exec";
/// Without a port, two processes that run at the same time can have one host fingerprint.
const LISTEN_OFF: &str = r#"for arg; do shift; [ "$last" = --listen ] && arg=off; set -- "$@" "$arg"; last=$arg; done"#;
const OTHER_NETWORK: &str = "exec unshare --net sh -c 'ip link set lo up && exec \"$@\"' sh";
const AS_PID_1: &str = "exec unshare --pid --fork --mount-proc --kill-child";

/// All processes also see the same files, as with a shared volume or a VM image.
#[test]
#[ignore = "needs root"]
fn no_other_pod_container_or_host_recovers_a_sidecars_lock_as_root() {
    let (lock, files) = (Lock::new("elsewhere"), TempDir::new());
    let in_pod = |launcher: &str| lock.sidecar(launcher).env("POD_UID", "1");
    lock.elect_and_kill(in_pod(SAME_HOST));
    assert_safe!(!treats_as_dead(in_pod(OTHER_NETWORK)), "another pod or container");
    assert_safe!(!treats_as_dead(in_pod(&with_boot_id(&files.write("other", "another boot\n")))), "another host");
    assert_safe!(!treats_as_dead(lock.sidecar(SAME_HOST).env("POD_UID", "2")), "another pod in the host's network");
    let wrapper = lock.replica(AS_PID_1).env("POD_UID", "1").child(["sleep", "600"]);
    assert_safe!(!treats_as_dead(wrapper), "a wrapper, which would release the lock");
    // The wrapper in the PID namespace dies after its launcher, and holds the instance lock until then.
    wait_until("the same pod recovers the lock", LONG, || treats_as_dead(in_pod(SAME_HOST)));
}

#[test]
#[ignore = "needs root"]
fn hosts_with_a_hidden_boot_id_do_not_count_as_one_as_root() {
    let (lock, files) = (Lock::new("hidden"), TempDir::new());
    let hidden = with_boot_id(&files.write("empty", ""));
    lock.elect_and_kill(lock.sidecar(&hidden));
    assert_safe!(!treats_as_dead(lock.sidecar(&hidden)));
}

#[test]
#[ignore = "needs root"]
fn a_wrapper_recovers_a_lock_only_if_alone_in_the_same_cgroup_as_root() {
    let (lock, groups) = (Lock::new("groups"), ["own", "other"].map(ControlGroup::new));
    let [own, other] = groups.each_ref().map(|group| format!("echo $$ >{}/cgroup.procs", group.path().display()));
    let wrapper = |launcher: &str| lock.replica(launcher).child(["sleep", "600"]);
    lock.elect_and_kill(wrapper(&format!("{own}; exec")));
    assert_safe!(!treats_as_dead(wrapper(&format!("{other}; exec"))), "another unit");
    assert_safe!(!treats_as_dead(wrapper(&format!("{other}; exec unshare --cgroup"))), "another container");
    assert_safe!(!treats_as_dead(wrapper(AS_PID_1)), "PID 1 of a container");
    assert_safe!(
        !treats_as_dead(lock.replica(&format!("{own}; exec"))),
        "a sidecar, whose app could work alongside the old work"
    );
    for sub_cgroup in ["", "/below"] {
        let group = format!("{}{sub_cgroup}", groups[0].path().display());
        let mut survivor = Command::new("sh");
        survivor.args(["-c", &format!("mkdir -p {group}; echo $$ >{group}/cgroup.procs; echo in; exec sleep 600")]);
        let survivor = Process::start("survivor", survivor);
        eventually("the process is in the cgroup", LONG, || survivor.stdout().pop());
        assert_safe!(!treats_as_dead(wrapper(&format!("{own}; exec"))), "a process runs in {group}");
    }
    assert!(treats_as_dead(wrapper(&format!("{own}; exec"))), "alone in the same cgroup");
}

#[test]
#[ignore = "needs redis"]
fn a_process_with_the_same_fingerprint_recovers_nothing_while_the_leader_lives() {
    let lock = Lock::new("namesake");
    let duplicate = || lock.replica(&format!("{LISTEN_OFF}; exec"));
    let leader = duplicate().start();
    leader.wait_elected(1, LONG);
    assert_safe!(!treats_as_dead(duplicate()));
    leader.stop();
    lock.keep_key();
    assert_safe!(!treats_as_dead(duplicate()), "the leader is only stopped");
    leader.kill9();
    assert!(treats_as_dead(duplicate()));
}

#[test]
#[ignore = "needs redis"]
fn a_sidecar_does_not_recover_the_lock_of_one_that_serves_another_port() {
    let lock = Lock::new("other-port");
    lock.elect_and_kill(lock.sidecar(SAME_HOST));
    assert_safe!(!treats_as_dead(lock.replica(SAME_HOST)), "a sidecar took the lock while another one's app may work");
    assert!(treats_as_dead(lock.sidecar(SAME_HOST)));
}

#[test]
#[ignore = "needs redis"]
fn a_sidecar_does_not_recover_the_lock_of_one_with_another_file_or_control_socket() {
    let (lock, here, elsewhere) = (Lock::new("other-file"), TempDir::new(), TempDir::new());
    let sidecar = |directory: &TempDir, file| {
        let launcher = format!("cd {}; {LISTEN_OFF}; exec", directory.path().display());
        lock.replica(&launcher).args(["--leadership-file", file])
    };
    let leader = sidecar(&here, "leader.json").start();
    leader.wait_elected(1, LONG);
    leader.kill9();
    lock.keep_key();
    let control = format!("unix:{}", here.join("control").display());
    for (difference, other) in [
        ("file name", sidecar(&here, "other.json")),
        ("directory", sidecar(&elsewhere, "leader.json")),
        ("control socket", sidecar(&here, "leader.json").args(["--control", &control])),
    ] {
        assert_safe!(!treats_as_dead(other), "a sidecar with another {difference} took the lock");
    }
    assert!(treats_as_dead(sidecar(&here, "leader.json")));
}

#[test]
#[ignore = "needs redis"]
fn a_taken_instance_lock_is_a_warning() {
    let lock = Lock::new("taken");
    let first = lock.replica(SAME_HOST).start();
    first.wait_elected(1, LONG);
    let warnings = start_standby(lock.replica(SAME_HOST)).logged("instance lock is taken");
    let [warning] = warnings.as_slice() else { panic!("expected one warning: {warnings:?}") };
    assert!(warning.text("level") == "WARN" && warning.text("reason").contains("--identity"), "{warning:?}");
    assert!(first.logged("instance lock is taken").is_empty());
}

/// The cgroups are those that systemd uses with `Delegate=yes`, without and with `DelegateSubgroup=main`.
#[test]
#[ignore = "needs root"]
fn release_lock_in_the_control_subgroup_checks_the_whole_unit_as_root() {
    for subgroup in ["", "/main"] {
        let (lock, unit) = (Lock::new("delegate"), ControlGroup::new("delegate.service"));
        let enter = |subgroup: &str| {
            let group = format!("{}{subgroup}", unit.path().display());
            format!("mkdir -p {group}; echo $$ >{group}/cgroup.procs")
        };
        let release_lock = || {
            let mut command = Command::new("sh");
            command.args(["-c", &format!("{}; exec \"$@\"", enter("/.control")), "sh"]).arg(binary());
            command.args(["release-lock", "--lock", &lock.name, "--identity", "a", "--ttl", "3s"]);
            command.args(["--node-timeout", "500ms", "--redis", &lock.nodes[0].unix_url()]);
            run("release-lock", command, LONG).code
        };
        let is_held = || lock.nodes.values(&lock.name) != [None];
        lock.elect_and_kill(lock.replica(&format!("{}; exec", enter(subgroup))).child(["sleep", "600"]));
        for sub_cgroup in [subgroup, "/worker", "/.control"] {
            let mut survivor = Command::new("sh");
            survivor.args(["-c", &format!("{}; echo in; exec sleep 600", enter(sub_cgroup))]);
            let survivor = Process::start("survivor", survivor);
            eventually("the process is in the cgroup", LONG, || survivor.stdout().pop());
            let code = release_lock();
            assert_safe!(is_held(), "the lock was released while a process runs in {sub_cgroup:?}");
            assert_eq!(code, 64, "a process runs in {sub_cgroup:?}");
        }
        assert_eq!((release_lock(), is_held()), (0, false), "the wrapper ran in {subgroup:?}");
    }
}

#[test]
#[ignore = "needs root"]
fn a_descendant_that_leaves_the_cgroup_is_reported_as_root() {
    const WARNING: &str = "a process has left the cgroup";
    let (lock, [unit, session]) = (Lock::new("escape"), ["unit", "session"].map(ControlGroup::new));
    let enter = |group: &ControlGroup| format!("echo $$ >{}/cgroup.procs", group.path().display());
    let script = format!("sleep 600 & sh -c '{}; echo $$; exec sleep 600' & wait", enter(&session));
    let wrapper = lock.replica(&format!("{}; exec", enter(&unit))).child(["sh", "-c", &script]).start();
    let escaped = eventually("the worker has moved", LONG, || wrapper.process().stdout().pop());
    assert_eq!(wrapper.wait_for_message(WARNING, 1, LONG).number("pid"), escaped.text.parse().ok());
    wrapper.term();
    assert_eq!(wrapper.wait_exit(LONG), 0);
}

/// The mutant imitates a clone of a running VM, which has the same host fingerprint and its own instance lock.
#[test]
#[ignore = "needs mutants"]
fn a_vm_clone_recovers_the_lock_and_the_original_steps_down_at_its_next_extend() {
    with_timers(|timers| {
        let nodes = Servers::start(3);
        let options = timers.replica(&unique_lock("copy"), "a", &nodes.urls());
        let options = program_after_setup(options, LISTEN_OFF, &mutant_binary("FingerprintWithoutInstanceLock"));
        let original = options.clone().start();
        let token = wait_past_crash_loop_window(&original, timers);
        let copy = options.start();
        let elected = copy.wait_elected(1, LONG);
        assert_safe!(elected.number("token").unwrap() > token);
        let ended = original.wait_for_message("stepped down", 1, LONG).at();
        timers.assert_within("the step-down", ended.saturating_sub(elected.at()), timers.renew + timers.node_timeout);
    });
}
