//! A contender that uses the real go-redsync library.

use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value as Json;

use super::process::Process;
use super::setup::cache;
use super::wait::eventually;

/// A running peer. It prints JSON lines and exits when its standard input is closed. Killed on drop.
#[derive(Debug)]
pub struct Peer(Process);

impl Peer {
    /// Starts `peer MODE ARGS… LOCK ADDRESSES…`. `tests/programs/go-redsync/main.go` documents the modes.
    pub fn start<S: AsRef<str>>(mode: &str, lock: &str, addresses: &[S], args: &[&str]) -> Self {
        let program = cache().join("go-redsync/peer");
        assert!(program.exists(), "{} is missing: run scripts/setup", program.display());
        let mut command = Command::new(program);
        command.arg(mode).args(args).arg(lock).args(addresses.iter().map(AsRef::as_ref));
        Self(Process::start(&format!("go-redsync {mode}"), command))
    }

    /// Returns all events so far.
    pub fn events(&self) -> Vec<Json> {
        self.0.stdout().iter().filter_map(|line| serde_json::from_str(&line.text).ok()).collect()
    }

    /// Returns the events of one kind.
    pub fn events_of(&self, kind: &str) -> Vec<Json> {
        self.events().into_iter().filter(|event| event["event"] == kind).collect()
    }

    /// Waits for the n-th line (from 1) of this kind.
    #[track_caller]
    pub fn wait_for(&self, kind: &str, n: usize, deadline: Duration) -> Json {
        eventually(&format!("the Go peer reports {kind:?} {n} times"), deadline, || {
            self.events_of(kind).into_iter().nth(n - 1)
        })
    }

    /// Asks the peer to unlock and exit.
    pub fn finish(&self) {
        self.0.close_stdin();
    }

    /// Sends SIGKILL, which leaves the key in place. Returns the boot time of the kill.
    pub fn kill9(&self) -> u64 {
        self.0.kill()
    }

    /// Sends SIGSTOP, and waits until it has taken effect.
    pub fn stop(&self) {
        self.0.freeze();
    }

    /// Sends SIGCONT.
    pub fn cont(&self) {
        self.0.signal(Signal::CONT);
    }

    /// Waits for the peer to exit, and returns its exit code.
    #[track_caller]
    pub fn wait_exit(&self, deadline: Duration) -> i32 {
        self.0.wait_exit(deadline)
    }
}
