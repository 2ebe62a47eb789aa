//! One side of a comparison: a process that follows the line protocol of benches/contender/protocol.rs.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use test_support::{boot_ms, cache};

/// Returns the path of a binary: `contender` from `scripts/bench`, or the Go peer from `scripts/setup`.
fn program(name: &str) -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    match name {
        "go-redsync" => cache().join("go-redsync/peer"),
        _ => root.join("target/contender/release").join(name),
    }
}

/// A process with a line-based protocol. It is killed on drop, and when the benchmark exits.
pub struct Asked {
    child: Child,
    input: ChildStdin,
    lines: Receiver<String>,
}

impl Asked {
    pub fn start(name: &str, words: &[String]) -> Self {
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "--"]).arg(program(name)).args(words);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let (sender, lines) = channel();
        let output = BufReader::new(child.stdout.take().unwrap());
        std::thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                if sender.send(line).is_err() {
                    return;
                }
            }
        });
        Self { input: child.stdin.take().unwrap(), child, lines }
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    pub fn say(&mut self, line: &str) {
        writeln!(self.input, "{line}").unwrap();
    }

    /// Returns the next line, or `None` on timeout.
    pub fn line(&self, patience: Duration) -> Option<String> {
        match self.lines.recv_timeout(patience) {
            Ok(line) => Some(line),
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => Some("failed it has ended: its error is above".to_owned()),
        }
    }
}

impl Drop for Asked {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The outcome of a request.
#[derive(Debug)]
pub enum End {
    Done,
    Failed(String),
    /// The request timed out.
    Stuck,
}

/// Milliseconds by step.
pub type Steps = BTreeMap<String, Vec<f64>>;

impl Asked {
    /// Sends a request, and collects the samples until it is done.
    pub fn ask(&mut self, request: &str, patience: Duration) -> (Steps, End) {
        self.say(request);
        let (mut steps, until) = (Steps::new(), boot_ms() + u64::try_from(patience.as_millis()).unwrap());
        loop {
            let Some(line) = self.line(Duration::from_millis(until.saturating_sub(boot_ms()))) else {
                return (steps, End::Stuck);
            };
            match line.split_once(' ').unwrap_or((&line, "")) {
                ("ok", _) => return (steps, End::Done),
                ("failed", err) => return (steps, End::Failed(err.to_owned())),
                (step, micros) => {
                    let millis = micros.split(' ').map(|number| number.parse::<f64>().unwrap() / 1000.0);
                    steps.entry(step.to_owned()).or_default().extend(millis);
                }
            }
        }
    }
}
