//! No deadline, signal or probe waits for a log that is not being read.
//!
//! A fleet is two wrappers of one lock with their own three nodes, and the stderr of each wrapper is full. Faults are
//! injected into the leader or the nodes, one at a time. After each fault a witness has to write again.

mod stderr;
pub mod terminal;

use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::Signal;
use stderr::{Reader, Stderr};
use terminal::Terminal;
use test_support::wait::within;
use test_support::witness::{
    Background, Witness, Written, exists, interleaved, program_after_setup, signal, watchdog, watchdog_below,
};
use test_support::{
    LONG, Replica, ReplicaOptions, Rng, Servers, assert_safe, binary, boot_ms, eventually, figure, let_time_pass,
    mutant_binary, scale, stays_true, wait_until,
};

const TTL: Duration = Duration::from_secs(2);
const SETTINGS: [&str; 12] = [
    "--ttl",
    "2s",
    "--grace",
    "800ms",
    "--node-timeout",
    "200ms",
    "--connect-timeout",
    "500ms",
    "--stop-timeout",
    "1s",
    "--on-exit",
    "release",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    KillWrapper,
    StopWrapper,
    StopNodes,
    Term,
    TermStorm,
    KillProgram,
    StopProgram,
    KillWatchdog,
    StopWatchdog,
    StopOneNode,
}

impl Fault {
    const ALL: [Self; 10] = [
        Self::KillWrapper,
        Self::StopWrapper,
        Self::StopNodes,
        Self::Term,
        Self::TermStorm,
        Self::KillProgram,
        Self::StopProgram,
        Self::KillWatchdog,
        Self::StopWatchdog,
        Self::StopOneNode,
    ];
    /// The faults in which the lock is lost while the job is still running.
    const LOSSES: [Self; 2] = [Self::StopWrapper, Self::StopNodes];
}

struct Fleet<'a> {
    lock: String,
    level: &'static str,
    reader: Reader,
    program: &'a Path,
    /// The longest time from SIGTERM to exit, as the wrapper logs it.
    bound: Duration,
    nodes: Servers,
    witness: Witness,
    slots: Vec<(Stderr, Replica)>,
    history: Vec<String>,
}

impl<'a> Fleet<'a> {
    fn start(reader: Reader, level: &'static str, program: &'a Path, bound: Duration) -> Self {
        let witness = if program == binary() { Witness::new() } else { Witness::unchecked() };
        let nodes = Servers::start(3);
        let lock = format!("unread-{reader:?}-{level}");
        let mut fleet =
            Self { lock, level, reader, program, bound, nodes, witness, slots: Vec::new(), history: Vec::new() };
        for slot in 0..2 {
            let slot = fleet.slot(slot);
            fleet.slots.push(slot);
        }
        fleet
    }

    fn slot(&self, slot: usize) -> (Stderr, Replica) {
        let (stderr, words) = (Stderr::new(self.reader), self.witness.words());
        let options = ReplicaOptions::new(&self.lock, &slot.to_string(), &self.nodes.urls()).args(SETTINGS);
        let options = options.args(["--log-level", self.level]).child(words.iter().map(String::as_str));
        let replica = stderr.redirect(options, self.program).start();
        (stderr, replica)
    }

    /// Waits until the witness of any replica writes.
    #[track_caller]
    fn wait_for_write(&self) -> Written {
        let now = boot_ms() * 1000;
        eventually(&format!("{}: a job writes after {:?}", self.lock, self.history.last()), LONG, || {
            self.witness.lines().pop().filter(|line| line.at_us > now)
        })
    }

    fn inject(&mut self, fault: Fault, rng: &mut Rng) {
        let written = self.wait_for_write();
        self.slots.iter().for_each(|(stderr, _)| stderr.fill());
        let_time_pass("a random offset from extends and writes", rng.duration(Duration::ZERO, TTL / 4));
        let slot: usize = written.identity.parse().unwrap();
        self.history.push(format!("{} {fault:?} of {slot} with token {}", boot_ms(), written.token));
        let replica = &self.slots[slot].1;
        match fault {
            Fault::KillWrapper => {
                replica.kill9();
                self.slots[slot] = self.slot(slot);
            }
            Fault::StopWrapper => {
                replica.stop();
                let_time_pass("the wrapper is stopped", rng.duration(TTL * 3 / 2, TTL * 5 / 2));
                replica.cont();
            }
            Fault::StopNodes => {
                self.nodes.iter().for_each(|node| node.stop());
                let_time_pass("the nodes are stopped", rng.duration(TTL, TTL * 2));
                self.nodes.iter().for_each(|node| node.cont());
            }
            Fault::StopOneNode => pause_process(rng.pick(&self.nodes).pid(), rng),
            Fault::StopProgram => pause_process(written.pid, rng),
            Fault::KillProgram => signal(written.pid, Signal::KILL),
            Fault::KillWatchdog | Fault::StopWatchdog => {
                // The watchdog may have exited in the meantime.
                let Some(pid) = watchdog_below(replica.pid()) else { return };
                signal(pid, if fault == Fault::KillWatchdog { Signal::KILL } else { Signal::STOP });
                // Nothing is guaranteed if the wrapper fails before this: docs/guides/process-wrapper.md,
                // "Limits".
                wait_until("the wrapper reaps the watchdog", LONG, || !exists(pid));
            }
            Fault::TermStorm => {
                (0..rng.between(2, 20)).for_each(|_| replica.term());
                replica.wait_exit(LONG);
                self.slots[slot] = self.slot(slot);
            }
            Fault::Term => {
                let signalled_at = boot_ms();
                replica.term();
                let code = ended_within(replica, signalled_at, self.bound);
                assert_eq!(code, Some(0), "{}: {:?}", self.lock, self.history);
                self.slots[slot] = self.slot(slot);
            }
        }
    }
}

fn pause_process(pid: u32, rng: &mut Rng) {
    signal(pid, Signal::STOP);
    let_time_pass("a process is stopped", rng.duration(TTL / 10, TTL));
    signal(pid, Signal::CONT);
}

impl Drop for Fleet<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // The logs of the replicas cannot be read.
            let slots: Vec<_> = self.slots.iter().map(|(_, replica)| replica.leader_json()).collect();
            println!("{}: {:#?} {slots:#?}", self.lock, self.history);
        }
    }
}

/// Asserts that the process exits within `bound` after `signalled_at`, and returns the exit code.
#[track_caller]
fn ended_within(replica: &Replica, signalled_at: u64, bound: Duration) -> Option<i32> {
    let (status, at) = eventually("the process ends after SIGTERM", bound * 2, || replica.process().ended());
    let took = at - signalled_at;
    assert!(u128::from(took) <= bound.as_millis(), "exited {took} ms after SIGTERM; the logged bound is {bound:?}");
    status.code()
}

/// Returns the shutdown bound that a wrapper with these settings logs at startup. Users configure their supervisors
/// with it.
fn printed_bound(program: &Path) -> Duration {
    let nodes = Servers::start(1);
    let options = ReplicaOptions::new("bound", "a", &nodes.urls()).args(SETTINGS).binary(program.to_owned());
    let replica = options.child(["true"]).start();
    let line = replica.wait_for_message("work is guarded", 1, LONG);
    let printed = line.text("ladder").rsplit(' ').next().unwrap();
    humantime::parse_duration(printed).or_else(|_| seconds(printed)).unwrap()
}

/// Parses a duration such as `2.675s`.
fn seconds(text: &str) -> Result<Duration, std::num::ParseFloatError> {
    text.trim_end_matches('s').parse().map(Duration::from_secs_f64)
}

/// Injects the faults into a new fleet in random order. Returns the lines that were written after a line of a later
/// leadership.
fn late_lines(reader: Reader, level: &'static str, program: &Path, mut faults: Vec<Fault>) -> Vec<Written> {
    let mut fleet = Fleet::start(reader, level, program, printed_bound(program));
    let mut rng = Rng::seeded(&fleet.lock);
    while !faults.is_empty() && interleaved(&fleet.witness.lines()).is_empty() {
        let fault = faults.swap_remove(rng.index(faults.len()));
        fleet.inject(fault, &mut rng);
    }
    fleet.wait_for_write();
    println!("{}: {:#?}", fleet.lock, fleet.history);
    interleaved(&fleet.witness.lines())
}

#[test]
#[ignore = "needs redis"]
fn an_unread_log_never_lets_two_jobs_overlap() {
    std::thread::scope(|scope| {
        for reader in Reader::ALL {
            scope.spawn(move || {
                for level in scale().pick(&["trace"][..], &["trace", "info"]) {
                    let late = late_lines(reader, level, &binary(), Fault::ALL.repeat(scale().pick(1, 200)));
                    assert_safe!(late.is_empty(), "a former leader worked after its successor: {late:?}");
                }
            });
        }
    });
}

#[test]
#[ignore = "needs mutants"]
fn the_faults_detect_a_wrapper_that_kills_too_late() {
    let late = late_lines(Reader::Nobody, "info", &mutant_binary("LateKill"), Fault::LOSSES.repeat(10));
    assert!(!late.is_empty(), "the faults did not detect the mutant");
}

/// A sidecar's log is full from the start. It is elected, stops on request, and later logs the number of dropped lines.
#[test]
#[ignore = "needs redis"]
fn dropped_lines_are_counted_and_reported_once_the_log_is_read() {
    let nodes = Servers::start(1);
    let stderr = Stderr::new(Reader::Nobody);
    stderr.fill();
    // Each extend logs the lock's name, and JSON doubles each backslash, so about 55 extends fill the log's queue.
    let lock = "\\".repeat(500);
    // The extend interval cannot be shorter than the node timeout, which has to allow for late replies on a busy host.
    let settings = ["--ttl", "2s", "--node-timeout", "100ms", "--renew-every", "100ms", "--log-level", "trace"];
    let options = ReplicaOptions::new(&lock, "a", &nodes.urls()).args(settings);
    let replica = stderr.redirect(options, &binary()).start();
    let wait_for = |what: &str, holds: &dyn Fn() -> bool| {
        let found = within(LONG, || holds().then_some(()));
        assert!(found.is_some(), "timed out waiting for: {what}; /readyz: {:?}", replica.readyz());
    };
    wait_for("it leads", &|| replica.leads());
    let dropped = || replica.metric("log_lines_dropped_total", &[]);
    wait_for("lines are dropped", &|| dropped() > 0.0);
    stays_true("it keeps leading for longer than its TTL", TTL * 6 / 5, || {
        let (status, body) = replica.readyz();
        assert_eq!(status, 200, "it stopped leading while its log was full; /readyz: {body}");
        true
    });
    let mut bound = None;
    let reported = stderr.read_until("the log reports the missing lines", LONG, |line| {
        let line: serde_json::Value = serde_json::from_str(line).unwrap_or_default();
        bound = bound.or_else(|| seconds(line["stops_within"].as_str()?).ok());
        line["lines"].as_u64().filter(|_| line["message"].as_str().is_some_and(|message| message.contains("dropped")))
    });
    assert!(reported as f64 <= dropped() && reported > 0, "{reported} of {}", dropped());
    stderr.fill();
    let signalled_at = boot_ms();
    replica.term();
    assert_eq!(ended_within(&replica, signalled_at, bound.expect("the bound is logged at startup")), Some(0));
    wait_until("the lock is released", LONG, || nodes.values(&lock) == [None]);
}

/// The watchdog runs in the background of a terminal that stops background processes when they write.
#[test]
#[ignore = "needs redis"]
fn a_terminal_that_stops_background_output_keeps_no_job_alive() {
    let (nodes, witness, terminal) = (Servers::start(1), Witness::new(), Terminal::new());
    let [program, file] = witness.words();
    // The shell is the session leader, and outlives the wrapper.
    let inside = "stty tostop; \"$PROGRAM\" \"$@\" & wait; sleep 600";
    let setup = format!("exec setsid --ctty sh -c '{inside}' sh \"$@\" <{0} >{0} 2>{0}", terminal.path().display());
    let options = ReplicaOptions::new("tostop", "a", &nodes.urls()).args(SETTINGS).child([&*program, &*file]);
    let shell = program_after_setup(options, &setup, &binary()).start();
    let job = witness.wait_written(0, LONG).pid;
    let wrapper = Background::child_of(shell.pid());
    // Without the wrapper the watchdog would have no job control, and the terminal would not stop it.
    signal(wrapper.0, Signal::STOP);
    let stopped = boot_ms();
    wait_until("the job is dead", TTL * 5, || !exists(job));
    figure("tostop", &format!("the job was dead {} ms after its wrapper was stopped", boot_ms() - stopped));
}

#[test]
#[ignore = "needs mutants"]
fn a_panic_ends_job_and_process_although_the_log_is_not_read() {
    let (nodes, witness, stderr) = (Servers::start(1), Witness::new(), Stderr::new(Reader::Nobody));
    let [program, file] = witness.words();
    let options = ReplicaOptions::new("unread-panic", "a", &nodes.urls()).args(SETTINGS).child([&*program, &*file]);
    let mutant: PathBuf = mutant_binary("PanicOnDrain");
    let replica = stderr.redirect(options, &mutant).start();
    let job = witness.wait_written(0, LONG).pid;
    let watchdog_pid = watchdog(&replica);
    stderr.fill();
    // The mutant panics on `drain`.
    let mut drain = std::process::Command::new(&mutant);
    drain.args(["drain", "--control", &replica.control()]);
    let _ = test_support::run("drain", drain, LONG);
    eventually("the process has ended", LONG, || replica.process().ended().map(|(status, _)| status.code()))
        .filter(|code| *code == 70)
        .expect("exit code 70 after a panic");
    wait_until("the job and the watchdog exit", LONG, || !exists(job) && !exists(watchdog_pid));
}
