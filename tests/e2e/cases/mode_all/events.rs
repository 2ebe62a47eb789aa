//! A handover, rollouts and an outage of the backend, for each way to install, alongside a plain Deployment.

use std::time::Duration;

use serde_json::json;

use super::site::{PLAIN, Site, example_values, install_locks};
use super::ticks::next_tick;
use super::traffic::Traffic;
use crate::cases::api::Outage;
use crate::cases::tutorial::paste;
use crate::cluster::{Cluster, IMAGE, WEB, WEB_2, feed, must_succeed, package};
use crate::pod;
use crate::release::{LONG, Release};
use crate::traefik::{HOST_NAME, Traefik};
use test_support::wait::{eventually, let_time_pass, wait_until, wall_micros};
use test_support::{figure, scale};

const MISSING_IMAGE: &str = "localhost/web:none";
const LOCKS: &str = "statefulset/locks-redleader-nodes";

/// The way in which the app was installed, which determines the commands of a rollout.
#[derive(Clone, Copy)]
enum Install<'a> {
    Chart,
    /// The example chart, in this directory.
    ExampleChart(&'a str),
    Manifest,
}

impl Install<'_> {
    /// Returns the command that changes the app's image.
    fn set_image(self, image: &str) -> String {
        let upgrade = "helm upgrade my-app --reuse-values --disable-openapi-validation";
        let (_, tag) = image.split_once(':').expect("the image has a tag");
        match self {
            // The hook would wait in vain for the new revision.
            Self::Chart if image == MISSING_IMAGE => {
                format!("{upgrade} charts/redleader --set app.image={image} --no-hooks")
            }
            Self::Chart => format!("{upgrade} charts/redleader --set app.image={image}"),
            Self::ExampleChart(chart) => format!("{upgrade} {chart} --set-string image.tag={tag}"),
            Self::Manifest => format!("kubectl set image deployment/my-app app={image}"),
        }
    }

    const fn roll_back(self) -> &'static str {
        match self {
            Self::Chart | Self::ExampleChart(_) => "helm rollback my-app",
            Self::Manifest => "kubectl rollout undo deployment/my-app",
        }
    }
}

/// The store of the lock, which determines its outage.
#[derive(Clone, Copy)]
enum Backend {
    /// Three Redis nodes in this workload.
    Redis(&'static str),
    Lease,
}

fn replicas() -> usize {
    scale().pick(2, 3)
}

pub fn chart(cluster: &Cluster) {
    let site = Site::new(cluster, "all-chart", replicas(), &[]);
    site.start_plain_deployment();
    let notes = site.release.install();

    // The example leaves only the advice to check for leadership.
    assert_eq!(notes.matches("WARNING").count(), 1, "{notes}");
    let command = |verb: &str| notes.lines().find(|line| line.ends_with(verb)).expect("the notes have the command");
    let leader = site.at_work();
    let status = paste(cluster, package(), command(" status")).1;
    assert!(status.contains(&format!("leader  {leader},")), "{status}");
    assert!(command(" resign").contains(" exec LEADER_POD -c redleader -- /redleader "), "{notes}");

    let service = site.release.service();
    run_events(site, &service, Install::Chart, Backend::Redis("statefulset/my-app-nodes"));
}

pub fn ingress(cluster: &Cluster) {
    let route = format!("ingress.enabled=true,ingress.hosts[0].host={HOST_NAME}");
    let site = Site::new(cluster, "all-ingress", replicas(), &[&route]);
    let traefik = Traefik::start(cluster, &site.release.name);
    site.start_plain_deployment();
    site.release.install();

    run_events(site, &traefik.address(), Install::Chart, Backend::Redis("statefulset/my-app-nodes"));
}

pub fn lease(cluster: &Cluster) {
    let site = Site::new(cluster, "all-lease", replicas(), &["lease.enabled=true"]);
    site.start_plain_deployment();
    site.release.install();

    let service = site.release.service();
    run_events(site, &service, Install::Chart, Backend::Lease);
}

pub fn example_chart(cluster: &Cluster) {
    let site = Site::watch(Release::new(cluster, "all-example", &[]), replicas(), "my-app");
    site.start_plain_deployment();
    install_locks(&site.release, 3);

    // A user's chart has the environment of its app, and the example has none.
    let chart = test_support::example_chart();
    let template = std::fs::read_to_string(chart.join("templates/deployment.yaml")).expect("the example's Deployment");
    let env = "env: [{name: TICKS, value: 'on'}, {name: REDLEADER_URL, value: 'http://127.0.0.1:9797'}]";
    chart.write("templates/deployment.yaml", &template.replace("resources:", &format!("{env}\n          resources:")));

    let image = |reference: &str| {
        let (repository, tag) = reference.split_once(':').expect("the image has a tag");
        json!({"repository": repository, "tag": tag, "pullPolicy": "Never"})
    };
    let addresses = [0, 1, 2].map(|index| format!("locks-redleader-node-{index}"));
    let redis = json!({"addresses": addresses, "existingSecret": "locks-redleader-nodes"});
    let mut values = example_values()["app"].clone();
    values["replicaCount"] = replicas().into();
    values["image"] = image(WEB);
    values["redleader"] = json!({"mode": "all", "proxy": {"enabled": false}, "image": image(IMAGE), "redis": redis});

    let file = chart.write("test-values.json", &values.to_string());
    let directory = chart.path().to_str().expect("a UTF-8 path");
    let notes = site.run(&format!("helm install my-app {directory} --values {}", file.display()));
    assert!(notes.contains("Every replica serves") && !notes.contains("WARNING"), "{notes}");

    let service = site.release.service();
    run_events(site, &service, Install::ExampleChart(directory), Backend::Redis(LOCKS));
}

pub fn manifest(cluster: &Cluster) {
    let site = Site::watch(Release::new(cluster, "all-manifest", &[]), 3, "app");
    site.start_plain_deployment();
    install_locks(&site.release, 3);

    let text = include_str!("../../../../examples/sidecar/all.yaml")
        .replace(concat!("registry.example/redleader:", env!("CARGO_PKG_VERSION")), IMAGE)
        .replace("registry.example/my-app:1", WEB)
        .replace("my-app", &site.release.name);
    let mut deployment: serde_json::Value = serde_saphyr::from_str(&text).expect("the manifest is one object");
    let app = &mut deployment["spec"]["template"]["spec"]["containers"][0];
    app["imagePullPolicy"] = "Never".into();
    app["env"].as_array_mut().expect("the app has REDLEADER_URL").push(json!({"name": "TICKS", "value": "on"}));

    let mut apply = cluster.command("kubectl");
    must_succeed("apply", feed(apply.args(["apply", "-n", &site.release.name, "-f", "-"]), &deployment.to_string()));
    site.run("kubectl expose deployment my-app --port 8080");

    let service = site.release.service();
    run_events(site, &service, Install::Manifest, Backend::Redis(LOCKS));
}

/// Takes the app and the plain Deployment through the same events, and asserts that no request to the app fails.
fn run_events(site: Site<'_>, address: &str, install: Install<'_>, backend: Backend) {
    site.at_work();
    plain_rolled_out(&site);
    let traffic = Traffic::start(address);
    let plain_traffic = Traffic::start(&site.release.service_named(PLAIN));
    traffic.wait_for_answers_from(&site.all_ready());

    let events: [(&str, &dyn Fn()); 4] = [
        ("resign", &|| resign(&site)),
        ("a rollout", &|| roll_out(&site, install)),
        ("a broken image and its rollback", &|| roll_out_broken_image(&site, install)),
        ("an outage of the backend", &|| lose_backend(&site, &traffic, backend)),
    ];
    let periods = events.map(|(event, inject)| {
        let began = wall_micros();
        inject();
        site.at_work();
        traffic.wait_for_answers_from(&site.all_ready());
        (event, began, wall_micros())
    });

    let name = site.release.name.clone();
    let calls = traffic.finish();
    let plain_calls = plain_traffic.finish();
    figure(&name, &format!("{calls}; the plain Deployment: {plain_calls}"));

    let (ticks, _) = site.finish();
    for (event, began, ended) in periods {
        figure(&format!("{name}, {event}"), &format!("the work paused for {:.1?}", ticks.longest_pause(began, ended)));
    }
    assert_eq!(calls.failed(), 0, "{name}: {calls}");
}

fn plain_rolled_out(site: &Site<'_>) {
    site.run(&format!("kubectl rollout status deployment/{PLAIN} --timeout=3m"));
}

fn resign(site: &Site<'_>) {
    let leader = site.at_work();
    site.run(&format!("kubectl exec {leader} -c redleader -- /redleader resign"));
    assert_ne!(next_tick(&site.release), leader);
}

fn roll_out(site: &Site<'_>, install: Install<'_>) {
    let old_pods = site.all_ready();
    site.run(&format!("kubectl set image deployment/{PLAIN} web={WEB_2}\n{}", install.set_image(WEB_2)));

    plain_rolled_out(site);
    assert_replaced(site, &old_pods);
}

fn roll_out_broken_image(site: &Site<'_>, install: Install<'_>) {
    let old_pods = site.all_ready();
    let leader = next_tick(&site.release);
    site.run(&format!("kubectl set image deployment/{PLAIN} web={MISSING_IMAGE}"));
    site.run(&install.set_image(MISSING_IMAGE));
    site.release.wait_for_missing_image();
    assert_eq!(next_tick(&site.release), leader);

    site.run(&format!("kubectl rollout undo deployment/{PLAIN}\n{}", install.roll_back()));
    plain_rolled_out(site);
    assert_eq!(site.all_ready(), old_pods);
}

fn lose_backend(site: &Site<'_>, traffic: &Traffic, backend: Backend) {
    let old_pods = site.all_ready();
    match backend {
        Backend::Redis(nodes) => {
            site.run(&format!("kubectl scale {nodes} --replicas=1"));
            wait_until("the leader steps down", LONG, || site.release.leader().is_none());

            site.run(&format!("kubectl rollout restart deployment/my-app deployment/{PLAIN}"));
            plain_rolled_out(site);
            traffic.wait_for_answers_from(&assert_replaced(site, &old_pods));
            assert_eq!(site.release.leader(), None, "a replica leads without a quorum");

            site.run(&format!("kubectl scale {nodes} --replicas=3"));
        }
        Backend::Lease => {
            let cluster = site.release.cluster;
            let pods = site.release.pods();
            let outage = Outage::begin(cluster);
            wait_until("the leader steps down", LONG, || pod::leading(&pods).is_none());

            let_time_pass("the Lease expires too", Duration::from_secs(15));
            traffic.wait_for_answers_from(&old_pods);

            drop(outage);
            eventually("the API server is back", LONG, || cluster.get("/api/v1/nodes"));
        }
    }
}

/// Waits for the end of a rollout, asserts that it has replaced these pods, and returns the new ones.
#[track_caller]
fn assert_replaced(site: &Site<'_>, old_pods: &[String]) -> Vec<String> {
    let new_pods = site.all_ready();
    assert!(new_pods.iter().all(|pod| !old_pods.contains(pod)), "{old_pods:?} became {new_pods:?}");
    new_pods
}
