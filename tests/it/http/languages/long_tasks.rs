//! The samples' tasks: those that outlast the TTL never overlap, and are cancelled only with a reason.

use std::time::Duration;

use rustix::process::Signal;

use super::sockets::Connection;
use super::{App, Project, TIMEOUT, Units};
use test_support::{Replica, ReplicaOptions, Servers, assert_safe, boot_ms, eventually, figure, let_time_pass};

/// The flags by which the chart's default mode differs from the binary's defaults.
pub const CHART_TIMERS: &[&str] = &["--grace", "3s", "--handover-delay", "1500ms"];
pub const TTL: Duration = Duration::from_secs(8);

#[derive(Clone, Copy, Debug)]
enum Fault {
    Resign,
    KillSidecar,
    FreezeSidecar,
    StallMajority,
}

/// The time in which one task ran. It has no end while it runs.
#[derive(Clone, Copy, Debug)]
pub struct Span {
    pub began: u64,
    pub ended: Option<u64>,
}

/// Asserts that no two tasks have overlapped, and returns the milliseconds between consecutive ones.
#[track_caller]
fn assert_exclusive(mut spans: Vec<Span>) -> Vec<u64> {
    spans.sort_by_key(|span| span.began);
    let gap = |pair: &[Span]| {
        let gap = pair[0].ended.and_then(|ended| pair[1].began.checked_sub(ended));
        assert_safe!(gap.is_some(), "{:?} began during {:?}", pair[1], pair[0]);
        gap.unwrap()
    };
    spans.windows(2).map(gap).collect()
}

/// A sidecar with its app. Each task has one connection to the app's store.
pub struct Pod {
    pub sidecar: Replica,
    pub app: App,
}

impl Pod {
    pub fn start(project: &Project, nodes: &Servers, name: &str, flags: &[&str]) -> Self {
        let sidecar = ReplicaOptions::new(&lock(nodes), name, &nodes.urls()).args(flags.iter().copied()).start();
        Self { app: project.start(&sidecar.address()), sidecar }
    }

    fn tasks(&self) -> Vec<Connection> {
        self.app.store.connections()
    }

    pub fn spans(&self) -> Vec<Span> {
        let span = |task: Connection| Some(Span { began: *task.arrivals.first()?, ended: task.ended_at() });
        self.tasks().into_iter().filter_map(span).collect()
    }

    /// Returns true if a task has run for a second, and has most of its time ahead.
    fn has_young_task(&self) -> bool {
        self.tasks().last().is_some_and(|task| task.is_open() && (10..40).contains(&task.lines.len()))
    }

    pub fn wait_for_young_task(&self) {
        self.app.wait("a task runs", || self.has_young_task().then_some(()));
    }
}

/// Returns the lock's name. The instance lock is shared by all tests on this host, so it has to be unique.
pub fn lock(nodes: &Servers) -> String {
    format!("tasks-{}", nodes[0].port())
}

fn start_leader_and_standby(project: &Project, nodes: &Servers) -> (Pod, Pod) {
    let leader = Pod::start(project, nodes, "a", &[]);
    leader.sidecar.wait_elected(1, TIMEOUT);
    let standby = Pod::start(project, nodes, "b", &[]);
    standby.sidecar.wait_for_holder(&leader.sidecar, TIMEOUT);
    (leader, standby)
}

pub fn never_overlap(sample: fn(Units) -> Project, flags: &[&str]) {
    let project = sample(Units::Task { steps: 100 });
    let nodes = Servers::start(3);

    // Two of them lose their sidecars.
    let pods = ["a", "b", "c", "d"].map(|name| Pod::start(&project, &nodes, name, flags));
    let count = || pods.iter().map(|pod| pod.tasks().len()).sum::<usize>();
    let wait_for_task = |earlier: usize| {
        let working = || pods.iter().find(|pod| pod.has_young_task());
        eventually("the next task runs", TIMEOUT, || if count() > earlier { working() } else { None })
    };

    let mut leader = wait_for_task(0);
    for fault in [Fault::Resign, Fault::KillSidecar, Fault::FreezeSidecar, Fault::StallMajority] {
        let earlier = count();
        match fault {
            Fault::Resign => assert_eq!(leader.sidecar.command(&["resign"]).code, 0),
            Fault::KillSidecar => _ = leader.sidecar.kill9(),
            Fault::FreezeSidecar => leader.sidecar.stop(),
            Fault::StallMajority => {
                nodes.iter().take(2).for_each(|node| node.stop());
                let_time_pass("the lock expires", TTL);
                nodes.iter().take(2).for_each(|node| node.cont());
            }
        }

        let former = std::mem::replace(&mut leader, wait_for_task(earlier));
        assert!(former.app.process.ended().is_none(), "{fault:?} has made an app exit");
    }

    let gaps = assert_exclusive(pods.iter().flat_map(Pod::spans).collect());
    figure(&format!("gaps between tasks of 10 s, {} {flags:?}", project.program), &format!("{gaps:?} ms"));
}

/// Without a withdrawal, a successor waits for the 4 s of the last request, which came at most 250 ms earlier.
pub fn withdraw_their_promise(sample: fn(Units) -> Project) {
    const PROMISED_MS: u64 = 3000;
    let project = sample(Units::Task { steps: 100 });
    let nodes = Servers::start(1);
    let mut leader = Pod::start(&project, &nodes, "first", &[]);
    leader.wait_for_young_task();

    for end in ["resign", "stop"] {
        let standby = Pod::start(&project, &nodes, end, &[]);
        standby.sidecar.wait_for_holder(&leader.sidecar, TIMEOUT);
        leader.wait_for_young_task();

        let began = boot_ms();
        if end == "stop" {
            leader.app.process.signal(Signal::TERM);
            leader.app.process.wait_exit(TTL);
        }
        assert_eq!(leader.sidecar.command(&["resign", "--for", "1h"]).code, 0);
        let waited = standby.sidecar.wait_elected(1, TIMEOUT).at() - began;
        assert!(waited < PROMISED_MS, "{end}: the successor has waited {waited} ms");

        standby.wait_for_young_task();
        assert_exclusive([leader.spans(), standby.spans()].concat());
        leader = standby;
    }
}

pub fn keep_their_promise_by_default(sample: fn(Units) -> Project) {
    // This is the 4 s of the last request, less the time between two requests and the timeout of one.
    const PROMISED_MS: u64 = 2750;
    let project = sample(Units::OrdinaryTask);
    let nodes = Servers::start(1);
    let (leader, standby) = start_leader_and_standby(&project, &nodes);
    leader.wait_for_young_task();

    let began = boot_ms();
    assert_eq!(leader.sidecar.command(&["resign", "--for", "1h"]).code, 0);
    let waited = standby.sidecar.wait_elected(1, TIMEOUT).at() - began;
    assert!(waited >= PROMISED_MS, "the successor has waited only {waited} ms");
    assert!(leader.sidecar.logged("no task is awaited any more").is_empty());

    standby.wait_for_young_task();
    assert_exclusive([leader.spans(), standby.spans()].concat());
}

pub fn outlast_pauses_and_end_at_sigterm(sample: fn(Units) -> Project) {
    const THREE_TTLS: usize = 240;
    let project = sample(Units::Task { steps: THREE_TTLS });
    let nodes = Servers::start(3);
    let pod = Pod::start(&project, &nodes, "a", &[]);
    let pause_app = |seconds| {
        pod.app.process.freeze();
        let_time_pass("the app is paused", Duration::from_secs(seconds));
        pod.app.process.signal(Signal::CONT);
    };

    pod.wait_for_young_task();
    pause_app(2);
    pod.app.wait("the task goes on", || (pod.tasks().len() > 1 || pod.tasks()[0].lines.len() > 60).then_some(()));
    pod.sidecar.stop();
    let_time_pass("the sidecar is paused", Duration::from_secs(2));
    pod.sidecar.cont();

    pod.app.wait("the first task ends", || pod.tasks()[0].closed_at);
    assert_eq!(pod.tasks()[0].lines.len(), THREE_TTLS, "the task was cancelled");

    // This pause outlasts the validity. The task may be cancelled and start again, but the process stays.
    pod.wait_for_young_task();
    pause_app(5);
    let steps = || pod.tasks().iter().map(|task| task.lines.len()).sum::<usize>();
    let before = steps();
    pod.app.wait("the work goes on for 3 s", || (steps() > before + 30).then_some(()));

    let tasks = pod.tasks().len();
    pod.app.process.signal(Signal::TERM);
    assert!([0, 143].contains(&pod.app.process.wait_exit(TTL)), "{:?}", pod.app.process.stderr());
    assert_eq!(pod.tasks().len(), tasks, "a task has started after SIGTERM");
}

pub fn finish_at_a_planned_handover(sample: fn(Units) -> Project) {
    let project = sample(Units::StubbornTask);
    let nodes = Servers::start(1);
    let (leader, standby) = start_leader_and_standby(&project, &nodes);

    leader.wait_for_young_task();
    let calls = leader.tasks().len();
    assert_eq!(leader.sidecar.command(&["resign", "--for", "1h"]).code, 0);
    standby.wait_for_young_task();

    leader.sidecar.wait_for_message("no task is awaited any more", 1, TIMEOUT);
    assert!(leader.app.process.ended().is_none(), "{:?}", leader.app.process.stderr());
    assert_eq!(Vec::from_iter(leader.tasks().iter().map(|task| task.lines.len())), vec![100; calls]);
    assert_exclusive([leader.spans(), standby.spans()].concat());
}

pub fn exit_if_stubborn(sample: fn(Units) -> Project) {
    let project = sample(Units::StubbornTask);
    let nodes = Servers::start(3);
    let mut leader = Pod::start(&project, &nodes, "first", &["--finish-timeout", "500ms"]);
    leader.wait_for_young_task();

    let mut margins = Vec::new();
    for fault in ["resign", "kill"] {
        let standby = Pod::start(&project, &nodes, fault, &[]);
        standby.sidecar.wait_for_holder(&leader.sidecar, TIMEOUT);
        leader.wait_for_young_task();
        if fault == "resign" {
            assert_eq!(leader.sidecar.command(&["resign", "--for", "1h"]).code, 0);
        } else {
            leader.sidecar.kill9();
        }

        assert_eq!(leader.app.process.wait_exit(TIMEOUT), project.abort_code, "{fault}");
        standby.wait_for_young_task();

        // A host that stalls at the end of the validity delays the exit, so this is a bound and no safety check.
        let ended = leader.spans().last().unwrap().ended.unwrap();
        let began = standby.spans()[0].began;
        assert!(ended <= began, "{fault}: the successor began {} ms before the exit", ended - began);
        margins.push(began - ended);
        leader = standby;
    }
    figure(&format!("from the exit of {} to its successor's task", project.program), &format!("{margins:?} ms"));
}
