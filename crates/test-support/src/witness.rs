//! Support for the witness, a child command that appends lines to a file. Tests read the file to see which replica
//! worked when.

use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::built::example_path;
use crate::{Replica, ReplicaOptions, TempDir, assert_safe, boot_micros, eventually, example, quoted};

/// The silence after which a witness counts as stopped: more than twice the interval between its lines.
pub const SILENCE: Duration = Duration::from_millis(250);

/// One line of a witness.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Written {
    /// The boot time of the write.
    pub at_us: u64,
    /// The token in the environment of its writer.
    pub token: u64,
    /// The identity of the replica whose child wrote it.
    pub identity: String,
    /// The process that wrote it.
    pub pid: u32,
}

/// The file that witnesses of one lock write to. Dropping it asserts that their work did not overlap.
pub struct Witness {
    directory: TempDir,
    is_checked: bool,
}

impl Drop for Witness {
    fn drop(&mut self) {
        if self.is_checked {
            self.assert_exclusive();
        }
    }
}

impl Witness {
    pub fn new() -> Self {
        Self { directory: TempDir::new(), is_checked: true }
    }

    /// Creates a witness that asserts nothing when it is dropped, for a test that provokes an overlap on purpose.
    pub fn unchecked() -> Self {
        Self { directory: TempDir::new(), is_checked: false }
    }

    /// Asserts that no leadership wrote a line after a later leadership had written one.
    #[track_caller]
    pub fn assert_exclusive(&self) {
        let late = interleaved(&self.text().lines().filter_map(parse).collect::<Vec<_>>());
        assert_safe!(late.is_empty(), "a former leader worked after its successor had started: {late:?}");
    }

    /// Returns the path of the witness binary, and builds it if necessary.
    pub fn program() -> PathBuf {
        let built = example_path("witness");
        if built.exists() { built } else { example("witness").get_program().into() }
    }

    /// Returns the command line for a shell.
    pub fn command(&self) -> String {
        format!("{} {}", quoted(Self::program()), quoted(self.file()))
    }

    /// Returns the command line as separate words.
    pub fn words(&self) -> [String; 2] {
        [Self::program().display().to_string(), self.file().display().to_string()]
    }

    /// Returns the path of another file in the witness's directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    fn file(&self) -> PathBuf {
        self.directory.join("lines")
    }

    /// Returns all lines so far, in the order in which they were written.
    pub fn lines(&self) -> Vec<Written> {
        self.text()
            .lines()
            .map(|line| parse(line).unwrap_or_else(|| panic!("malformed witness line: {line:?}")))
            .collect()
    }

    fn text(&self) -> String {
        let text = std::fs::read_to_string(self.file()).unwrap_or_default();
        // A reader can see the first part of a write.
        text.trim_end_matches(|ch| ch != '\n').to_owned()
    }

    /// Waits for a line with a token larger than `after`, and returns the last one.
    #[track_caller]
    pub fn wait_written(&self, after: u64, deadline: Duration) -> Written {
        let what = format!("a witness with a token after {after} writes");
        eventually(&what, deadline, || self.lines().pop().filter(|line| line.token > after))
    }

    /// Waits until no witness has written for [`SILENCE`], and returns the last line.
    #[track_caller]
    pub fn wait_silent(&self, deadline: Duration) -> Written {
        eventually("the witness is silent", deadline, || {
            let last = self.lines().pop()?;
            let silence = u64::try_from(SILENCE.as_micros()).expect("the duration fits in u64");
            (boot_micros().saturating_sub(last.at_us) > silence).then_some(last)
        })
    }
}

fn parse(line: &str) -> Option<Written> {
    let mut words = line.split(' ');
    let at_us = words.next()?.parse().ok()?;
    let token = words.next()?.parse().ok()?;
    let identity = words.next()?.to_owned();
    let pid = words.next()?.parse().ok()?;
    Some(Written { at_us, token, identity, pid })
}

/// Returns the lines that were written after a line of a later leadership, without asserting anything.
pub fn interleaved(lines: &[Written]) -> Vec<Written> {
    let mut largest = 0;
    let mut late = Vec::new();
    for line in lines {
        if line.token < largest {
            late.push(line.clone());
        }
        largest = largest.max(line.token);
    }
    late
}

/// Returns the last deadline that was sent to the watchdog for a token, in milliseconds of boot time. Needs the log
/// level debug.
pub fn deadline_ms(replica: &Replica, token: u64) -> Option<u64> {
    let lines = replica.logged("sending the deadline to the watchdog");
    lines
        .iter()
        .filter(|line| line.number("token") == Some(token))
        .filter_map(|line| line.number("deadline_ms"))
        .next_back()
}

/// Starts the replica from a shell that runs `setup` first, such as `trap '' HUP`, `exec 2>FILE` or `ulimit -Sn 64`.
pub fn after_setup(options: ReplicaOptions, setup: &str) -> ReplicaOptions {
    let program = options.program();
    program_after_setup(options, setup, &program)
}

/// Starts the replica without the terminal of the tests, and without ignored signals.
pub fn as_service(options: ReplicaOptions) -> ReplicaOptions {
    after_setup(options, "exec env --default-signal setsid \"$PROGRAM\" \"$@\"")
}

/// Like [`after_setup`], with another binary.
pub fn program_after_setup(options: ReplicaOptions, setup: &str, program: &Path) -> ReplicaOptions {
    let shell = crate::repository().join("scripts/fixtures/after-setup");
    options.binary(shell).env("SETUP", setup).env("PROGRAM", program.to_str().expect("the path is UTF-8"))
}

/// Sends a signal to a process.
pub fn signal(pid: u32, signal: Signal) {
    let _ = kill_process(to_pid(pid), signal);
}

/// A process that is killed at the end of the test, even if the test fails.
pub struct Background(pub u32);

impl Drop for Background {
    fn drop(&mut self) {
        signal(self.0, Signal::KILL);
    }
}

impl Background {
    /// Finds the `redleader` process that a shell started.
    pub fn child_of(shell: u32) -> Self {
        let is_wrapper = |(pid, name): (u32, String)| (name == "redleader").then_some(pid);
        Self(children(shell).into_iter().find_map(is_wrapper).expect("the shell has started redleader"))
    }
}

/// Returns true if a process exists and is not a zombie.
pub fn exists(pid: u32) -> bool {
    !matches!(super::process::state(pid), None | Some('Z' | 'X'))
}

/// Returns the ids and names of a process's direct children.
pub fn children(parent: u32) -> Vec<(u32, String)> {
    let processes = std::fs::read_dir("/proc").expect("/proc is mounted");
    let pids = processes.filter_map(|process| process.ok()?.file_name().to_str()?.parse::<u32>().ok());
    let child = |pid: u32| {
        let stat = std::fs::read(format!("/proc/{pid}/stat")).ok()?;
        let text = String::from_utf8_lossy(&stat).into_owned();
        let (head, rest) = text.rsplit_once(") ")?;
        let is_child = rest.split(' ').nth(1)?.parse() == Ok(parent);
        is_child.then(|| (pid, head.split_once('(').map_or(String::new(), |(_, name)| name.to_owned())))
    };
    pids.filter_map(child).collect()
}

/// Waits for the watchdog of a replica's child, and returns its process id.
#[track_caller]
pub fn watchdog(replica: &Replica) -> u32 {
    eventually("a watchdog runs", Duration::from_secs(10), || watchdog_below(replica.pid()))
}

/// Finds the watchdog among the descendants of a process.
pub fn watchdog_below(parent: u32) -> Option<u32> {
    let find = |(pid, name): (u32, String)| if name == "redleader-watch" { Some(pid) } else { watchdog_below(pid) };
    children(parent).into_iter().find_map(find)
}

fn to_pid(pid: u32) -> Pid {
    Pid::from_raw(i32::try_from(pid).expect("the pid fits in i32")).expect("a non-zero pid")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_with_a_stale_token_is_detected() {
        let line = |token| Written { at_us: 1, token, identity: "a".to_owned(), pid: 1 };
        assert_eq!(interleaved(&[line(1), line(1), line(2), line(5)]), []);
        assert_eq!(interleaved(&[line(1), line(2), line(1), line(2), line(1)]), [line(1), line(1)]);
    }
}
