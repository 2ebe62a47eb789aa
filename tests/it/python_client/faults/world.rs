//! Two pods with a sidecar and apps, on Redis nodes of their own, with the default timers of the election.

use std::path::PathBuf;
use std::sync::Arc;

use test_support::executions::Execution;
use test_support::wait::wall_micros;
use test_support::{LONG, Port, Replica, ReplicaOptions, Servers, eventually, measure_stalls, wait_until};

use super::app::{App, Program, name_of};
use super::checker::{self, Freeze, Overlap};
use super::forwarder::Forwarder;

/// The time after which work counts as running. A predecessor that still works has logged that by then.
const MIN_WORK_MICROS: u64 = 150_000;

/// The binary of a pod's sidecar, and its apps.
#[derive(Clone)]
pub struct PodSpec {
    pub sidecar: PathBuf,
    pub apps: Vec<Program>,
}

pub struct Pod {
    pub apps: Vec<App>,
    pub forwarder: Forwarder,
    pub sidecar: Replica,
    options: ReplicaOptions,
}

/// A leadership in which all work has run.
#[derive(Clone, Copy, Debug)]
pub struct Leadership {
    pub pod: usize,
    pub token: u64,
}

impl Leadership {
    pub const fn standby(self) -> usize {
        1 - self.pod
    }
}

/// Dropping a world asserts that its replicas have never worked at once.
pub struct World {
    pub pods: [Pod; 2],
    pub nodes: Servers,
    pub freezes: Vec<Freeze>,
    is_checked: bool,
}

impl Pod {
    fn start(spec: PodSpec, options: ReplicaOptions) -> Self {
        let options = options.binary(spec.sidecar).port(&Arc::new(Port::claim()));
        let sidecar = options.clone().start();
        let forwarder = Forwarder::start(&sidecar.address());

        let apps = spec.apps.into_iter().map(|app| App::start(app, sidecar.identity(), forwarder.url())).collect();
        Self { apps, forwarder, sidecar, options }
    }

    /// Waits for the sidecar's exit, starts it again, and returns the exit code.
    #[track_caller]
    pub fn restart_sidecar(&mut self) -> i32 {
        let code = self.sidecar.wait_exit(LONG);
        self.sidecar = self.options.clone().start();
        code
    }

    /// Returns the work of its present processes.
    pub fn present_executions(&self) -> Vec<Execution> {
        self.apps.iter().flat_map(App::present_executions).collect()
    }

    /// Returns the token if the pod leads.
    pub fn token(&self) -> Option<u64> {
        let status = self.sidecar.leader_json();
        (status["leading"] == true).then(|| status["token"].as_u64().unwrap())
    }

    /// Returns the token if the pod leads, and each name has run with that token after `since`.
    fn working_token(&self, since: u64) -> Option<u64> {
        for app in &self.apps {
            assert!(app.process.ended().is_none(), "an app of {} has exited", self.sidecar.identity());
        }

        let token = self.token()?;
        let mut recent = self.present_executions();
        recent.retain(|execution| execution.end > since.max(execution.start + MIN_WORK_MICROS));
        // A scheduler's job does not know the token.
        recent.retain(|execution| [token, 0].contains(&execution.token));
        let mut names = self.apps.iter().flat_map(|app| &app.program.names);
        names.all(|name| recent.iter().any(|execution| name_of(execution) == name)).then_some(token)
    }
}

impl World {
    pub fn start(pods: [PodSpec; 2]) -> Self {
        Self::start_with(pods, &[])
    }

    fn start_with([first, second]: [PodSpec; 2], flags: &[&str]) -> Self {
        measure_stalls();
        let nodes = Servers::start(3);
        // The instance lock is shared by all tests on this host, so the lock's name has to be unique.
        let lock = format!("work-{}", nodes[0].port());
        let options = |identity| ReplicaOptions::new(&lock, identity, &nodes.urls()).args(flags.iter().copied());

        let pods = [Pod::start(first, options("a")), Pod::start(second, options("b"))];
        Self { pods, nodes, freezes: Vec::new(), is_checked: true }
    }

    /// Starts two equal pods with one app each.
    pub fn of(sidecar: PathBuf, finish_timeout: &str, app: Program) -> Self {
        let spec = PodSpec { sidecar, apps: vec![app] };
        Self::start_with([spec.clone(), spec], &["--finish-timeout", finish_timeout])
    }

    /// Prepares for a deliberate overlap.
    pub fn unchecked(mut self) -> Self {
        self.is_checked = false;
        self
    }

    /// Waits until all work runs in a leadership whose token is above `token`.
    #[track_caller]
    pub fn wait_for_work_after(&self, token: u64) -> Leadership {
        let since = wall_micros();
        let leadership = |pod: usize| Some(Leadership { pod, token: self.pods[pod].working_token(since)? });
        eventually("all work runs", LONG, || (0..2).filter_map(leadership).find(|found| found.token > token))
    }

    /// Waits until all work runs.
    #[track_caller]
    pub fn wait_for_work(&self) -> Leadership {
        self.wait_for_work_after(0)
    }

    /// Waits until the leader begins an execution of the work with this name.
    #[track_caller]
    pub fn wait_for_start(&self, leader: Leadership, name: &str) -> Execution {
        let since = wall_micros();
        let is_new = |execution: &Execution| execution.start > since && name_of(execution) == name;
        eventually("the work begins", LONG, || self.pods[leader.pod].present_executions().into_iter().find(is_new))
    }

    /// Makes the leader resign in favour of the standby, and returns once that cancels its tasks.
    #[track_caller]
    pub fn begin_handover(&self, leader: Leadership) {
        let sidecar = &self.pods[leader.pod].sidecar;
        let successor = &self.pods[leader.standby()].sidecar;
        let has_begun = || {
            let status = sidecar.leader_json();
            status["leading"] == false || status["token"] != leader.token || status["handoverPlanned"] == true
        };

        // A standby that has just restarted is not known yet, and a busy host can end the leadership first.
        let resign = || sidecar.command(&["resign", "--to", successor.identity()]);
        wait_until("the leader resigns", LONG, || has_begun() || resign().code == 0);
        wait_until("the handover begins", LONG, has_begun);
    }

    /// Hands over, and waits until all work runs again.
    #[track_caller]
    pub fn hand_over(&self, leader: Leadership) -> Leadership {
        self.begin_handover(leader);
        self.wait_for_work_after(leader.token)
    }

    pub fn executions(&self) -> Vec<Execution> {
        self.pods.iter().flat_map(|pod| &pod.apps).flat_map(App::executions).collect()
    }

    pub fn overlaps(&self) -> Vec<Overlap> {
        checker::overlaps(&self.executions(), &self.freezes)
    }
}

impl Drop for World {
    fn drop(&mut self) {
        if self.is_checked {
            checker::assert_none(&self.overlaps());
        }
    }
}
