//! Handovers with default flags, in which CMD is a real init, process manager or worker pool.

use std::collections::BTreeSet;

use test_support::{ReplicaOptions, SOON, Server, Servers, TempDir, boot_ms, figure, repository, scale, wait_until};

use super::{DEFAULT_TIMERS, FROM_PARENT, SIGNALLING_THE_REST, printed, store, wait_printed, words};
use crate::callers::at_fixed_rate;
use crate::journal::Journal;
use crate::nodes::{lock, start_nodes};
use crate::pod::{Pod, Template};

/// The app's time between its signal and the save, in which a second signal or a stopped database loses the writes.
const SAVE_MS: u64 = 300;
/// The number of jobs that a Celery worker queues when it is ready.
pub(super) const JOBS: usize = 3;

/// A function that returns the command line of a program that runs the app, for a shared directory and an address.
type Launcher = fn(&TempDir, &str) -> Vec<String>;

#[derive(Clone, Copy, Debug)]
pub(super) enum Start {
    Directly,
    /// From a shell script without `exec`.
    InScript,
}

impl Start {
    fn command(self, command: Vec<String>) -> Vec<String> {
        match self {
            Self::Directly => command,
            Self::InScript => [words(&["sh", "-c", "\"$@\"; exit $?", "sh"]), command].concat(),
        }
    }
}

fn handovers() -> usize {
    scale().pick(2, 20)
}

fn app(directory: &TempDir, address: &str) -> Vec<String> {
    store(address, &directory.join("data/writes"), SAVE_MS)
}

fn tini(directory: &TempDir, address: &str) -> Vec<String> {
    [words(&["tini", "--"]), app(directory, address)].concat()
}

fn dumb_init(directory: &TempDir, address: &str) -> Vec<String> {
    [words(&["dumb-init"]), app(directory, address)].concat()
}

/// npm forwards the signal to the shell that runs its script, which `exec` replaces with the app.
fn npm(directory: &TempDir, address: &str) -> Vec<String> {
    directory.write("package.json", r#"{"scripts": {"start": "exec"}}"#);
    let path = directory.path().to_str().unwrap();
    let npm =
        ["npm", "start", "--silent", "--no-update-notifier", "--offline", "--prefix", path, "--cache", path, "--"];
    [words(&npm), app(directory, address)].concat()
}

/// supervisord stops the app before the database to which the app saves.
fn supervisord(directory: &TempDir, address: &str) -> Vec<String> {
    let (path, socket) = (directory.path().display(), directory.join("database.sock"));
    let config = format!(
        "[supervisord]\nnodaemon=true\nsilent=true\nlogfile={path}/log\npidfile={path}/pid\nchildlogdir={path}\n\
         [program:database]\npriority=1\nstartsecs=0\n\
         environment=LC_ALL=C\n\
         command=redis-server --port 0 --unixsocket {} --dir {path} --appendonly yes --appenddirname data\n\
         [program:app]\npriority=2\nstartsecs=0\nstdout_logfile=/dev/fd/1\nstdout_logfile_maxbytes=0\n\
         stderr_logfile=/dev/fd/2\nstderr_logfile_maxbytes=0\ncommand={}\n",
        socket.display(),
        store(address, &socket, SAVE_MS).join(" ")
    );
    words(&["supervisord", "-c", directory.write(&format!("{address}.conf"), &config).to_str().unwrap()])
}

/// Starts the leader `a` and the standby `b`.
fn pair(template: Template, nodes: &Servers, child: impl Fn(&str) -> Vec<String>) -> [Pod; 2] {
    let start = |identity| template.start_around(ReplicaOptions::new(&lock(), identity, &nodes.urls()), &child);
    let leader = start("a");
    leader.sidecar.wait_elected(1, SOON);
    let standby = start("b");
    standby.wait_for_holder(&leader);
    [leader, standby]
}

/// Returns the leader of a round, its successor, and the number of leaderships that the leader has had so far.
fn roles(pods: &[Pod; 2], round: usize) -> (&Pod, &Pod, usize) {
    (&pods[round % 2], &pods[1 - round % 2], round / 2 + 1)
}

/// Returns the lines of all files in the shared data directory. Redis's append-only file has a line for each value.
fn saved(directory: &TempDir) -> BTreeSet<String> {
    let files = std::fs::read_dir(directory.join("data")).unwrap();
    let bytes: Vec<u8> = files.flat_map(|file| std::fs::read(file.unwrap().path()).unwrap()).collect();
    String::from_utf8_lossy(&bytes).lines().map(str::to_owned).collect()
}

fn loses_no_write(name: &str, launcher: Launcher, start: Start) {
    let (nodes, directory) = (start_nodes(), TempDir::new());
    std::fs::create_dir(directory.join("data")).unwrap();
    let pods = pair(DEFAULT_TIMERS, &nodes, |address| start.command(launcher(&directory, address)));
    let callers = at_fixed_rate(&pods.each_ref().map(Pod::address), 4);
    let mut slowest = 0;
    for round in 0..handovers() {
        let (leader, _, count) = roles(&pods, round);
        let began = leader.resign().at();
        slowest = slowest.max(leader.sidecar.wait_for_message("stepped down", count, SOON).at() - began);
        callers.first_success_after(boot_ms());
        // On a slow host, a request could otherwise be held through several handovers, and reach the hold limit.
        let holds_none = |pod: &Pod| pod.sidecar.metric("proxy_held_requests", &[]) < 1.0;
        wait_until("the held requests are served", SOON, || pods.iter().all(holds_none));
        leader.command(&["drain", "--undo"]);
    }
    let calls = callers.finish_without_failure();
    let (last, other, count) = roles(&pods, handovers());
    other.command(&["drain"]);
    last.resign();
    last.sidecar.wait_for_message("stepped down", count, SOON);

    let saved = saved(&directory);
    let lost = calls.successes().filter(|call| !saved.contains(&call.id.to_string())).count();
    assert_eq!(lost, 0, "lost writes, of {} that were acknowledged", calls.0.len());
    for Pod { sidecar, .. } in &pods {
        let stops = sidecar.logged("stepped down").len();
        wait_printed(sidecar, "saved", stops);
        assert_eq!(printed(sidecar, "signal"), vec![FROM_PARENT; stops]);
        assert!(sidecar.logged(SIGNALLING_THE_REST).is_empty());
    }
    Journal::check_no_overlap(&pods);
    let text = format!("0 of {} writes lost in {} handovers, slowest stop {slowest} ms", calls.0.len(), handovers());
    figure(&format!("stop of {name} ({start:?})"), &text);
}

/// Returns the command line of a Celery worker for `tests/programs/apps/jobs.py`.
pub(super) fn celery(broker: &Server, start: Start) -> Vec<String> {
    let apps = repository().join("tests/programs/apps");
    let environment = ["env", &format!("BROKER_URL={}", broker.url()), &format!("PYTHONPATH={}", apps.display())];
    let celery = ["/usr/bin/python3", "-B", "-m", "celery", "--app=jobs", "worker", &format!("--concurrency={JOBS}")];
    start.command(words(&[&environment[..], &celery, &["--without-mingle"]].concat()))
}

fn loses_no_job(start: Start) {
    let nodes = start_nodes();
    let brokers = Servers::start(1);
    let broker = &brokers[0];
    let command = celery(broker, start);
    let pods = pair(Template { protocol: None, ..DEFAULT_TIMERS }, &nodes, |_| command.clone());
    let length = |list| usize::try_from(broker.cli(&["LLEN", list]).int().unwrap()).unwrap();
    for round in 0..handovers() {
        let ((leader, _, count), jobs) = (roles(&pods, round), (round + 1) * JOBS);
        wait_until("the worker runs its jobs", SOON * 3, || length("started") == jobs);
        leader.resign();
        // Celery prints this line for each SIGTERM.
        wait_printed(&leader.sidecar, "worker: Warm shutdown", count);
        broker.cli(&[&["RPUSH", "proceed"][..], &["go"; JOBS]].concat());
        leader.sidecar.wait_for_message("stepped down", count, SOON);
        assert_eq!(length("finished"), jobs, "finished jobs");
        assert_eq!(printed(&leader.sidecar, "worker: Warm shutdown").len(), count);
        assert!(leader.sidecar.logged(SIGNALLING_THE_REST).is_empty());
        leader.command(&["drain", "--undo"]);
    }
    let text = format!("0 of {} running jobs lost in {} handovers", handovers() * JOBS, handovers());
    figure(&format!("stop of Celery ({start:?})"), &text);
}

#[test]
#[ignore = "needs python, tini"]
fn tini_loses_no_write() {
    loses_no_write("tini", tini, Start::Directly);
}

#[test]
#[ignore = "needs python, tini"]
fn tini_in_a_script_loses_no_write() {
    loses_no_write("tini", tini, Start::InScript);
}

#[test]
#[ignore = "needs dumb-init, python"]
fn dumb_init_loses_no_write() {
    loses_no_write("dumb-init", dumb_init, Start::Directly);
}

#[test]
#[ignore = "needs dumb-init"]
fn dumb_init_in_a_script_loses_no_write() {
    loses_no_write("dumb-init", dumb_init, Start::InScript);
}

#[test]
#[ignore = "needs npm, python"]
fn npm_loses_no_write() {
    loses_no_write("npm", npm, Start::Directly);
}

#[test]
#[ignore = "needs npm"]
fn npm_in_a_script_loses_no_write() {
    loses_no_write("npm", npm, Start::InScript);
}

#[test]
#[ignore = "needs supervisord"]
fn supervisord_loses_no_write() {
    loses_no_write("supervisord", supervisord, Start::Directly);
}

#[test]
#[ignore = "needs supervisord"]
fn supervisord_in_a_script_loses_no_write() {
    loses_no_write("supervisord", supervisord, Start::InScript);
}

#[test]
#[ignore = "needs celery"]
fn celery_loses_no_job() {
    loses_no_job(Start::Directly);
}

#[test]
#[ignore = "needs celery"]
fn celery_in_a_script_loses_no_job() {
    loses_no_job(Start::InScript);
}
