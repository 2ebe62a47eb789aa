//! The handover of a task in each client and the CPU time of an idle pod, alongside the last release, a PostgreSQL
//! advisory lock and a go-redsync mutex.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;

use crate::numbers::{Taken, short, table};
use crate::page::Text;
use crate::process::threads_busy_ms;
use crate::release::{binaries, not_measured};
use test_support::executions::{self, Execution, overlapping};
use test_support::go_client::go_app;
use test_support::job_clients::{java_app, node_app};
use test_support::python_client::{installed, python};
use test_support::singleton::start_app;
use test_support::wait::wall_micros;
use test_support::{
    Flavour, HttpConnection, LONG, Port, Postgres, Process, Released, Replica, ReplicaOptions, Servers, assert_safe,
    eventually, let_time_pass, repository, scale,
};

const TITLE: &str = "Handover of a task";
const OPTIONS: &str = r#"{"fast_handover": true, "stalls_after": 600}"#;
/// The forms of a task in `idle.py`.
const FORMS: [&str; 2] = ["thread", "coroutine"];
const IDLE_TIME: Duration = Duration::from_secs(60);

/// A version of the sidecar and the client, with the keyword arguments of its task in JSON.
struct Version {
    name: &'static str,
    sidecar: PathBuf,
    client: PathBuf,
}

struct Sidecar {
    replica: Replica,
    control: Port,
}

struct Pod {
    app: Process,
    /// The apps of the advisory lock and of go-redsync have none.
    sidecar: Option<Sidecar>,
}

/// Two pods that take turns.
struct Contender {
    name: String,
    pods: [Pod; 2],
    handovers: Taken,
}

pub fn measure() -> Text {
    let Some([this, last]) = binaries() else { return not_measured(TITLE) };
    let Some(sources) = Released::newest().sources() else { return not_measured(TITLE) };
    let this = Version { name: "this build", sidecar: this, client: installed() };
    let last = Version { name: "last release", sidecar: last, client: sources.join("clients/python") };

    let servers = Servers::of(Flavour::Redis70, 3);
    let database = Postgres::start();
    let mut ours = FORMS.map(|form| Contender::in_python(&this, form, &servers));
    let mut released = FORMS.map(|form| Contender::in_python(&last, form, &servers));
    let mut go = Contender::with_sidecars(&this, "Go", &servers, || go_app("idle"));
    let mut java = Contender::with_sidecars(&this, "Java", &servers, || java_app("idle"));
    let mut node = Contender::with_sidecars(&this, "Node.js", &servers, || node_app("idle"));
    let mut advisory = Contender::without_sidecars("PostgreSQL advisory lock", || {
        idle_program("advisory-lock", &database.connection())
    });
    let mut redsync = Contender::without_sidecars("go-redsync mutex", || {
        go_app(&format!("redsync-idle {}", servers.addresses().join(" ")))
    });

    let others = [&mut go, &mut java, &mut node, &mut advisory, &mut redsync];
    let mut all = Vec::from_iter(ours.iter_mut().chain(&mut released).chain(others));
    for _ in 0..scale().pick(21, 101) {
        let_time_pass("a cooldown can begin as late as the end of a task's promise", Duration::from_secs(3));
        all.iter_mut().for_each(|contender| contender.hand_over());
    }
    let handovers = Vec::from_iter(all.iter().map(|contender| contender.summary()));
    let idle = idle_rows(&ours, &released);
    let costs = cost_rows(&this, &servers);

    let [thread, coroutine] = ours.each_ref().map(|contender| contender.handovers.median());
    let headline = format!(
        "After `resign`, the successor's Go task works in {} ms, a Python thread in {thread} ms, a coroutine in \
         {coroutine} ms, a Java loop in {} ms and a Node.js loop in {} ms (advisory lock: {} ms; go-redsync: {} ms). \
         A rollout takes longer: see docs/reference/performance.md.",
        go.handovers.median(),
        java.handovers.median(),
        node.handovers.median(),
        advisory.handovers.median(),
        redsync.handovers.median(),
    );
    let body = format!(
        "\
A handover lasts from the request to resign until the successor's task begins, with the default timers.
The task only waits for its cancellation, and has `fast_handover` and `stalls_after`, or their counterparts.
The loop in Java checks for its end every millisecond.
The holder of the advisory lock unlocks it at a signal, while its successor blocks in `pg_advisory_lock`.
So does the holder of the go-redsync mutex, while its successor retries with the default delays.

{}
The CPU time of an idle pod is that of its sidecar and its app, in milliseconds per second.

{}
An empty call asks for a promise and withdraws it. Its cost is the median of 2,000 calls on the leader.

{}",
        table(&["contender", "handover, ms", "slowest, ms", "samples"], &handovers),
        table(&["idle pod", "this build", "of which the app", "last release", "of which the app", "ratio"], &idle),
        table(&["cost", "amount"], &costs),
    );
    Text { title: TITLE, headline, body }
}

/// Runs the apps that measure their own client.
fn cost_rows(version: &Version, servers: &Servers) -> Vec<Vec<String>> {
    let sidecar = ReplicaOptions::new("costs", "a", &servers.urls()).binary(version.sidecar.clone()).start();
    sidecar.wait_elected(1, LONG);

    let apps = [
        ("an empty call in Java, µs", java_app("empty")),
        ("an empty call in Node.js, µs", node_app("empty")),
        ("the resident memory that a client adds in Node.js, KiB", node_app("memory")),
    ];
    let row = |(name, command): (&str, Command)| {
        let app = start_app(command, &sidecar);
        assert_eq!(app.wait_exit(LONG), 0, "{name}");
        vec![name.to_owned(), app.stdout()[0].text.clone()]
    };
    apps.map(row).into()
}

/// Measures all pods over the same period, and returns a row for each form and role.
fn idle_rows(ours: &[Contender; 2], released: &[Contender; 2]) -> Vec<Vec<String>> {
    let mut pairs = Vec::new();
    for ((form, ours), released) in FORMS.iter().zip(ours).zip(released) {
        let by_role = ours.leader_and_standby().into_iter().zip(released.leader_and_standby());
        for (role, pods) in ["leader", "standby"].iter().zip(by_role) {
            pairs.push((format!("{form}, {role}"), <[&Pod; 2]>::from(pods)));
        }
    }

    let_time_pass("the last handover is over", Duration::from_secs(5));
    let read = || Vec::from_iter(pairs.iter().map(|(_, pods)| pods.map(Pod::cpu_time)));
    let before = read();
    let_time_pass("the pods idle", IDLE_TIME);
    let after = read();

    let row = |(at, (name, _)): (usize, &(String, _))| {
        let [ours, released] = [0, 1].map(|side| after[at][side].per_second_since(before[at][side]));
        let cells = [ours.pod, ours.app, released.pod, released.app, ours.pod / released.pod];
        [name.clone()].into_iter().chain(cells.map(short)).collect()
    };
    pairs.iter().enumerate().map(row).collect()
}

/// CPU time in milliseconds.
#[derive(Clone, Copy)]
struct CpuTime {
    pod: f64,
    app: f64,
}

impl CpuTime {
    fn per_second_since(self, before: Self) -> Self {
        let seconds = IDLE_TIME.as_secs_f64();
        Self { pod: (self.pod - before.pod) / seconds, app: (self.app - before.app) / seconds }
    }
}

impl Contender {
    fn in_python(version: &Version, form: &str, servers: &Servers) -> Self {
        Self::with_sidecars(version, form, servers, || {
            let mut command = idle_program(form, OPTIONS);
            command.env("PYTHONPATH", &version.client);
            command
        })
    }

    fn with_sidecars(version: &Version, form: &str, servers: &Servers, app: impl Fn() -> Command) -> Self {
        let name = format!("{}, {form}", version.name);
        let lock = format!("{}-{form}", version.name.replace(' ', "-"));
        let pods = ["a", "b"].map(|identity| {
            let control = Port::claim();
            let options = ReplicaOptions::new(&lock, identity, &servers.urls()).binary(version.sidecar.clone());
            let replica = options.args(["--control", &control.address()]).start();

            let mut command = app();
            command.env("REDLEADER_URL", format!("http://{}", replica.address()));
            Pod { app: Process::start(&name, command), sidecar: Some(Sidecar { replica, control }) }
        });
        Self { name, pods, handovers: Taken::default() }
    }

    fn without_sidecars(name: &str, app: impl Fn() -> Command) -> Self {
        let pods = [(); 2].map(|()| Pod { app: Process::start(name, app()), sidecar: None });
        Self { name: name.to_owned(), pods, handovers: Taken::default() }
    }

    fn leader_and_standby(&self) -> [&Pod; 2] {
        let [first, second] = &self.pods;
        let running = |[leader, _]: &[&Pod; 2]| leader.executions().last().is_some_and(|task| task.end == task.start);
        eventually("a task runs", LONG, || [[first, second], [second, first]].into_iter().find(running))
    }

    fn hand_over(&mut self) {
        let [leader, standby] = self.leader_and_standby();
        let_time_pass("the previous contender has settled", Duration::from_millis(300));
        let asked = leader.resign();

        let_time_pass("polling would disturb a fast handover", Duration::from_millis(200));
        // If the host stalls, the same pod may win again.
        let executions = || [leader.executions(), standby.executions()].concat();
        let task = eventually("the successor works", LONG, || executions().into_iter().find(|task| task.start > asked));

        assert_safe!(overlapping(&executions()).is_empty(), "{}: {:?}", self.name, executions());
        self.handovers.samples.push((task.start - asked) as f64 / 1000.0);
    }

    fn summary(&self) -> Vec<String> {
        let slowest = short(self.handovers.p(100).unwrap());
        vec![self.name.clone(), self.handovers.summary(), slowest, self.handovers.samples.len().to_string()]
    }
}

impl Pod {
    fn executions(&self) -> Vec<Execution> {
        executions::parse(&self.app.pid().to_string(), self.app.stdout().into_iter().map(|line| line.text))
    }

    /// Makes the pod hand over, and returns the time of the request on the wall clock.
    fn resign(&self) -> u64 {
        let Some(sidecar) = &self.sidecar else {
            let asked = wall_micros();
            self.app.signal(Signal::USR1);
            return asked;
        };

        let mut connection = HttpConnection::connect(&sidecar.control.address(), LONG).unwrap();
        let asked = wall_micros();
        // After a plain `resign`, this pod would let others campaign first in the next round.
        let answer = connection.request("POST", "/resign?for=100ms", "Connection: close\r\n").unwrap();
        assert_eq!(answer.status, 202, "{}", answer.body);
        asked
    }

    fn cpu_time(&self) -> CpuTime {
        let app = threads_busy_ms(self.app.pid());
        let sidecar = self.sidecar.as_ref().map_or(0.0, |sidecar| threads_busy_ms(sidecar.replica.pid()));
        CpuTime { pod: app + sidecar, app }
    }
}

fn idle_program(form: &str, argument: &str) -> Command {
    let mut command = python();
    command.arg(repository().join("tests/programs/python-work/idle.py")).args([form, argument]);
    command
}
