//! A sidecar that keeps its address when it starts again, as in a pod.

use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;

use test_support::{LogLine, Port, Process, binary, run, wait_until};

const TIMEOUT: Duration = Duration::from_secs(120);

pub struct Sidecar {
    port: Port,
    arguments: Vec<String>,
    /// All processes so far. The last one is the current one.
    processes: Vec<Process>,
}

impl Sidecar {
    pub fn start(lock: &str, ttl: &str, nodes: &[String]) -> Self {
        let port = Port::claim();
        let (nodes, address) = (nodes.join(","), port.address());
        let arguments = ["--lock", lock, "--ttl", ttl, "--redis", &nodes, "--listen", &address];
        let mut sidecar = Self { port, arguments: arguments.map(str::to_owned).into(), processes: Vec::new() };
        sidecar.start_again();
        sidecar
    }

    pub fn start_again(&mut self) {
        let mut command = Command::new(binary());
        command.args(["run", "--identity", "leader", "--log-format", "json"]).args(&self.arguments);
        self.processes.push(Process::start("sidecar", command));
    }

    pub fn address(&self) -> String {
        self.port.address()
    }

    pub fn signal(&self, signal: Signal) {
        self.processes.last().unwrap().signal(signal);
    }

    pub fn kill(&self) {
        self.processes.last().unwrap().kill();
    }

    /// Retries a command until it succeeds, because `resign` fails if the sidecar has lost the lock on a busy host.
    pub fn run_command(&self, arguments: &[&str]) {
        wait_until(&format!("{arguments:?} succeeds"), TIMEOUT, || {
            let mut command = Command::new(binary());
            command.args(arguments).args(["--listen", &self.address()]);
            run(arguments[0], command, TIMEOUT).code == 0
        });
    }

    /// Returns the tokens of all leaderships in the log, in order.
    pub fn tokens(&self) -> Vec<u64> {
        let log = self.processes.iter().flat_map(Process::stderr).map(|line| LogLine::parse(&line));
        log.filter(|line| line.message() == "elected").filter_map(|line| line.number("token")).collect()
    }
}
