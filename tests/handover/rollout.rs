//! A rolling upgrade from the last release and the rollback, under load and on any backend.

use std::sync::Arc;
use std::thread::Scope;
use std::time::Duration;

use test_support::{SOON, eventually, figure, let_time_pass, scale, wait_until};

use super::callers::{Load, Outcome};
use super::journal::Journal;
use super::pod::Pod;
use super::service::Service;

/// The longest work that a request asks for, in milliseconds.
const MAX_WORK: u64 = 20;
/// The time in which each caller of `client.go` sends ten requests, and so a large body.
const FORWARDING_TIME: Duration = Duration::from_millis(600);

/// The binary of a sidecar.
#[derive(Clone, Copy, Debug)]
pub enum Version {
    LastRelease,
    Current,
}

/// Two replicas behind a Service.
struct Workload<'a> {
    start: &'a dyn Fn(&str, Version) -> Pod,
    service: Service,
    leader: Arc<Pod>,
    standby: Arc<Pod>,
    /// All pods so far, including the deleted ones.
    pods: Vec<Arc<Pod>>,
}

/// Upgrades and rolls back the pods that `start` starts, and asserts that no request fails, runs twice or overlaps.
pub fn there_and_back(backend: &str, start: &dyn Fn(&str, Version) -> Pod) {
    let rounds = scale().pick(1, 10);
    let mut workload = Workload::start(start);
    let clients: &[&str] = scale().pick(&["client.go"], &["client.go", "client.py", "client.mjs", "client.sh"]);
    let load = Load::start(clients, &workload.service.address(), MAX_WORK);
    let mut to_old_leader = Vec::new();
    let mut to_new_leader = Vec::new();
    std::thread::scope(|scope| {
        for _ in 0..rounds {
            to_old_leader.extend(workload.roll_out(Version::Current, scope));
            to_new_leader.extend(workload.roll_out(Version::LastRelease, scope));
        }
    });
    let through_service = load.finish();
    Journal::check_no_overlap(workload.pods.iter().map(Arc::as_ref));
    let outcomes = through_service.iter().chain(&to_old_leader).chain(&to_new_leader);
    let failed: Vec<_> = outcomes.filter(|outcome| !outcome.is_ok()).collect();
    assert!(failed.is_empty(), "{} requests failed: {failed:#?}", failed.len());
    let text = format!(
        "no request failed, ran twice or overlapped: {} through the Service, {} from a new standby to an old leader, \
         {} from an old standby to a new leader",
        through_service.len(),
        to_old_leader.len(),
        to_new_leader.len(),
    );
    figure(&format!("proxy, {rounds} x upgrade from the last release and rollback, {backend}"), &text);
}

impl<'a> Workload<'a> {
    fn start(start: &'a dyn Fn(&str, Version) -> Pod) -> Self {
        let leader = Arc::new(start("rollout-0", Version::LastRelease));
        leader.sidecar.wait_elected(1, SOON);
        let standby = Arc::new(start("rollout-1", Version::LastRelease));
        standby.wait_for_holder(&leader);
        let pods = vec![Arc::clone(&leader), Arc::clone(&standby)];
        Self { start, service: Service::start(pods.iter().map(Arc::as_ref)), leader, standby, pods }
    }

    /// Replaces the standby and then the leader. Returns the requests that the new standby forwarded in between.
    fn roll_out<'scope>(&mut self, version: Version, scope: &'scope Scope<'scope, '_>) -> Vec<Outcome> {
        let first = self.add_pod(version);
        // The hooks keep a deleted pod for 5 s. It forwards in that time, and the rollout does not wait for it.
        let former = std::mem::replace(&mut self.standby, Arc::clone(&first));
        former.command(&["drain"]);
        scope.spawn(move || former.delete());
        let forwarded = self.load_the_standby();

        let second = self.add_pod(version);
        let former = Arc::clone(&self.leader);
        scope.spawn(move || former.delete());
        let mut successors = [first, second];
        let elected = eventually("a new pod leads", SOON, || successors.iter().position(|pod| pod.sidecar.leads()));
        successors.swap(0, elected);
        [self.leader, self.standby] = successors;
        forwarded
    }

    fn add_pod(&mut self, version: Version) -> Arc<Pod> {
        let pod = Arc::new((self.start)(&format!("rollout-{}", self.pods.len()), version));
        pod.wait_for_holder(&self.leader);
        self.service.add(&pod);
        self.pods.push(Arc::clone(&pod));
        pod
    }

    /// Calls the standby directly, because the Service selects it only for a moment after a handover.
    fn load_the_standby(&self) -> Vec<Outcome> {
        let load = Load::start(&["client.go"], &self.standby.address(), MAX_WORK);
        let_time_pass("the callers send bodies of each size", FORWARDING_TIME);
        let outcomes = load.finish();
        wait_until("the standby counts the requests as forwarded", SOON, || {
            let forwarded = self.standby.sidecar.metric("proxy_requests_total", &[("outcome", "forwarded")]);
            forwarded >= outcomes.iter().filter(|outcome| outcome.is_ok()).count() as f64
        });
        assert!(self.leader.sidecar.leads(), "the leader changed, so the pair may not have had two versions");
        outcomes
    }
}
