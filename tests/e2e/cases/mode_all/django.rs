//! A Django site under gunicorn, with the Python client in its image and the guide's recipe for a store in memory.

use std::sync::Once;

use super::python_image;
use super::site::example_values;
use super::traffic::Traffic;
use crate::cluster::{Cluster, must_succeed, script, set_up_python};
use crate::container_logs::ContainerLogs;
use crate::release::{LONG, Release};
use crate::witness::Witness;
use test_support::figure;
use test_support::python_client::{MEMORY_RECIPE, Ticks, site_with_recipe};
use test_support::wait::wait_until;

const IMAGE: &str = "localhost/my-site:1";

/// Builds the image while a registry is reachable.
pub fn install() {
    set_up_python();
    image_archive();
}

/// Builds the site's image, and returns the path of its archive.
fn image_archive() -> String {
    let site = site_with_recipe(MEMORY_RECIPE, "gunicorn.conf.py");
    python_image::build(IMAGE, &site, &["APScheduler", "Django", "gunicorn"])
}

/// Prepares a release of the site, and imports its image on first use.
pub fn release<'a>(cluster: &'a Cluster, name: &str, values: &[&str]) -> Release<'a> {
    static IMPORTED: Once = Once::new();
    IMPORTED.call_once(|| drop(script("cluster", &["import", &image_archive()])));

    // The README gives this value for an image that runs as root.
    let image = format!("app.image={IMAGE},podSecurityContext.runAsUser=1000");
    Release::new(cluster, name, &[&[image.as_str()], values].concat())
}

pub fn rollout_and_scale_down(cluster: &Cluster) {
    let mut release = release(cluster, "all-django", &["app.port=8080"]);
    release.add_values_file(&example_values().to_string());
    let witness = Witness::start(cluster, &release.name, "redleader");
    let logs = ContainerLogs::start(cluster, &release.name, "app");

    release.install();
    let old_pods = wait_until_at_work(&release, 3);
    let traffic = Traffic::start(&release.service());
    traffic.wait_for_answers_from(&old_pods);

    must_succeed("the rollout", release.upgrade(&["podAnnotations.revision=second"], &[]));
    let new_pods = wait_until_at_work(&release, 3);
    assert!(new_pods.iter().all(|pod| !old_pods.contains(pod)), "{old_pods:?} became {new_pods:?}");

    // Without publish.deletionCost, any pod can be removed. This cost makes it the leader's.
    let leader = release.next_leader(&[]);
    let cost = "controller.kubernetes.io/pod-deletion-cost=-1";
    cluster.kubectl(&["-n", &release.name, "annotate", "pod", &leader, cost]);
    release.scale(2);
    let remaining = wait_until_at_work(&release, 2);
    assert!(!remaining.contains(&leader), "the scale-down has kept {leader}");
    traffic.wait_for_answers_from(&remaining);

    let calls = traffic.finish();
    let lines =
        logs.finish().into_iter().flat_map(|log| log.lines.into_iter().map(move |line| (log.pod.clone(), line)));
    let ticks = Ticks::parse(lines);
    figure("a Django site, a rollout and a scale-down", &format!("{ticks}; {calls}"));

    witness.finish().assert_clean(&release.name);
    ticks.assert_none_doubled();
    assert_eq!(calls.failed(), 0, "{calls}");
    cluster.kubectl(&["delete", "namespace", &release.name, "--wait=false"]);
}

/// Waits until this many pods are Ready and the leader has run two more ticks, and returns the pods.
#[track_caller]
fn wait_until_at_work(release: &Release<'_>, replicas: usize) -> Vec<String> {
    release.rolled_out();
    wait_until("all pods are Ready", LONG, || release.ready().len() == replicas);

    let leader = release.next_leader(&[]);
    let count_ticks = || {
        let log = release.cluster.kubectl(&["-n", &release.name, "logs", &leader, "-c", "app"]);
        log.lines().filter(|line| line.starts_with("tick ")).count()
    };
    let before = count_ticks();
    wait_until("the leader runs two ticks", LONG, || count_ticks() >= before + 2);
    release.ready()
}
