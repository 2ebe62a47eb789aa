//! Sets `Ready` to false on a former leader's pod, if only a leader may be Ready there.
//!
//! Only a pod's kubelet derives `Ready` from a probe or a readiness gate. While that kubelet or its container runtime
//! stalls, or its Kubernetes node is lost, the former leader would stay in the Service alongside its successor.
//!
//! This is not a publisher. It waits for the successor's own pod, which may never become Ready, and a denial only
//! leaves the pod to its kubelet. Neither is a pending publication, and neither may fire an alert.

use std::sync::Arc;

use tracing::{info, warn};

use super::condition;
use super::last_reply::is_rejection;
use super::pod::Pod;
use super::predecessor::{Displaced, clear_condition};
use super::publisher::{PublisherContext, RetryState, wait_for};
use super::snapshot::Snapshot;
use super::watched_pod::WatchedPod;
use crate::api_server::failure::Failure;
use crate::util::backoff::sleep;
use redleader_core::api_code::Code;
use redleader_core::reply::Token;

/// Returns true if the successor's pod can have the traffic. Until then, a patch would turn an overlap into an outage.
pub(crate) fn can_take_traffic(own: &Pod) -> bool {
    own.is_ready() && !own.is_deleted()
}

/// Returns true if a former leader's pod is Ready although its spec allows that only to a leader. `port` is that of
/// `--listen`.
pub(crate) fn has_stale_ready(former: &Pod, successor: Token, port: Option<u16>) -> bool {
    // A pod without the condition cannot show that it leads again.
    let Some(condition) = former.condition() else { return false };
    let is_displaced =
        condition.status == "False" || condition::token_of(condition).is_some_and(|token| token < successor);

    let is_gated = former.has_gate() || port.is_some_and(|port| former.probes_leadership(port));
    is_displaced && is_gated && former.is_ready() && !former.is_deleted()
}

/// The result of checking one former leader.
enum Outcome {
    /// The pod has been patched, or needs no patch.
    Done,
    /// The successor's pod is no longer Ready, so the patch has to wait.
    Postponed,
}

/// The task that makes this replica's predecessors unready.
pub(super) struct StaleReady {
    pub(super) context: PublisherContext,
    pub(super) own_pod: Arc<WatchedPod>,
    pub(super) port: Option<u16>,
    pub(super) retry: RetryState,
}

impl StaleReady {
    /// Checks the predecessors once in each leadership, until the process exits.
    pub(super) async fn run(mut self) {
        let own_name = self.context.pod.name.clone();
        let displaced_in = |snapshot: &Snapshot| Displaced::of(snapshot, &own_name);
        let mut snapshots = self.context.snapshots.clone();

        loop {
            let displaced = displaced_in(&snapshots.borrow_and_update());
            tokio::select! {
                // A replica that no longer leads must not begin another request.
                biased;
                () = wait_for(&mut snapshots, |snapshot| displaced_in(snapshot) != displaced) => {}
                never = self.check_once(displaced.as_ref()) => match never {},
            }
        }
    }

    /// Checks the predecessors of one leadership, if there are any, and then waits forever.
    async fn check_once(&mut self, displaced: Option<&Displaced>) -> ! {
        if let Some(Displaced { names, successor }) = displaced {
            let mut unchecked = names.clone();
            while !unchecked.is_empty() {
                self.own_pod.wait_until(can_take_traffic).await;
                unchecked = self.check_each(unchecked, *successor).await;
            }
        }
        std::future::pending().await
    }

    /// Checks each pod, and returns the names of those that need another try.
    async fn check_each(&mut self, names: Vec<String>, successor: Token) -> Vec<String> {
        let mut unchecked = Vec::new();
        let mut pause = None;

        for name in names {
            match self.check(&name, successor).await {
                Ok(Outcome::Done) => {}
                Ok(Outcome::Postponed) => unchecked.push(name),
                Err(failure) if is_denial(&failure) => warn!(
                    holder = name,
                    reason = %failure,
                    hint = "the pod gets traffic until its kubelet marks it unready; upgrade redleader's admission \
                            policy, or allow this patch in your own",
                    "cannot mark the former leader unready"
                ),
                Err(failure) => {
                    pause = Some(self.retry.failed(&failure));
                    unchecked.push(name);
                }
            }
        }

        match pause {
            Some(pause) => sleep(pause).await,
            None => self.retry.succeeded(),
        }
        unchecked
    }

    /// Reads a former leader's pod, and patches it if it is still Ready.
    async fn check(&self, name: &str, successor: Token) -> Result<Outcome, Failure> {
        let Some(former) = self.context.pods().find::<Pod>(name).await? else { return Ok(Outcome::Done) };
        if !has_stale_ready(&former, successor, self.port) {
            return Ok(Outcome::Done);
        }

        // The watch may still show the `Ready` of this replica's last leadership.
        self.own_pod.refresh().await?;
        if !self.own_pod.satisfies(can_take_traffic) {
            return Ok(Outcome::Postponed);
        }

        // The admission policy requires a false condition, and `Predecessor` may not have cleared it yet.
        let former = clear_condition(&self.context, name, former, successor).await?;
        condition::mark_unready(&self.context, name, &former, successor).await?;
        info!(holder = name, "the former leader is marked unready");
        Ok(Outcome::Done)
    }
}

/// Returns true if authorization or admission forbids the request. A rejected token is renewed, so it is no denial.
fn is_denial(failure: &Failure) -> bool {
    is_rejection(failure) && failure.code != Code::Unauthorized
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::sync::mpsc;

    use serde_json::{Value, from_value, json};
    use tokio::sync::watch;

    use super::*;
    use crate::api_server::client::Api;
    use crate::api_server::{Choice, Cluster, ClusterSettings};
    use crate::metrics::Metrics;
    use crate::metrics::publishing::Target;
    use crate::program::kubernetes::settings::PodName;
    use redleader_core::name::Replica;
    use test_support::{Responder, TempDir};

    const SUCCESSOR: Token = 7;
    const PORT: u16 = 9797;

    fn gate() -> Value {
        json!({"readinessGates": [{"conditionType": "redleader.dev/leader"}]})
    }

    fn pod(spec: &Value, ready: &str, status: &str, message: &str) -> Value {
        let ours = json!({"type": "redleader.dev/leader", "status": status, "message": message});
        json!({"metadata": {}, "spec": spec, "status": {"conditions": [{"type": "Ready", "status": ready}, ours]}})
    }

    fn is_stale(pod: Value) -> bool {
        has_stale_ready(&from_value(pod).unwrap(), SUCCESSOR, Some(PORT))
    }

    #[test]
    fn only_a_spec_that_gates_on_leadership_has_a_stale_ready() {
        let probing = |list: &str, path: &str, port: Value| {
            let ports = json!([{"name": "redleader", "containerPort": PORT}, {"name": "http", "containerPort": 8080}]);
            json!({list: [{"ports": ports, "readinessProbe": {"httpGet": {"path": path, "port": port}}}]})
        };

        for (spec, expected) in [
            (gate(), true),
            (probing("initContainers", "/readyz", json!("redleader")), true),
            (probing("containers", "/readyz", json!(PORT)), true),
            (probing("containers", "readyz?verbose", json!(PORT)), true),
            (probing("initContainers", "/routez", json!("redleader")), false),
            // Many apps have a `/readyz` of their own.
            (probing("containers", "/readyz", json!("http")), false),
            (probing("containers", "/readyz", json!(8080)), false),
            (json!({"readinessGates": [{"conditionType": "example.com/load-balancer"}]}), false),
            (json!({"containers": [{"readinessProbe": {"tcpSocket": {"port": PORT}}}]}), false),
            (json!({}), false),
        ] {
            assert_eq!(is_stale(pod(&spec, "True", "False", "")), expected, "{spec}");
        }
    }

    #[test]
    fn only_a_ready_pod_that_shows_no_later_leadership_is_stale() {
        for (ready, status, message, expected) in [
            ("True", "False", "has not led since it started", true),
            ("True", "True", "leads with token 6", true),
            ("True", "True", "leads with token 7", false),
            ("True", "True", "leads with token 8", false),
            ("True", "True", "set by hand", false),
            ("True", "Unknown", "", false),
            ("False", "False", "", false),
            ("Unknown", "True", "leads with token 6", false),
        ] {
            assert_eq!(is_stale(pod(&gate(), ready, status, message)), expected, "{ready} {status} {message}");
        }

        let mut without_condition = pod(&gate(), "True", "False", "");
        without_condition["status"]["conditions"].as_array_mut().unwrap().pop();
        assert!(!is_stale(without_condition));
    }

    #[test]
    fn a_deleted_pod_is_neither_patched_nor_takes_the_traffic() {
        let mut object = pod(&gate(), "True", "False", "");
        assert!(can_take_traffic(&from_value(object.clone()).unwrap()));

        object["metadata"]["deletionTimestamp"] = json!("2030-01-01T00:00:00Z");
        assert!(!can_take_traffic(&from_value(object.clone()).unwrap()));
        assert!(!is_stale(object));
    }

    /// Starts a fake API server, and returns it with the patches that it receives. Each read of the pod `own` shows the
    /// next of these values of `Ready`, and any other pod is Ready. Unlike `FakeKubernetes`, it needs no openssl.
    fn serve_pods(own_ready: [&'static str; 2]) -> (Responder, mpsc::Receiver<String>) {
        let (sender, patches) = mpsc::channel();
        let mut own_ready = own_ready.into_iter();

        let server = Responder::start(move |head, mut stream| {
            if head.starts_with("PATCH") {
                sender.send(head.to_owned()).unwrap();
            }

            let ready = if head.contains("/pods/own") { own_ready.next().unwrap() } else { "True" };
            let mut object = pod(&gate(), ready, "False", "");
            object["metadata"]["uid"] = json!("1");

            let body = object.to_string();
            write!(stream, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len())
                .unwrap();
            // Closing with an unread request body would reset the connection.
            let _ = std::io::copy(&mut stream, &mut std::io::sink());
        });
        (server, patches)
    }

    /// Creates the task of the pod `own`, whose watch never delivers a change.
    fn task_on(server: &Responder) -> StaleReady {
        let kubeconfig = json!({
            "current-context": "fake",
            "contexts": [{"name": "fake", "context": {"cluster": "fake"}}],
            "clusters": [{"name": "fake", "cluster": {"server": format!("http://{}", server.address)}}],
        });
        let files = TempDir::new();
        let choice = Choice::Kubeconfig(files.write("config", &kubeconfig.to_string()));
        let api =
            Arc::new(Api::connect(&Cluster::new(ClusterSettings { choice, ..ClusterSettings::default() })).unwrap());

        let pod = PodName { name: "own".to_owned(), namespace: "shop".to_owned(), uid: "1".to_owned() };
        let own_pod = Arc::new(WatchedPod::new(Arc::clone(&api), pod.clone()));
        let (_, snapshots) = watch::channel(Snapshot::default());
        let context = PublisherContext { api, pod, snapshots, own_pod: own_pod.subscribe() };

        let metrics = Metrics::new(&Replica::parse("job", "own").unwrap(), &[]).unwrap();
        StaleReady { context, own_pod, port: None, retry: RetryState::new(metrics.publisher(Target::Predecessor)) }
    }

    #[tokio::test]
    async fn a_successor_reads_its_own_pod_again_before_it_marks_its_predecessor_fake() {
        for (ready_now, marks) in [("False", false), ("True", true)] {
            let (server, patches) = serve_pods(["True", ready_now]);
            let task = task_on(&server);
            task.own_pod.refresh().await.unwrap();
            assert!(task.own_pod.satisfies(can_take_traffic));

            let outcome = task.check("former", SUCCESSOR).await.unwrap();
            assert_eq!(patches.try_iter().count(), usize::from(marks), "Ready is {ready_now}");
            assert_eq!(matches!(outcome, Outcome::Done), marks, "Ready is {ready_now}");
        }
    }
}
