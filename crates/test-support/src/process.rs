//! Child processes: capturing their output, signalling them, and waiting for their exit.

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use super::wait::{SOON, boot_ms, eventually, wait_until};

/// One line of a child's output.
#[derive(Clone, Debug)]
pub struct Line {
    /// The boot time at which the line was read.
    pub boot_ms: u64,
    /// The line without its terminator.
    pub text: String,
}

/// A running child. Killed and reaped on drop; killed by the kernel when the test process dies.
#[derive(Debug)]
pub struct Process {
    name: String,
    pid: u32,
    child: Mutex<Child>,
    ended: Mutex<Option<(ExitStatus, u64)>>,
    stdout: Arc<Mutex<Vec<Line>>>,
    stderr: Arc<Mutex<Vec<Line>>>,
}

impl Process {
    /// Starts `command` and collects its lines.
    pub fn start(name: &str, command: Command) -> Self {
        crate::open_files::raise_limit();

        let mut child = spawn(command).unwrap_or_else(|error| panic!("cannot start {name}: {error}"));
        let stdout = collect(child.stdout.take());
        let stderr = collect(child.stderr.take());
        Self {
            name: name.to_owned(),
            pid: child.id(),
            child: Mutex::new(child),
            ended: Mutex::new(None),
            stdout,
            stderr,
        }
    }

    /// Returns the process id.
    pub fn pid(&self) -> u32 {
        self.pid
    }

    /// Returns the number of open file descriptors.
    pub fn open_files(&self) -> usize {
        std::fs::read_dir(format!("/proc/{}/fd", self.pid())).expect("the process is running").count()
    }

    /// Returns the lines on standard output so far.
    pub fn stdout(&self) -> Vec<Line> {
        lock(&self.stdout).clone()
    }

    /// Returns the lines on standard error so far.
    pub fn stderr(&self) -> Vec<Line> {
        lock(&self.stderr).clone()
    }

    /// Returns the lines on standard error from `index` on.
    pub fn stderr_from(&self, index: usize) -> Vec<Line> {
        lock(&self.stderr).get(index..).unwrap_or_default().to_vec()
    }

    /// Sends a signal, unless the process has exited.
    pub fn signal(&self, signal: Signal) {
        let mut child = lock(&self.child);
        // The process id may be reused once the child is reaped.
        if matches!(child.try_wait(), Ok(None)) {
            let pid = Pid::from_raw(i32::try_from(self.pid).expect("the pid fits in i32")).expect("a non-zero pid");
            let _ = kill_process(pid, signal);
        }
        drop(child);
    }

    /// Sends SIGSTOP, and waits until the process has stopped or ended. Its other threads keep running until the main
    /// thread has taken the signal, which can be late on a busy host.
    pub fn freeze(&self) {
        self.signal(Signal::STOP);
        wait_until(&format!("{} stops", self.name), SOON, || {
            self.ended().is_some() || matches!(state(self.pid), Some('T' | 't'))
        });
    }

    /// Sends SIGKILL and reaps the process. Returns a boot time by which it was certainly dead.
    pub fn kill(&self) -> u64 {
        let mut child = lock(&self.child);
        let _ = child.kill();
        // The process runs no more of its code after the signal, but reaping it can take much longer on a busy host.
        let now = boot_ms() + 1;
        let status = child.wait();
        drop(child);
        if let Ok(status) = status {
            lock(&self.ended).get_or_insert((status, now));
        }
        now
    }

    /// Returns the exit status and the time at which it was noticed, or `None` while the process runs.
    pub fn ended(&self) -> Option<(ExitStatus, u64)> {
        if let Ok(Some(status)) = lock(&self.child).try_wait() {
            lock(&self.ended).get_or_insert((status, boot_ms()));
        }
        *lock(&self.ended)
    }

    /// Waits for the exit and for the remaining output. Returns the exit code, or 128 + n for signal n.
    #[track_caller]
    pub fn wait_exit(&self, deadline: Duration) -> i32 {
        let (status, _) = eventually(&format!("{} exits", self.name), deadline, || self.ended());
        // The last lines may still be in the pipe. Limit the wait, because a grandchild may keep the pipe open.
        let ended = boot_ms();
        wait_until("the remaining output is read", deadline, || {
            let is_read = [&self.stdout, &self.stderr].iter().all(|lines| Arc::strong_count(lines) == 1);
            is_read || boot_ms() > ended + 1000
        });
        code(status)
    }

    /// Closes its standard input, if that is a pipe.
    pub fn close_stdin(&self) {
        drop(lock(&self.child).stdin.take());
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            for (stream, lines) in [("out", &self.stdout), ("err", &self.stderr)] {
                let lines = lock(lines);
                for line in lines.iter().skip(lines.len().saturating_sub(200)) {
                    println!("[{} {stream} @{}] {}", self.name, line.boot_ms, line.text);
                }
            }
        }
    }
}

/// The result of a finished command.
#[derive(Clone, Debug)]
pub struct Output {
    /// Exit code; 128 + n for a signal.
    pub code: i32,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
    /// The time from start to exit.
    pub took: Duration,
}

/// Runs a command to completion. Panics if that takes longer than `deadline`.
#[track_caller]
pub fn run(name: &str, command: Command, deadline: Duration) -> Output {
    let began = boot_ms();
    let process = Process::start(name, command);
    let code = process.wait_exit(deadline);
    let took = Duration::from_millis(process.ended().map_or(0, |(_, at)| at - began));
    let text = |lines: &Mutex<Vec<Line>>| lock(lines).iter().map(|line| format!("{}\n", line.text)).collect::<String>();
    // Each reader thread drops its reference to the lines when its pipe closes.
    for lines in [&process.stdout, &process.stderr] {
        wait_until(&format!("{name}'s output ends"), deadline, || Arc::strong_count(lines) == 1);
    }
    Output { code, stdout: text(&process.stdout), stderr: text(&process.stderr), took }
}

/// Starts `command` so that it is killed when the test process dies.
///
/// The parent-death signal is tied to the *thread* that started the child, so one permanent thread starts all children.
/// `setpriv` sets the signal and then executes the command, which keeps the process id and needs no unsafe code.
fn spawn(command: Command) -> std::io::Result<Child> {
    type Job = (Command, Sender<std::io::Result<Child>>);
    static STARTER: OnceLock<Mutex<Sender<Job>>> = OnceLock::new();
    let starter = STARTER.get_or_init(|| {
        let (sender, jobs) = channel::<Job>();
        let run = move || {
            for (mut command, answer) in jobs {
                let child = without_forks(|| command.spawn());
                let _ = answer.send(child);
            }
        };
        std::thread::Builder::new().name("starter".to_owned()).spawn(run).expect("the starter thread spawns");
        Mutex::new(sender)
    });
    let (answer, result) = channel();
    lock(starter).send((with_pdeathsig(&command), answer)).expect("the starter thread is running");
    result.recv().expect("the starter answers every job")
}

/// Runs `job` while no child is between fork and exec. Such a child holds a copy of all our sockets, so a listener that
/// we close would keep listening.
pub(super) fn without_forks<T>(job: impl FnOnce() -> T) -> T {
    static FORKS: Mutex<()> = Mutex::new(());
    let _forks = lock(&FORKS);
    job()
}

fn with_pdeathsig(command: &Command) -> Command {
    let mut wrapped = Command::new("setpriv");
    wrapped.args(["--pdeathsig", "KILL", "--"]).arg(command.get_program()).args(command.get_args());
    // Remove the tests' own settings, which redleader would report as unknown environment variables.
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"REDLEADER_")) {
        wrapped.env_remove(name);
    }
    // Outside a pod, redleader would otherwise find the developer's own cluster.
    wrapped.env("KUBECONFIG", "/dev/null");
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => wrapped.env(name, value),
            None => wrapped.env_remove(name),
        };
    }
    if let Some(directory) = command.get_current_dir() {
        wrapped.current_dir(directory);
    }
    wrapped.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    wrapped
}

fn collect(pipe: Option<impl Read + Send + 'static>) -> Arc<Mutex<Vec<Line>>> {
    let lines = Arc::new(Mutex::new(Vec::new()));
    if let Some(pipe) = pipe {
        let sink = Arc::clone(&lines);
        std::thread::spawn(move || {
            for line in BufReader::new(pipe).split(b'\n') {
                let Ok(line) = line else { break };
                let text = String::from_utf8_lossy(&line).trim_end_matches('\r').to_owned();
                lock(&sink).push(Line { boot_ms: boot_ms(), text });
            }
        });
    }
    lines
}

fn code(status: ExitStatus) -> i32 {
    use std::os::unix::process::ExitStatusExt;
    status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or(0))
}

/// Locks a mutex and ignores poisoning, which would hide the original panic message.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the state of a process's main thread, as the letter in proc_pid_stat(5).
pub(crate) fn state(pid: u32) -> Option<char> {
    let stat = std::fs::read(format!("/proc/{pid}/stat")).ok()?;
    let text = String::from_utf8_lossy(&stat);
    let (_, after_name) = text.rsplit_once(") ")?;
    after_name.chars().next()
}
