//! A process of a pod, and the work that it has logged over its restarts.

use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

use test_support::executions::{self, Execution};
use test_support::go_client::go_app;
use test_support::python_client::{kill_workers, python};
use test_support::{LONG, Process, repository};

/// The directory of the programs.
pub const PROGRAMS: &str = "tests/programs/python-work";

/// The command of an app, and the names of the work that it does.
#[derive(Clone)]
pub struct Program {
    pub names: Vec<String>,
    pub command: Arc<dyn Fn() -> Command + Send + Sync>,
}

impl Program {
    pub fn new<'a>(
        names: impl IntoIterator<Item = &'a str>,
        command: impl Fn() -> Command + Send + Sync + 'static,
    ) -> Self {
        Self { names: names.into_iter().map(str::to_owned).collect(), command: Arc::new(command) }
    }

    /// Returns the exit code with which its client ends a task that outlasts its promise.
    pub fn abort_code(&self) -> i32 {
        // A thread of Node.js can end the process only with SIGKILL.
        if (self.command)().get_program() == "node" { 137 } else { 1 }
    }

    /// Returns `worker.py` with these jobs and flags, on the current client.
    pub fn worker(jobs: &str, flags: &str) -> Self {
        let arguments = format!("{jobs} {flags}");
        Self::new(names_of(jobs), move || {
            let mut command = python();
            command.arg(repository().join(PROGRAMS).join("worker.py")).args(arguments.split_whitespace());
            command
        })
    }

    /// Returns the Go app with these arguments, and the names of its work.
    pub fn go<'a>(arguments: &str, names: impl IntoIterator<Item = &'a str>) -> Self {
        let arguments = arguments.to_owned();
        Self::new(names, move || go_app(&arguments))
    }

    /// Replaces the installed client with the package in a directory.
    pub fn with_client(self, directory: PathBuf) -> Self {
        let command = Arc::new(move || {
            let mut command = (self.command)();
            let (_, paths) = command.get_envs().find(|(name, _)| *name == "PYTHONPATH").unwrap();
            let paths = std::iter::once(directory.clone()).chain(std::env::split_paths(paths.unwrap()));
            let joined = std::env::join_paths(paths).unwrap();
            command.env("PYTHONPATH", joined);
            command
        });
        Self { names: self.names, command }
    }
}

/// Returns the names of the work in a worker's list of jobs.
pub fn names_of(jobs: &str) -> impl Iterator<Item = &str> {
    jobs.split(' ').map(|job| job.trim_end_matches(":fast"))
}

pub struct App {
    pub process: Process,
    pub program: Program,
    pod: String,
    url: String,
    /// The work of its processes that have exited.
    earlier: Vec<Execution>,
}

impl App {
    /// Starts a program in a pod whose sidecar answers at `url`.
    pub fn start(program: Program, pod: &str, url: String) -> Self {
        let process = start_process(&program, pod, &url);
        Self { process, program, pod: pod.to_owned(), url, earlier: Vec::new() }
    }

    /// Waits for the exit, starts the program again, and returns the exit code.
    #[track_caller]
    pub fn restart(&mut self) -> i32 {
        let code = self.process.wait_exit(LONG);
        self.earlier = self.executions();
        self.process = start_process(&self.program, &self.pod, &self.url);
        code
    }

    /// Returns the work of its present process.
    pub fn present_executions(&self) -> Vec<Execution> {
        executions::parse(&self.pod, self.process.stdout().into_iter().map(|line| line.text))
    }

    pub fn executions(&self) -> Vec<Execution> {
        [self.earlier.clone(), self.present_executions()].concat()
    }
}

impl Drop for App {
    fn drop(&mut self) {
        kill_workers(&self.process);
    }
}

/// Returns the name of the work that an execution belongs to.
pub fn name_of(execution: &Execution) -> &str {
    execution.id.split_once(':').unwrap().0
}

fn start_process(program: &Program, pod: &str, url: &str) -> Process {
    let mut command = (program.command)();
    command.env("REDLEADER_URL", url);
    Process::start(&format!("an app of {pod}"), command)
}
