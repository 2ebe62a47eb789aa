//! Runs a program of examples/singleton on two replicas under faults, and checks the units of work in its log.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::Signal;

use crate::wait::wall_micros;
use crate::{
    LONG, Port, Postgres, Process, Repeated, Replica, ReplicaOptions, Servers, assert_safe, cache, eventually, figure,
    let_time_pass, repository, wait_until,
};

/// The number of messages that [`Queue`] adds at once.
const BURST: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    Resign,
    /// Both processes get SIGTERM at once, which is worse than the order of a native sidecar.
    Terminate,
    KillSidecar,
    KillApp,
    StopSidecar,
}

impl Fault {
    pub const ALL: [Self; 5] = [Self::Resign, Self::Terminate, Self::KillSidecar, Self::KillApp, Self::StopSidecar];
}

/// Returns Python with the client, and the libraries and modules of the examples.
pub fn python() -> Command {
    let paths =
        [cache().join("singleton"), repository().join("clients/python"), repository().join("examples/singleton")];
    let mut command = Command::new("python3");
    command.arg("-B").current_dir(repository()).env("PYTHONPATH", std::env::join_paths(paths).unwrap());
    command
}

/// Starts a database with the fence and the tables of the examples.
pub fn database() -> Postgres {
    let postgres = Postgres::start();
    install_schema(&postgres);
    postgres
}

/// Creates the fence and the tables of the examples.
pub fn install_schema(postgres: &Postgres) {
    postgres.query(include_str!("../../../deploy/fencing/postgresql.sql"));
    postgres.query(include_str!("../../../examples/singleton/schema.sql"));
}

/// Asserts that a schedule with a slot every `seconds` has committed no slot twice, and has skipped none.
#[track_caller]
pub fn assert_each_slot_once(postgres: &Postgres, seconds: u32) {
    let repeated = postgres.query("SELECT count(*) - count(DISTINCT slot) FROM reports");
    assert_safe!(repeated == "0", "{repeated} slots were committed twice");

    let due = format!("extract(epoch FROM max(slot) - min(slot)) / {seconds} + 1");
    assert_eq!(postgres.query(&format!("SELECT count(*) = {due} FROM reports")), "t", "a slot is missing");
}

/// One run of a slot, step or message. The times are seconds on the wall clock.
#[derive(Clone, Copy, Debug)]
pub struct Unit {
    number: u64,
    pod: usize,
    began: f64,
    /// The time of its end or its last heartbeat. Without either, it is the time by which its process was dead, or the
    /// beginning of a running unit.
    ended: f64,
    is_finished: bool,
}

struct Pod {
    options: ReplicaOptions,
    sidecar: Replica,
    app: Process,
}

pub struct Trial {
    pods: [Pod; 2],
    program: Box<dyn Fn() -> Command>,
    /// The units of the apps that have exited.
    earlier: Vec<Unit>,
    /// The number of apps that were killed, or that exited in the middle of a unit.
    killed_apps: usize,
    /// The duration of a unit, if it outlasts the validity.
    long_unit: Option<Duration>,
}

/// Starts a program next to a sidecar.
pub fn start_app(mut command: Command, sidecar: &Replica) -> Process {
    command.env("REDLEADER_URL", format!("http://{}", sidecar.address()));
    Process::start(&format!("the app of {}", sidecar.identity()), command)
}

impl Trial {
    /// Starts two pods. `words` are Python's arguments, and `env` has the address of the app's data.
    pub fn start(words: &'static str, env: (&'static str, String), options: impl Fn(&str) -> ReplicaOptions) -> Self {
        let program = Box::new(move || {
            let mut command = python();
            command.args(words.split(' ')).env(env.0, &env.1).env("SCHEDULE", "* * * * * *");
            command
        });
        let pods = ["a", "b"].map(|name| {
            let options = options(name).port(&Arc::new(Port::claim()));
            let sidecar = options.clone().start();
            Pod { app: start_app(program(), &sidecar), sidecar, options }
        });
        Self { pods, program, earlier: Vec::new(), killed_apps: 0, long_unit: None }
    }

    /// Prepares for units that outlast the validity, and log heartbeats. An app may exit in the middle of one.
    #[must_use]
    pub fn with_long_units(self, unit: Duration) -> Self {
        Self { long_unit: Some(unit), ..self }
    }

    /// Parses the lines `TIME begin KIND NUMBER`, `TIME busy` and `TIME end …` of a pod's present app.
    fn units_of(&self, pod: usize) -> Vec<Unit> {
        // The end of a running unit may not have been read yet, so only its beginning is certain.
        let died = self.pods[pod].app.ended().map(|_| wall_micros() as f64 / 1e6);
        let mut units: Vec<Unit> = Vec::new();
        for line in self.pods[pod].app.stderr() {
            match Vec::from_iter(line.text.split([' ', '-']))[..] {
                [time, "begin", _, number, ..] => {
                    let began = time.parse().unwrap();
                    let ended = died.unwrap_or(began);
                    units.push(Unit { number: number.parse().unwrap(), pod, began, ended, is_finished: false });
                }
                [time, "busy"] => units.last_mut().unwrap().ended = time.parse().unwrap(),
                [time, "end", ..] => {
                    let unit = units.last_mut().unwrap();
                    unit.ended = time.parse().unwrap();
                    unit.is_finished = true;
                }
                _ => {}
            }
        }
        units
    }

    /// Waits until a leader's app has begun this many more units, or is in a long one, and returns its pod.
    pub fn wait_for_units(&self, count: usize) -> usize {
        let before = [0, 1].map(|pod| self.units_of(pod).len());
        let works = |pod: &usize| {
            let has_worked = match self.long_unit {
                Some(_) => self.running_unit(*pod).is_some(),
                None => self.units_of(*pod).len() >= before[*pod] + count,
            };
            let sidecar = &self.pods[*pod].sidecar;
            has_worked && !sidecar.is_stopped() && sidecar.leads()
        };
        eventually("a leader works", 2 * LONG, || (0..2).find(works))
    }

    fn running_unit(&self, pod: usize) -> Option<Unit> {
        if self.pods[pod].app.ended().is_some() {
            return None;
        }
        self.units_of(pod).pop().filter(|unit| !unit.is_finished)
    }

    /// Waits until a former leader's long unit is over, and restarts its app if that has exited, as the kubelet does.
    fn wait_for_long_unit(&mut self, pod: usize) {
        let Some(duration) = self.long_unit else { return };
        wait_until("the former leader's unit is over", LONG + duration, || self.running_unit(pod).is_none());

        if self.pods[pod].app.ended().is_some() {
            assert_eq!(self.pods[pod].app.wait_exit(LONG), 1);
            self.killed_apps += 1;
            self.restart_app(pod);
        }
    }

    /// Injects a fault into the leader in the middle of a unit, and heals it once a leader works again.
    pub fn inject(&mut self, fault: Fault) {
        let pod = self.wait_for_units(1);
        let Pod { sidecar, app, .. } = &self.pods[pod];
        match fault {
            Fault::Resign => assert_eq!(sidecar.command(&["resign"]).code, 0),
            Fault::Terminate => {
                sidecar.term();
                app.signal(Signal::TERM);
                assert_eq!(sidecar.wait_exit(LONG), 0);
                if app.wait_exit(LONG) != 0 {
                    assert!(self.long_unit.is_some(), "the app has failed: {:?}", app.stderr());
                    self.killed_apps += 1;
                }
                self.restart_app(pod);
            }
            Fault::KillSidecar => _ = sidecar.kill9(),
            Fault::KillApp => {
                app.kill();
                self.killed_apps += 1;
                self.restart_app(pod);
            }
            Fault::StopSidecar => sidecar.stop(),
        }
        if matches!(fault, Fault::Resign | Fault::KillSidecar | Fault::StopSidecar) {
            self.wait_for_long_unit(pod);
        }

        // A former leader that still consumes can overlap with its successor only in a burst of messages.
        self.wait_for_units(if fault == Fault::StopSidecar { BURST + 1 } else { 2 });
        let Pod { sidecar, options, .. } = &mut self.pods[pod];
        match fault {
            Fault::Terminate | Fault::KillSidecar => *sidecar = options.clone().start(),
            Fault::StopSidecar => sidecar.cont(),
            Fault::Resign | Fault::KillApp => {}
        }
    }

    /// Stalls the backend until the lock has expired. `set_stalled` begins and ends that.
    pub fn stall_backend(&mut self, ttl: Duration, set_stalled: impl Fn(bool)) {
        let pod = self.wait_for_units(1);
        set_stalled(true);
        let_time_pass("the lock expires", ttl);
        wait_until("the leader steps down", LONG, || !self.pods[pod].sidecar.leads());
        self.wait_for_long_unit(pod);
        set_stalled(false);
        self.wait_for_units(2);
    }

    fn restart_app(&mut self, pod: usize) {
        self.earlier.extend(self.units_of(pod));
        self.pods[pod].app = start_app((self.program)(), &self.pods[pod].sidecar);
    }

    fn units(&self) -> Vec<Unit> {
        [self.earlier.clone(), self.units_of(0), self.units_of(1)].concat()
    }

    /// Returns the number of apps that were killed, or that exited in the middle of a unit.
    pub fn killed_apps(&self) -> usize {
        self.killed_apps
    }

    /// Returns the numbers of the finished units.
    pub fn finished(&self) -> BTreeSet<u64> {
        self.units().iter().filter(|unit| unit.is_finished).map(|unit| unit.number).collect()
    }

    /// Returns the numbers that were skipped or abandoned.
    pub fn lost(&self) -> Vec<u64> {
        let finished = self.finished();
        let first = self.units().iter().map(|unit| unit.number).min().unwrap();
        (first..*finished.last().unwrap()).filter(|number| !finished.contains(number)).collect()
    }

    /// Returns the units that began while the other replica worked.
    pub fn overlapping(&self) -> Vec<Unit> {
        let units = self.units();
        let overlaps = |unit: &Unit| {
            units.iter().any(|other| other.pod != unit.pod && (other.began..other.ended).contains(&unit.began))
        };
        units.iter().copied().filter(overlaps).collect()
    }

    /// Asserts that no unit was lost or overlapped, and that only a killed app repeated one.
    #[track_caller]
    pub fn assert_correct(&self, what: &str) {
        assert_safe!(self.overlapping().is_empty(), "{what}: two replicas worked: {:?}", self.overlapping());
        assert_safe!(self.lost().is_empty(), "{what}: lost {:?}", self.lost());

        let units = self.units();
        let distinct = BTreeSet::from_iter(units.iter().map(|unit| unit.number)).len();
        let repeated = units.len() - distinct;
        assert!(repeated <= self.killed_apps, "{what}: {units:?}");
        figure(what, &format!("{distinct} units, none lost or overlapping; {repeated} begun again after a kill"));
    }
}

/// The consumer's Redis stream. Its messages come in bursts, so the consumer is both busy and idle.
pub struct Queue {
    url: String,
    producer: Repeated<usize>,
    _server: Arc<Servers>,
}

impl Queue {
    pub fn start() -> Self {
        let server = Arc::new(Servers::start(1));
        let shared = Arc::clone(&server);
        let producer = Repeated::start(Duration::from_secs(4), move |sent: &mut usize| {
            for _ in 0..BURST {
                *sent += 1;
                shared[0].cli(&["XADD", "orders", &format!("{sent}-0"), "item", "book"]);
            }
        });
        Self { url: server[0].url(), producer, _server: server }
    }

    pub fn env(&self) -> (&'static str, String) {
        ("QUEUE_URL", self.url.clone())
    }

    /// Stops adding messages, and waits until the trial has handled every one.
    #[track_caller]
    pub fn drain(self, trial: &Trial) {
        let sent = self.producer.finish();
        wait_until("every message is handled", 2 * LONG, || trial.finished().len() == sent);
    }
}
