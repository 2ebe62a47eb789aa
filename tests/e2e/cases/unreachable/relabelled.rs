//! Pods and a Service whose labels Kustomize has changed after Helm has rendered them.

use std::path::Path;

use super::shared::{LABEL, LEASE, Leader, READINESS, SHORT_GAP, finish_with_resign};
use crate::case::in_parallel;
use crate::cases::api::COOLDOWN;
use crate::cases::gated::app::{App, HANDOVER};
use crate::cluster::{Cluster, IMAGE, WEB, feed, must_succeed};
use crate::pod;
use crate::release::{LONG, chart, render};
use test_support::wait::eventually;
use test_support::{TempDir, example_chart};

const KUSTOMIZATION: &str = "\
resources: [rendered.yaml]
labels: [{pairs: {app.kubernetes.io/name: shop}, includeSelectors: true}]
";

pub fn keep_their_leader(cluster: &Cluster) {
    let tests: [fn(&Cluster); 3] = [on_a_lease, in_a_rollout, with_the_example_chart];
    in_parallel(tests, |test| test(cluster));
}

/// Renders a chart, changes its label with Kustomize, and applies the result.
fn apply(app: &App<'_>, chart: &Path, values: &[String]) {
    let name = &app.release.name;
    let cluster = app.release.cluster;
    let mut words = vec![name.clone(), "-n".to_owned(), name.clone(), "--no-hooks".to_owned()];
    words.extend(values.iter().map(|value| format!("--set={value}")));

    let directory = TempDir::new();
    directory.write("rendered.yaml", &render(cluster, chart, &words).unwrap());
    let file = directory.write("kustomization.yaml", KUSTOMIZATION);
    let manifest = cluster.kubectl(&["kustomize", file.parent().unwrap().to_str().unwrap()]);
    must_succeed("apply", feed(cluster.command("kubectl").args(["apply", "-n", name, "-f", "-"]), &manifest));
}

/// Asserts that a leader outlasts the wait of an unreachable one, and that `status` finds no fault.
fn assert_reachable(app: &App<'_>, leader: &Leader) {
    assert_eq!(leader.pod["metadata"]["labels"]["app.kubernetes.io/name"], "shop");
    leader.assert_stays(SHORT_GAP);
    must_succeed("status", app.release.exec(&leader.name, "redleader", &["/redleader", "status"]));
}

fn on_a_lease(cluster: &Cluster) {
    let app = App::new(cluster, "relabelled-lease", &[LABEL, LEASE, "replicas=2"]);
    apply(&app, &chart(), &app.release.values);
    app.serving();

    let leader = Leader::of(&app);
    assert_reachable(&app, &leader);
    finish_with_resign(app, &leader);
}

fn in_a_rollout(cluster: &Cluster) {
    let values = [READINESS, HANDOVER, "replicas=2,nodes.existingSecret=nodes"];
    let mut app = App::new(cluster, "relabelled-rollout", &values);
    app.kubectl("create secret generic nodes --from-literal=password=secret");
    apply(&app, &chart(), &app.release.values);
    let first = app.serving();
    assert_reachable(&app, &Leader::of(&app));

    app.release.values.push("podLabels.version=next".to_owned());
    apply(&app, &chart(), &app.release.values);
    assert_ne!(app.rollout_finished(), first);
    assert_eq!(app.finish().terms.len(), 2);
}

fn with_the_example_chart(cluster: &Cluster) {
    let copy = example_chart();
    let app = App::new(cluster, "relabelled-example", &[]);
    let image = |prefix: &str, image: &str| {
        let (repository, tag) = image.split_once(':').unwrap();
        format!("{prefix}.repository={repository},{prefix}.tag={tag},{prefix}.pullPolicy=Never")
    };
    let on_lease = "redleader.lease.enabled=true,redleader.rolloutHandover=false,redleader.redis.addresses=null,\
                    redleader.redis.existingSecret=";
    apply(&app, copy.path(), &[image("image", WEB), image("redleader.image", IMAGE), on_lease.to_owned()]);

    let path = format!("/api/v1/namespaces/{}/pods?labelSelector=redleader.dev%2Frole", app.release.name);
    let pods = eventually("both pods have a role and an address", LONG, || {
        let pods = cluster.list(&path);
        (pods.iter().filter(|pod| pod["status"]["podIP"].is_string()).count() == 2).then_some(pods)
    });
    let leader = Leader::among(&pods, &[]);
    assert_reachable(&app, &leader);

    // The standby could have taken over.
    pod::resign(pod::redleader(&leader.name), COOLDOWN);
    Leader::among(&pods, &[&leader.name]);
    app.finish();
}
