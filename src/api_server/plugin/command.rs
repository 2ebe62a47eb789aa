//! One run of a credential plugin's process.

use std::fs;
use std::io::{self, IsTerminal as _};
use std::process::Stdio;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::error::{Cause, PluginError};
use super::output::{Format, Output};

/// The time after which a run is killed.
const TIMEOUT: Duration = Duration::from_mins(1);
/// The same for a run in which a person may have to log in.
const INTERACTIVE_TIMEOUT: Duration = Duration::from_mins(10);
/// The maximum size of the output. A certificate chain with its key has a few KiB.
const MAX_OUTPUT_BYTES: u64 = 1 << 20;

/// The processes that have not finished yet.
static RUNNING: Mutex<Vec<Pid>> = Mutex::new(Vec::new());

/// Kills all running credential plugins. Call this before the process exits, because a hung plugin would keep its
/// stderr open.
pub fn kill_plugins() {
    running().drain(..).for_each(kill);
}

fn running() -> MutexGuard<'static, Vec<Pid>> {
    RUNNING.lock().unwrap_or_else(PoisonError::into_inner)
}

fn kill(pid: Pid) {
    // This fails if the plugin has no process group of its own.
    if kill_process_group(pid, Signal::KILL).is_err() {
        kill_tree(pid);
    }
}

/// Kills a process and its descendants. A signal fails only for a process that has exited or changed its user.
fn kill_tree(pid: Pid) {
    // A stopped process starts no further child, and reaps none whose PID could then be reused.
    let _ = kill_process(pid, Signal::STOP);
    let threads = fs::read_dir(format!("/proc/{}/task", pid.as_raw_pid())).into_iter().flatten().flatten();
    for children in threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok()) {
        children.split_whitespace().filter_map(|child| Pid::from_raw(child.parse().ok()?)).for_each(kill_tree);
    }
    let _ = kill_process(pid, Signal::KILL);
}

/// Returns true if this process belongs to the foreground process group of a terminal.
fn is_in_foreground() -> bool {
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // The fields follow the process's name, which may contain blanks.
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
    matches!(fields[..], [_state, _parent, group, _session, _terminal, foreground, ..] if group == foreground)
}

/// The command of a credential plugin. It has no `Debug`, because arguments and environment may be secret.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct PluginCommand {
    pub(crate) program: String,
    pub(crate) args: Vec<String>,
    pub(crate) env: Vec<(String, String)>,
    /// The environment variables that the plugin does not inherit.
    pub(crate) hidden: Vec<String>,
    pub(crate) install_hint: Option<String>,
    /// True if the plugin gets stdin, which is then a terminal.
    pub(crate) is_interactive: bool,
    /// The value of `spec.cluster` in KUBERNETES_EXEC_INFO, if the plugin asks for it.
    pub(crate) cluster: Option<Value>,
    pub(crate) format: Format,
}

/// A started process, which is killed on drop unless it has finished.
pub(super) struct Run {
    child: Child,
    pid: Pid,
}

impl Run {
    /// Returns false if the run was already forgotten.
    fn forget(&self, running: &mut Vec<Pid>) -> bool {
        running.iter().position(|pid| *pid == self.pid).map(|at| running.swap_remove(at)).is_some()
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        // The lock makes `kill_plugins` wait, so that the process does not exit in the middle of the kill.
        let mut running = running();
        if self.forget(&mut running) {
            kill(self.pid);
        }
    }
}

impl PluginCommand {
    pub(super) fn spawn(&self) -> Result<Run, PluginError> {
        let mut command = Command::new(&self.program);
        for name in &self.hidden {
            command.env_remove(name);
        }
        command.args(&self.args).envs(self.env.iter().cloned());

        if let Format::ExecCredential(version) = &self.format {
            let mut spec = json!({"interactive": self.is_interactive});
            if let Some(cluster) = &self.cluster {
                spec["cluster"] = cluster.clone();
            }
            let info = json!({"apiVersion": version, "kind": "ExecCredential", "spec": spec});
            command.env("KUBERNETES_EXEC_INFO", info.to_string());
        }

        command.stdin(if self.is_interactive { Stdio::inherit() } else { Stdio::null() });
        command.stdout(Stdio::piped()).stderr(Stdio::inherit());
        // A process group is the surest way to kill the plugin's children, but would deny it the terminal, which it can
        // also open as /dev/tty.
        if !io::stdin().is_terminal() && !is_in_foreground() {
            command.process_group(0);
        }

        let mut running = running();
        let child = command.spawn().map_err(|err| self.cannot_start(err))?;
        let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed())).expect("a new child has a PID");
        running.push(pid);
        Ok(Run { child, pid })
    }

    /// Waits for the process to end, and parses its output.
    pub(super) async fn finish(&self, mut run: Run) -> Result<Output, PluginError> {
        let limit = if self.is_interactive { INTERACTIVE_TIMEOUT } else { TIMEOUT };
        let mut stdout = run.child.stdout.take().expect("stdout is a pipe").take(MAX_OUTPUT_BYTES);
        let read = async move {
            let mut bytes = Vec::new();
            stdout.read_to_end(&mut bytes).await?;
            if stdout.limit() == 0 { Err(io::Error::other("its output exceeds 1 MiB")) } else { Ok(bytes) }
        };

        let ended = timeout(limit, async { tokio::try_join!(run.child.wait(), read) }).await;
        let ended = ended.map_err(|_| self.error(Cause::Timeout(limit)))?;
        let (status, stdout) = ended.map_err(|err| self.error(Cause::Io(Arc::new(err))))?;

        // A finished plugin may leave an agent running.
        run.forget(&mut running());
        if !status.success() {
            return Err(self.error(Cause::Exit(status)));
        }
        self.format.parse(stdout).map_err(|err| self.error(Cause::Output(err)))
    }

    pub(super) fn cannot_start(&self, error: io::Error) -> PluginError {
        if error.kind() != io::ErrorKind::NotFound {
            return self.error(Cause::Start(Arc::new(error)));
        }
        let hint = self.install_hint.as_deref().unwrap_or("install it, or correct `exec.command` or PATH");
        self.error(Cause::NotFound { hint: hint.split_whitespace().collect::<Vec<_>>().join(" ") })
    }

    pub(super) fn still_running(&self) -> PluginError {
        self.error(Cause::StillRunning)
    }

    fn error(&self, cause: Cause) -> PluginError {
        PluginError { plugin: self.name(), cause }
    }

    /// Returns the program's name. Arguments that were put into `exec.command` by mistake are left out.
    pub(super) fn name(&self) -> String {
        match self.program.split_once(char::is_whitespace) {
            Some((first, _)) if !std::path::Path::new(&self.program).exists() => format!("{first} …"),
            Some(_) | None => self.program.clone(),
        }
    }
}
