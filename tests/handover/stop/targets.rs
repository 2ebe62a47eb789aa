//! The rules of each `--stop-target`, for a child of CMD.

use std::process::Command;

use test_support::{
    Port, Replica, ReplicaOptions, SOON, Servers, TempDir, boot_ms, eventually, figure, run, wait_until,
};

use super::{FROM_OTHER, FROM_PARENT, SIGNALLING_THE_REST, printed, store, wait_printed};
use crate::nodes::{lock, start_nodes};
use crate::programs::installed;

/// Runs its arguments, with the handler for SIGTERM that the first one names. It never passes the signal on.
const PARENT: &str = "import os, signal, subprocess, sys; \
    handlers = {'handle': lambda *_: os.write(2, b'handled\\n'), 'ignore': signal.SIG_IGN}; \
    signal.signal(signal.SIGTERM, handlers[sys.argv[1]]); subprocess.call(sys.argv[2:])";
const HANDLING_PARENT: &[&str] = &["/usr/bin/python3", "-c", PARENT, "handle"];
const IGNORING_PARENT: &[&str] = &["/usr/bin/python3", "-c", PARENT, "ignore"];
/// A stop timeout that outlasts every wait of a test, and a grace period that suffices on a busy host.
const LONG_STOP: &[&str] = &["--stop-timeout", "10m", "--ttl", "6s", "--grace", "2s"];
/// The extend interval of [`LONG_STOP`]. A stop that waits for the grace or the stop timeout takes longer.
const DELAY_MS: u64 = 1500;

/// A leader whose CMD runs the app as its child.
struct Leader {
    replica: Replica,
    nodes: Servers,
    _resources: (Port, TempDir),
}

impl Leader {
    fn start(flags: &[&str], parent: &[&str], save_ms: u64) -> Self {
        let (nodes, port, directory) = (start_nodes(), Port::claim(), TempDir::new());
        let app = store(&port.address(), &directory.join("writes"), save_ms);
        let options = ReplicaOptions::new(&lock(), "a", &nodes.urls()).args(flags.iter().copied());
        let replica = options.child(parent.iter().copied()).child(app.iter().map(String::as_str)).start();
        wait_printed(&replica, "ready", 1);
        Self { replica, nodes, _resources: (port, directory) }
    }

    /// Stops the replica with SIGTERM, and returns the milliseconds until its exit.
    fn stop(&self) -> u64 {
        let began = boot_ms();
        self.replica.term();
        assert_eq!(self.replica.wait_exit(SOON), 0);
        self.replica.process().ended().unwrap().1 - began
    }

    fn partition(&self) {
        self.nodes.iter().for_each(|node| node.stop());
    }

    #[track_caller]
    fn assert_saved_after(&self, signal: &str) {
        wait_printed(&self.replica, "saved", 1);
        assert_eq!(printed(&self.replica, "signal"), [signal]);
    }

    #[track_caller]
    fn assert_no_warning(&self) {
        assert!(self.replica.logged(SIGNALLING_THE_REST).is_empty());
    }
}

/// Without extends, this TTL would have expired before the last signal.
#[test]
#[ignore = "needs python"]
fn a_process_without_a_signal_gets_one_before_sigkill_even_with_a_short_ttl() {
    let leader = Leader::start(&["--stop-timeout", "6s", "--ttl", "2s", "--node-timeout", "400ms"], HANDLING_PARENT, 0);
    let began = boot_ms();
    leader.stop();
    leader.assert_saved_after(FROM_OTHER);
    let signalled = wait_printed(&leader.replica, "signal", 1) - began;
    assert!(signalled >= 4800, "the app was signalled after {signalled} ms");
    assert_eq!(printed(&leader.replica, "handled").len(), 1);
    let warning = leader.replica.wait_for_message(SIGNALLING_THE_REST, 1, SOON);
    assert_eq!(warning.text("level"), "WARN");
    let reason = warning.text("reason");
    assert!(reason.contains("--stop-target all") && reason.contains("--stop-timeout"), "{reason}");
}

#[test]
#[ignore = "needs python"]
fn a_lost_lock_signals_all_processes_at_once() {
    let leader = Leader::start(LONG_STOP, HANDLING_PARENT, 0);
    leader.partition();
    leader.assert_saved_after(FROM_OTHER);
    leader.replica.wait_for_message("stepped down", 1, SOON);
    leader.assert_no_warning();
}

#[test]
#[ignore = "needs python"]
fn a_hung_wrapper_has_all_processes_signalled_at_once() {
    let leader = Leader::start(LONG_STOP, HANDLING_PARENT, 0);
    leader.replica.stop();
    leader.assert_saved_after(FROM_OTHER);
    leader.assert_no_warning();
}

#[test]
#[ignore = "needs python"]
fn a_lock_that_is_lost_during_a_planned_stop_brings_the_signal_forward() {
    let leader = Leader::start(LONG_STOP, HANDLING_PARENT, 0);
    leader.replica.term();
    wait_printed(&leader.replica, "handled", 1);
    leader.partition();
    leader.assert_saved_after(FROM_OTHER);
    let warning = leader.replica.wait_for_message(SIGNALLING_THE_REST, 1, SOON);
    assert!(!warning.text("reason").contains("--stop-target"), "the flag would not have helped: {warning:?}");
}

#[test]
#[ignore = "needs python"]
fn the_child_of_a_process_that_ignores_the_signal_gets_it_at_once() {
    let leader = Leader::start(LONG_STOP, IGNORING_PARENT, 0);
    leader.stop();
    leader.assert_saved_after(FROM_OTHER);
}

/// The script stands for the shell that npm starts without `exec`, which dies of the signal.
#[test]
#[ignore = "needs python, tini"]
fn a_process_gets_the_signal_when_its_parent_has_exited() {
    let leader = Leader::start(LONG_STOP, &["tini", "--", "sh", "-c", "\"$@\"; exit $?", "sh"], 300);
    leader.stop();
    leader.assert_saved_after(FROM_PARENT);
}

#[test]
#[ignore = "needs python"]
fn a_process_that_is_suspended_during_the_stop_is_continued_with_its_signal() {
    let script = ["sh", "-c", "trap 'sleep 0.3; kill -STOP $!; exit' TERM; \"$@\" & wait", "sh"];
    let leader = Leader::start(LONG_STOP, &script, 0);
    leader.stop();
    leader.assert_saved_after(FROM_PARENT);
}

#[test]
#[ignore = "needs python"]
fn all_signals_every_process_at_once() {
    let leader = Leader::start(&[LONG_STOP, &["--stop-target", "all"]].concat(), HANDLING_PARENT, 0);
    leader.stop();
    leader.assert_saved_after(FROM_OTHER);
    leader.assert_no_warning();
}

#[test]
#[ignore = "needs python"]
fn program_signals_no_child_while_cmd_runs() {
    let leader = Leader::start(&["--stop-timeout", "2s", "--stop-target", "program"], HANDLING_PARENT, 0);
    leader.stop();
    leader.replica.wait_for_message("program killed", 1, SOON);
    assert_eq!(printed(&leader.replica, "signal"), [""; 0]);
    leader.assert_no_warning();
}

#[test]
#[ignore = "needs python, tini"]
fn work_that_outlasts_half_of_the_stop_timeout_gets_one_signal() {
    let leader = Leader::start(&["--stop-timeout", "10s"], &["tini", "--"], 5500);
    leader.stop();
    leader.assert_saved_after(FROM_PARENT);
    leader.assert_no_warning();
}

/// The script's pause keeps the kernel from merging its signal with one of the watchdog.
#[test]
#[ignore = "needs python"]
fn the_app_behind_a_script_that_forwards_the_signal_gets_it_once() {
    for shell in ["sh", "bash"] {
        let script = [shell, "-c", "trap 'sleep 0.3; kill $!; wait' TERM; \"$@\" & wait", shell];
        let leader = Leader::start(LONG_STOP, &script, 300);
        leader.stop();
        leader.assert_saved_after(FROM_PARENT);
        leader.assert_no_warning();
    }
}

/// Returns a script whose trap waits for the app, because a shell runs it only after its foreground child has exited.
fn with_trap(shell: &str) -> [&str; 4] {
    [shell, "-c", "trap 'sleep 0.1 && echo cleaned >&2' TERM; \"$@\"; exit $?", shell]
}

#[test]
#[ignore = "needs python"]
fn a_script_with_a_trap_stops_cleanly_before_sigkill() {
    let leader = Leader::start(&["--stop-timeout", "10s"], &with_trap("sh"), 0);
    leader.stop();
    leader.assert_saved_after(FROM_OTHER);
    wait_printed(&leader.replica, "cleaned", 1);
    leader.replica.wait_for_message(SIGNALLING_THE_REST, 1, SOON);
}

#[test]
#[ignore = "needs python"]
fn a_script_with_a_trap_stops_without_delay_with_all() {
    for shell in ["sh", "bash"] {
        let leader = Leader::start(&[LONG_STOP, &["--stop-target", "all"]].concat(), &with_trap(shell), 0);
        let took = leader.stop();
        leader.assert_saved_after(FROM_OTHER);
        assert!(took < DELAY_MS, "{shell} stopped after {took} ms");
        figure(&format!("stop of a {shell} script with a trap"), &format!("{took} ms"));
    }
}

/// The script ignores SIGTERM, and restarts a server that has not shut down cleanly.
#[test]
#[ignore = "needs mariadbd-safe"]
fn mariadbd_safe_stops_cleanly_without_delay() {
    let (nodes, directory) = (start_nodes(), TempDir::new());
    let path = directory.path().display();
    let options = format!("--no-defaults --datadir={path}/data --tmpdir={path} --innodb-log-file-size=8M");
    let mut install = Command::new("mariadb-install-db");
    install.args(options.split(' ')).args(["--force", "--debug-no-sync"]);
    let output = run("mariadb-install-db", install, SOON * 6);
    assert_eq!(output.code, 0, "{output:?}");
    let options = format!(
        "{options} --ledir=/usr/sbin --user=root --skip-networking --socket={path}/socket --pid-file={path}/pid \
         --log-error={path}/server.log"
    );
    let replica = ReplicaOptions::new(&lock(), "a", &nodes.urls()).args(LONG_STOP.iter().copied());
    let script = installed("mariadbd-safe/mariadbd-safe");
    let replica = replica.child([script.to_str().unwrap()]).child(options.split(' ')).start();
    let log = || std::fs::read_to_string(directory.join("server.log")).unwrap_or_default();
    wait_until("MariaDB is ready", SOON * 3, || log().contains("ready for connections"));
    let began = boot_ms();
    replica.term();
    let signalled = eventually("MariaDB shuts down", SOON, || log().contains("Normal shutdown").then(boot_ms));
    // The server removes this file at the end of a clean shutdown.
    let finished = eventually("MariaDB has shut down", SOON, || (!directory.join("pid").exists()).then(boot_ms));
    assert_eq!(replica.wait_exit(SOON), 0);
    assert_eq!(log().matches("ready for connections").count(), 1, "{}", log());
    // The server's own shutdown depends on the disk, so only the time before and after it counts.
    let ended = replica.process().ended().unwrap().1;
    let delay = signalled - began + ended.saturating_sub(finished);
    assert!(delay < DELAY_MS, "the stop took {delay} ms longer than the server's shutdown");
    figure("stop of mariadbd-safe", &format!("{} ms", ended - began));
}
