//! Blocks, observes or fails the system calls of a running process with strace. This needs root.

use std::fs;
use std::process::Command;
use std::time::Duration;

use super::process::Process;
use super::temp::TempDir;
use super::wait::{SOON, wait_until};

/// A duration that outlasts any test.
pub const FOREVER: Duration = Duration::from_mins(10);

/// Returns the ID of the thread that runs the elections of a process. The main thread's ID is `pid` itself.
pub fn election_thread(pid: u32) -> u32 {
    let mut threads = fs::read_dir(format!("/proc/{pid}/task")).unwrap().map(Result::unwrap);
    let thread = threads
        .find(|thread| fs::read_to_string(thread.path().join("comm")).is_ok_and(|name| name == "elections\n"))
        .expect("the thread exists");
    thread.file_name().to_str().unwrap().parse().unwrap()
}

/// Delays a thread's next wait for events by `duration`, and returns once the thread is blocked. It resumes early if
/// the returned tracer is killed or dropped.
pub fn block_thread(thread: u32, duration: Duration) -> Process {
    let directory = TempDir::new();
    let trace = directory.write("trace", "");

    // Without `-f`, strace leaves the other threads alone.
    let inject = format!("inject=/^epoll_p?wait:delay_enter={}ms:when=1", duration.as_millis());
    let mut command = Command::new("strace");
    command.arg("-o").arg(&trace);
    command.args(["-e", "trace=/^epoll_p?wait", "-e", &inject, "-p", &thread.to_string()]);
    let tracer = Process::start("strace", command);

    // After strace has attached, the thread still works until its next wait, which strace logs as it delays it.
    wait_until("strace delays the thread", SOON, || {
        assert!(tracer.ended().is_none(), "{:?}", tracer.stderr());
        fs::read_to_string(&trace).unwrap().contains("epoll_")
    });
    tracer
}

/// Prints the files and sockets that a process opens. With an `error`, creating any socket fails, even netlink's.
pub fn trace_detection(pid: u32, error: Option<&str>) -> Process {
    let mut strace = Command::new("strace");
    strace.args(["-f", "--trace=openat,socket", "-p", &pid.to_string()]);
    strace.args(error.map(|error| format!("--inject=socket:error={error}")));
    Process::start("strace", strace)
}
