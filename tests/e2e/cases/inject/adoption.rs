//! Real applications with ordinary manifests, which are adopted while they run.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::drift;
use super::shell::{APP, Shell, commands};
use crate::audit;
use crate::bench::Bench;
use crate::cases::recipes::apps::{App, Store};
use crate::cases::recipes::{Routes, volume};
use crate::cluster::{Cluster, seconds_since};
use crate::pod::{self, name};
use crate::release::{LONG, Release};
use crate::traefik::Traefik;
use crate::witness::Witness;
use test_support::figures::figure;
use test_support::fixed_rate::request_id;
use test_support::wait::{boot_ms, wait_until};

/// An application, and what `inject` needs to know about it.
struct Subject<'a> {
    app: App,
    manifests: &'a str,
    /// The arguments that replace `-- /entrypoint.sh` in the guide.
    arguments: &'a str,
    /// The name of the process that serves requests.
    process: &'a str,
}

pub fn pushgateway(cluster: &Cluster) {
    let release = Release::new(cluster, "inject-pushgateway", &[]);
    let manifests = include_str!("pushgateway.yaml");
    check(
        &release,
        &Subject { app: App::Pushgateway, manifests, arguments: "-- /bin/pushgateway", process: "pushgateway" },
    );
    let requests = audit::account_requests(&audit::log(cluster), &release.name, "my-app-ha");
    assert!(!requests.is_empty(), "the replicas use another service account");
    let is_expected = |(request, status): &(String, u64)| {
        (request.ends_with(" leases") || request == "create selfsubjectaccessreviews") && *status != 403
    };
    assert_eq!(requests.iter().find(|request| !is_expected(request)), None, "they need only the Lease");
}

pub fn node_red(cluster: &Cluster) {
    let Bench { release } = Bench::new(cluster, "inject-node-red", &["nodes.count=3"]);
    let arguments = format!("--env REDLEADER_REDIS={} -- /bin/dumb-init --", release.node_urls());
    let manifests = include_str!("node-red.yaml");
    check(&release, &Subject { app: App::NodeRed, manifests, arguments: &arguments, process: "node-red" });
    assert_eq!(release.lease(APP), None, "the lock is on the Redis nodes");
    release.uninstall();
}

fn check(release: &Release<'_>, subject: &Subject<'_>) {
    let Release { cluster, name: namespace, .. } = release;
    let shell = Shell::new(release, "helm");
    let [apply] = commands("With plain manifests").map(|block| block.replace("-- /entrypoint.sh", subject.arguments));
    let manifests = format!("{}---\n{}", include_str!("objects.yaml"), subject.manifests);
    subject.app.image(cluster);
    subject.app.seed(&volume(release, "data", "ReadWriteMany"));
    let traefik = Traefik::start(cluster, namespace);
    let witness = Witness::start(cluster, namespace, "app");

    shell.directory.write("app.yaml", &manifests);
    shell.run("kubectl apply -f app.yaml");
    let original = shell.settle_original();
    let mut routes = Routes::new(&release.service_named(APP), &traefik);
    let store = subject.app.open(release, &original, routes.client());
    let old_write = request_id();
    store.write(routes.client(), old_write).expect("the original pod stores a write");

    let began = boot_ms();
    shell.run(&apply);
    shell.settle("first");
    routes.wait_answering();
    figure(namespace, &format!("the app answers again {:.1} s after the first install began", seconds_since(began)));
    drift::assert_none(&shell, apply.split_once(" | ").expect("the guide pipes the output to kubectl").0);
    assert_no_permission_on_pods(&shell);

    let leader = name(&shell.settle("first"));
    routes.write_during(&format!("{namespace} x deletion of the leader"), &store, || {
        shell.run(&format!("kubectl delete pod {leader} --wait=false"));
        shell.settle("first");
    });
    let leader = name(&shell.settle("first"));
    routes.write_during(&format!("{namespace} x eviction of the leader"), &store, || {
        wait_until("the eviction is allowed", LONG, || release.evict(&leader) == 201);
        shell.settle("first");
    });
    shell.directory.write("app.yaml", &manifests.replace("revision: first", "revision: second"));
    routes.write_during(&format!("{namespace} x rollout"), &store, || {
        shell.run(&apply);
        shell.settle("second");
    });
    routes.assert_no_failure_or_loss(namespace, &store);

    hang(&shell, subject.process, &routes, &store);
    assert_eq!(store.lost(routes.client(), &[old_write]), [0; 0], "the data from before the first install");
    let [stop, _, _] = commands("Removing redleader");
    shell.run(&stop);
    witness.finish().assert_clean(&format!("{namespace} by the logs"));
}

/// Suspends the leader's app, which keeps its port open, and waits until the standby's app accepts a write.
fn hang(shell: &Shell<'_>, process: &str, routes: &Routes, store: &Store) {
    let leader = shell.settle("second");
    pod::signal(pod::wait_for_process(&name(&leader), process), Signal::STOP);
    let began = boot_ms();
    pod::wait_next_leader(&shell.workload().pods(), &[&name(&leader)]);
    assert_eq!(pod::process(&name(&leader), process), None, "the suspended app still exists");
    store.write(routes.client(), request_id()).expect("the next leader stores a write");
    figure(&shell.release.name, &format!("the app answers again {:.1} s after a hang", seconds_since(began)));
    let ended = shell.release.wait_for_restart(&name(&leader), pod::restarts(&leader));
    assert_eq!(ended["exitCode"], 1, "the wrapper exits after a failed check");
}

fn assert_no_permission_on_pods(shell: &Shell<'_>) {
    let Release { cluster, name: namespace, .. } = shell.release;
    let pod = shell.settle("first");
    let account = pod["spec"]["serviceAccountName"].as_str().expect("a service account");
    for verb in ["get", "list", "watch", "create", "update", "patch", "delete"] {
        let request = json!({"namespace": namespace, "verb": verb, "resource": "pods", "name": name(&pod)});
        let user = format!("system:serviceaccount:{namespace}:{account}");
        let review = json!({"spec": {"user": user, "resourceAttributes": request}}).to_string();
        let answer = cluster.request("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", &review);
        let answer: Value = serde_json::from_str(&answer.expect("the API server answers").1).expect("JSON");
        assert_eq!(answer["status"]["allowed"], false, "{verb}: {answer}");
    }
}
