//! Runs the real binary as a replica, observes it through its log and HTTP API, and sends it signals.

use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use redleader::internals::metrics::DEFINITIONS;
use rustix::process::Signal;
use serde_json::Value as Json;

use super::built::binary;
use super::checker::{Term, Track};
use super::clock::ShiftedClock;
use super::http::{HttpConnection, Response, get};
use super::metrics::{find, samples, value};
use super::network::Network;
use super::ports::Port;
use super::process::{Line, Output, Process, lock, run};
use super::wait::{SOON, boot_ms, eventually, wait_until};
use crate::figures::setting;

/// Returns an executable that runs redleader with one mutant of `redleader_core::mutant`. `make test-all` builds the
/// binary that `REDLEADER_MUTANT_BIN` names, and puts one executable for each mutant in the same directory.
pub fn mutant_binary(mutant: &str) -> PathBuf {
    let built = setting("REDLEADER_MUTANT_BIN").expect("REDLEADER_MUTANT_BIN is unset: use make test-all");
    let program = PathBuf::from(built).with_file_name(mutant);
    assert!(program.exists(), "{} is missing: there is no such mutant", program.display());
    program
}

/// The options for starting a replica.
#[derive(Clone, Debug)]
pub struct ReplicaOptions {
    lock: String,
    identity: String,
    nodes: Vec<String>,
    host: String,
    port: Option<Arc<Port>>,
    binary: Option<PathBuf>,
    args: Vec<String>,
    env: Vec<(String, String)>,
    child: Vec<String>,
}

impl ReplicaOptions {
    /// Creates the options for `run --lock LOCK --identity IDENTITY --redis NODES… --listen 127.0.0.1:PORT --log-format
    /// json`.
    pub fn new<S: AsRef<str>>(lock: &str, identity: &str, nodes: &[S]) -> Self {
        Self {
            lock: lock.to_owned(),
            identity: identity.to_owned(),
            nodes: nodes.iter().map(|node| node.as_ref().to_owned()).collect(),
            host: "127.0.0.1".to_owned(),
            port: None,
            binary: None,
            args: Vec::new(),
            env: Vec::new(),
            child: Vec::new(),
        }
    }

    /// Adds arguments to `run`, as in `.args(["--ttl", "500ms"])`.
    pub fn args<'a>(mut self, args: impl IntoIterator<Item = &'a str>) -> Self {
        self.args.extend(args.into_iter().map(str::to_owned));
        self
    }

    /// Sets an environment variable.
    pub fn env(mut self, name: &str, value: &str) -> Self {
        self.env.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Runs this executable instead of [`binary()`].
    pub fn binary(mut self, path: PathBuf) -> Self {
        self.binary = Some(path);
        self
    }

    /// Returns the executable that the replica would run.
    pub(crate) fn program(&self) -> PathBuf {
        self.binary.clone().unwrap_or_else(binary)
    }

    /// Listens on this port. A restarted sidecar needs its old port to keep its host fingerprint.
    pub fn port(mut self, port: &Arc<Port>) -> Self {
        self.port = Some(Arc::clone(port));
        self
    }

    /// Runs the replica in this network namespace, and listens on its address there.
    pub fn network(mut self, network: &Network) -> Self {
        self.host = network.theirs();
        let program = self.program();
        self.env.extend(network.env(&program));
        self.binary = Some(Network::program());
        self
    }

    /// Runs the replica with shifted clocks. The boot clock is unaffected, because it is read without the C library.
    pub fn clock(mut self, clock: &ShiftedClock) -> Self {
        self.env.extend(clock.env());
        self
    }

    /// Sets the child command, which follows `--`.
    pub fn child<'a>(mut self, words: impl IntoIterator<Item = &'a str>) -> Self {
        self.child.extend(words.into_iter().map(str::to_owned));
        self
    }

    /// Starts the replica without waiting for it.
    pub fn start(self) -> Replica {
        Replica::start(self)
    }
}

/// One line of the log.
#[derive(Clone, Debug)]
pub struct LogLine {
    /// The boot time at which the harness read the line.
    pub read_boot_ms: u64,
    /// The whole line.
    pub json: Json,
}

impl LogLine {
    /// Parses a line. A line that is not JSON becomes a JSON string.
    pub fn parse(line: &Line) -> Self {
        let json = serde_json::from_str(&line.text).unwrap_or_else(|_| Json::String(line.text.clone()));
        Self { read_boot_ms: line.boot_ms, json }
    }

    /// Returns a field from the top level, `fields` or `span`, or `Null` if it is missing.
    pub fn field(&self, name: &str) -> &Json {
        let locations = [&self.json[name], &self.json["fields"][name], &self.json["span"][name]];
        locations.into_iter().find(|value| !value.is_null()).unwrap_or(&Json::Null)
    }

    /// Returns a text field, or an empty string if it is missing.
    pub fn text(&self, name: &str) -> &str {
        self.field(name).as_str().unwrap_or_default()
    }

    /// Returns a numeric field, even if it was logged as text.
    pub fn number(&self, name: &str) -> Option<u64> {
        let field = self.field(name);
        field.as_u64().or_else(|| field.as_str()?.parse().ok())
    }

    /// Returns the event's boot time, or the time of reading if the line has none.
    pub fn at(&self) -> u64 {
        self.number("boot_ms").unwrap_or(self.read_boot_ms)
    }

    /// Returns the message.
    pub fn message(&self) -> &str {
        self.json["message"].as_str().unwrap_or_else(|| self.text("message"))
    }
}

/// A running replica. Killed on drop; its log is printed if the test panics.
#[derive(Debug)]
pub struct Replica {
    identity: String,
    pub(super) lock: String,
    pub(super) nodes: Vec<String>,
    pub(super) may_overlap: bool,
    host: String,
    port: Arc<Port>,
    process: Process,
    binary: PathBuf,
    stopped_at: Mutex<Option<u64>>,
    started_at: u64,
    /// Tests poll the log, so each line is parsed only once.
    parsed: Mutex<Vec<LogLine>>,
}

impl AsRef<Self> for Replica {
    fn as_ref(&self) -> &Self {
        self
    }
}

impl Replica {
    fn start(options: ReplicaOptions) -> Self {
        let port = options.port.unwrap_or_else(|| Port::claim().into());
        let binary = options.binary.unwrap_or_else(binary);
        let mutants = setting("REDLEADER_MUTANT_BIN").map(PathBuf::from);
        let is_mutant = |path: &Path| mutants.as_ref().is_some_and(|mutants| mutants.parent() == path.parent());
        let may_overlap = is_mutant(&binary) || options.env.iter().any(|(_, value)| is_mutant(Path::new(value)));
        let mut command = Command::new(&binary);
        command.args(["run", "--lock", &options.lock, "--identity", &options.identity]);
        for node in &options.nodes {
            command.args(["--redis", node]);
        }
        let listen = format!("{}:{}", options.host, port.number());
        command.args(["--listen", &listen, "--log-format", "json"]).args(&options.args);
        if !options.child.is_empty() {
            command.arg("--").args(&options.child);
        }
        command.envs(options.env);
        let started_at = boot_ms();
        let process = Process::start(&options.identity, command);
        Self {
            identity: options.identity,
            lock: options.lock,
            nodes: options.nodes,
            may_overlap,
            host: options.host,
            port,
            process,
            binary,
            stopped_at: Mutex::new(None),
            started_at,
            parsed: Mutex::default(),
        }
    }

    /// Returns the replica's identity.
    pub fn identity(&self) -> &str {
        &self.identity
    }

    /// Returns the HTTP address, which is `127.0.0.1:PORT` unless the replica has its own network namespace.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port.number())
    }

    /// Returns the default control socket, `@redleader-PORT`.
    pub fn control(&self) -> String {
        format!("@redleader-{}", self.port.number())
    }

    /// Returns the boot time of the start.
    pub fn started_at(&self) -> u64 {
        self.started_at
    }

    /// Returns the process id.
    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// Returns the number of open file descriptors.
    pub fn open_files(&self) -> usize {
        self.process.open_files()
    }

    /// Returns the process, for access to its raw output.
    pub fn process(&self) -> &Process {
        &self.process
    }

    /// Sends a GET request.
    pub fn get(&self, path: &str) -> std::io::Result<Response> {
        get(&self.address(), path)
    }

    /// Opens a persistent HTTP connection.
    pub fn connect(&self) -> std::io::Result<HttpConnection> {
        HttpConnection::connect(&self.address(), Duration::from_secs(5))
    }

    /// Returns the status and body of `/readyz`. The status is 0 if there is no response.
    pub fn readyz(&self) -> (u16, String) {
        self.get("/readyz").map_or((0, String::new()), |response| (response.status, response.body))
    }

    /// Returns true if `/readyz` responds with 200.
    pub fn leads(&self) -> bool {
        self.readyz().0 == 200
    }

    /// Reads `/leader` without a validity, so that no handover is delayed. Returns `Null` if nobody answers.
    pub fn leader_json(&self) -> Json {
        let response = self.get("/leader?for=0s").ok();
        response.and_then(|response| serde_json::from_str(&response.body).ok()).unwrap_or(Json::Null)
    }

    /// Reads the leader's deadline from `/leader`, in milliseconds of boot time.
    #[track_caller]
    pub fn valid_until(&self) -> u64 {
        let report: Json = serde_json::from_str(&self.get("/leader").expect("/leader responds").body).expect("JSON");
        report["validUntilBootMs"].as_u64().expect("the replica is the leader")
    }

    /// Returns each sample of `/metrics` as it is printed (`name{label="value"}`). Panics without a response.
    #[track_caller]
    pub fn metrics(&self) -> BTreeMap<String, f64> {
        samples(&self.scrape())
    }

    /// Sums the samples of `redleader_NAME` that carry these labels. Panics if the replica does not answer,
    /// or if it has no such series.
    #[track_caller]
    pub fn metric(&self, name: &str, labels: &[(&str, &str)]) -> f64 {
        value(&self.samples_of(name), name, labels)
    }

    /// Like [`Self::metric`], for a series that is created on first use.
    #[track_caller]
    pub fn optional_metric(&self, name: &str, labels: &[(&str, &str)]) -> Option<f64> {
        let family = format!("redleader_{}", name.trim_end_matches("_count").trim_end_matches("_sum"));
        assert!(DEFINITIONS.iter().any(|metric| metric.name == family), "there is no metric {family}");
        find(&self.samples_of(name), name, labels)
    }

    #[track_caller]
    fn samples_of(&self, name: &str) -> BTreeMap<String, f64> {
        let start = format!("redleader_{name}");
        samples(&self.scrape().split_inclusive('\n').filter(|line| line.starts_with(&start)).collect::<String>())
    }

    /// Retries while the process runs, because one that has just started does not listen yet.
    #[track_caller]
    fn scrape(&self) -> String {
        eventually(&format!("{} serves /metrics", self.identity), Duration::from_secs(20), || {
            assert!(self.is_running(), "{} has exited, and has no metrics", self.identity);
            self.get("/metrics").ok().filter(|response| response.status == 200).map(|response| response.body)
        })
    }

    /// Returns the log so far.
    pub fn log(&self) -> Vec<LogLine> {
        self.parsed().clone()
    }

    fn parsed(&self) -> MutexGuard<'_, Vec<LogLine>> {
        let mut parsed = lock(&self.parsed);
        let new = self.log_from(parsed.len());
        parsed.extend(new);
        parsed
    }

    /// Returns the log from line `index` on.
    pub fn log_from(&self, index: usize) -> Vec<LogLine> {
        self.process.stderr_from(index).iter().map(LogLine::parse).collect()
    }

    /// Returns the log lines with exactly this message.
    pub fn logged(&self, message: &str) -> Vec<LogLine> {
        self.parsed().iter().filter(|line| line.message() == message).cloned().collect()
    }

    /// Waits for a log line that `predicate` accepts, from the start of the log.
    #[track_caller]
    pub fn wait_for_log(&self, what: &str, deadline: Duration, predicate: impl Fn(&LogLine) -> bool) -> LogLine {
        let mut read = 0;
        eventually(&format!("{} logs {what}", self.identity), deadline, || {
            let lines = self.process.stderr_from(read);
            read += lines.len();
            lines.iter().map(LogLine::parse).find(&predicate)
        })
    }

    /// Waits for the n-th line (from 1) with exactly this message.
    #[track_caller]
    pub fn wait_for_message(&self, message: &str, n: usize, deadline: Duration) -> LogLine {
        let what = format!("{} logs {message:?} {n} times", self.identity);
        eventually(&what, deadline, || self.logged(message).into_iter().nth(n - 1))
    }

    /// Waits for its n-th election.
    #[track_caller]
    pub fn wait_elected(&self, n: usize, deadline: Duration) -> LogLine {
        self.wait_for_message("elected", n, deadline)
    }

    /// Waits until it reports `leader` as the holder.
    #[track_caller]
    pub fn wait_for_holder(&self, leader: &Self, deadline: Duration) {
        let what = format!("{} sees {} as the holder", self.identity, leader.identity);
        wait_until(&what, deadline, || self.leader_json()["holder"] == leader.identity());
    }

    /// Waits until one more round of extends has succeeded.
    #[track_caller]
    pub fn wait_for_extend(&self, deadline: Duration) {
        let extends = || self.metric("extend_attempts_total", &[("outcome", "ok")]);
        let before = extends();
        wait_until("an extend succeeds", deadline, || extends() > before);
    }

    /// Sends SIGTERM.
    pub fn term(&self) {
        self.process.signal(Signal::TERM);
    }

    /// Sends SIGKILL, and returns a boot time by which the process was dead.
    pub fn kill9(&self) -> u64 {
        self.process.kill()
    }

    /// Sends SIGSTOP, and waits until it has taken effect.
    pub fn stop(&self) {
        self.process.freeze();
        *lock(&self.stopped_at) = Some(boot_ms());
    }

    /// Sends SIGCONT.
    pub fn cont(&self) {
        *lock(&self.stopped_at) = None;
        self.process.signal(Signal::CONT);
    }

    /// Like [`Self::cont`], but waits until the log has the end of a leadership that expired during the stop. Without
    /// that line, a SIGKILL that follows at once would count as the end, long after the successor's election.
    #[track_caller]
    pub fn resume(&self) {
        self.cont();
        wait_until("the resumed replica still leads, or has logged its step-down", SOON, || {
            !self.has_open_term() || self.leads()
        });
    }

    /// Returns true between [`Self::stop`] and [`Self::cont`].
    pub fn is_stopped(&self) -> bool {
        lock(&self.stopped_at).is_some()
    }

    /// Waits for the exit, and returns the exit code, or 128 + n for signal n.
    #[track_caller]
    pub fn wait_exit(&self, deadline: Duration) -> i32 {
        self.process.wait_exit(deadline)
    }

    /// Returns true until the process has exited.
    pub fn is_running(&self) -> bool {
        self.process.ended().is_none()
    }

    /// Runs a subcommand of the same binary, such as `resign`, `drain` or `status`, against the replica's control
    /// socket.
    #[track_caller]
    pub fn command(&self, args: &[&str]) -> Output {
        run(args.first().copied().unwrap_or("redleader"), self.control_command(args), Duration::from_secs(30))
    }

    /// Like [`Self::command`], but does not wait for the subcommand to finish.
    pub fn begin(&self, args: &[&str]) -> Process {
        Process::start(args.first().copied().unwrap_or("redleader"), self.control_command(args))
    }

    fn control_command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(&self.binary);
        command.args(args).args(["--control", &self.control()]);
        // With this variable, `resign` does not wait, as in a wrapper's child. Tests observe the handover themselves.
        command.env("REDLEADER_OWN_CONTROL", self.control());
        command
    }

    /// Returns the time of the exit. A stopped process cannot act as leader, so if it is killed while stopped, this is
    /// the time of the SIGSTOP.
    fn end(&self) -> Option<u64> {
        let dead = self.process.ended().map(|(_, at)| at);
        dead.map(|dead| lock(&self.stopped_at).map_or(dead, |stopped| dead.min(stopped)))
    }

    /// Returns the time of the exit if a signal killed the process. Its last actions may be missing from the log.
    pub fn killed_at(&self) -> Option<u64> {
        let is_killed = self.process.ended().is_some_and(|(status, _)| status.signal().is_some());
        self.end().filter(|_| is_killed)
    }

    /// Returns true if it exited with code 0 without logging the end of a leadership.
    pub fn has_truncated_log(&self) -> bool {
        let is_clean_exit = !self.is_running() && self.wait_exit(Duration::from_secs(10)) == 0;
        is_clean_exit && self.has_open_term()
    }

    /// Returns true if the log has an election without the end of that leadership.
    fn has_open_term(&self) -> bool {
        terms(&self.identity, &self.log(), None).iter().any(|term| term.end.is_none())
    }

    /// Returns the replica's leaderships so far, for the checker.
    pub fn track(&self) -> Track {
        let end = self.end();
        // The exit can be noticed before the last lines are read, and would be mistaken for the end of the leadership.
        if end.is_some() {
            self.process.wait_exit(Duration::from_secs(10));
        }
        let terms = terms(&self.identity, &self.log(), end);
        Track { who: format!("{}#{}", self.identity, self.pid()), terms }
    }
}

/// Extracts the leaderships from a log. A leadership without a logged end lasts until the process exits at `ended`.
pub fn terms(who: &str, log: &[LogLine], ended: Option<u64>) -> Vec<Term> {
    let mut terms: Vec<Term> = Vec::new();
    for line in log {
        let at = line.at();
        let token = line.number("token").unwrap_or(0);
        match line.message() {
            "elected" => terms.push(Term { who: who.to_owned(), token, start: at, end: None }),
            "stepped down" => {
                if let Some(term) = terms.iter_mut().rfind(|term| term.token == token && term.end.is_none()) {
                    term.end = Some(at);
                }
            }
            _ => {}
        }
    }
    for term in terms.iter_mut().filter(|term| term.end.is_none()) {
        term.end = ended.map(|end| end.max(term.start));
    }
    terms
}
