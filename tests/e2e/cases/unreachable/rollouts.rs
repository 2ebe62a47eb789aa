//! Pods that become Ready late or never, although their app works.

use std::time::Duration;

use serde_json::{Value, json};

use super::shared::{GATE, LONG_GAP, Leader, READINESS, assert_gap};
use crate::case::in_parallel;
use crate::cases::gated::app::{App, GRACE, HANDOVER};
use crate::cluster::{Cluster, NODE, seconds_since};
use crate::endpoint_watch::EndpointWatch;
use crate::pod;
use crate::release::LONG;
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, wait_until, within};

/// The readiness gate of a load balancer.
const BALANCER: &str = "example.com/balancer";

fn patch_template(app: &App<'_>, template: &Value) {
    let path = format!("/apis/apps/v1/namespaces/{0}/deployments/{0}", app.release.name);
    app.release.cluster.patch(&path, &json!({"spec": {"template": template}}));
}

/// Rolls out a revision with these readiness gates.
fn set_gates(app: &App<'_>, version: &str, gates: &[&str]) {
    let gates = Vec::from_iter(gates.iter().map(|gate| json!({"conditionType": gate})));
    patch_template(app, &json!({"metadata": {"labels": {"version": version}}, "spec": {"readinessGates": gates}}));
}

pub fn never_ready(cluster: &Cluster) {
    let tests: [fn(&Cluster); 3] = [
        |cluster| closed_gate(cluster, "closed-gate-3", &[READINESS, HANDOVER], &[]),
        |cluster| closed_gate(cluster, "closed-gate-1", &[GATE, HANDOVER, "replicas=1"], &[pod::LEADER]),
        unready_mesh,
    ];
    in_parallel(tests, |test| test(cluster));
}

fn closed_gate(cluster: &Cluster, name: &str, values: &[&str], own_gates: &[&str]) {
    let app = App::install(cluster, name, values);
    let old = app.serving();
    let endpoints = EndpointWatch::start(&app.release);

    set_gates(&app, "broken", &[own_gates, &[BALANCER]].concat());
    app.release.next_leader(&[&old]);
    assert_eq!(app.serving(), old);
    Leader::of(&app).assert_stays(2 * GRACE);
    assert_gap(&app, &endpoints, LONG_GAP);
    assert!(app.kubectl(&format!("logs {old} -c redleader")).contains("rollouts skip a revision"));

    set_gates(&app, "corrected", own_gates);
    assert_ne!(app.rollout_finished(), old);
    assert_eq!(app.finish().terms.len(), 4, "{name}: the old, broken, old and corrected revisions");
}

fn unready_mesh(cluster: &Cluster) {
    let app = App::install(cluster, "unready-mesh", &[GATE, HANDOVER, "replicas=2"]);
    let old = Leader::of(&app);
    let roll_out = |exit_code: u8| {
        let mesh = json!({
            "name": "mesh", "image": NODE, "imagePullPolicy": "Never", "restartPolicy": "Always",
            "command": ["sh", "-c", "trap exit TERM; sleep 3600 & wait"],
            "readinessProbe": {"exec": {"command": ["sh", "-c", format!("exit {exit_code}")]}, "timeoutSeconds": 9},
            "securityContext": old.pod["spec"]["initContainers"][0]["securityContext"],
        });
        patch_template(&app, &json!({"spec": {"initContainers": [mesh]}}));
    };

    roll_out(1);
    wait_until("both new apps are ready", LONG, || {
        let new = app.release.pods().into_iter().filter(|pod| pod["spec"]["initContainers"][1].is_object());
        new.filter(|pod| pod["status"]["containerStatuses"][0]["ready"] == true).count() == 2
    });
    old.assert_stays(GRACE);

    roll_out(0);
    assert_ne!(app.rollout_finished(), old.name);
    assert_eq!(app.finish().terms.len(), 2);
}

pub fn slow_gate(cluster: &Cluster) {
    let app = App::new(cluster, "slow-gate", &[READINESS, HANDOVER, "replicas=0"]);
    app.release.install();
    set_gates(&app, "gated", &[BALANCER]);
    app.release.scale(3);
    app.release.settle(3);

    // The test is the load balancer's controller, which needs a pod's health check to pass for three minutes.
    let began = boot_ms();
    let registered = eventually("one leadership lasts", Duration::from_mins(10), || {
        let leader = Leader::of(&app);
        let step_down = || pod::slow_report(&leader.pod).filter(|report| !pod::leads(report));
        within(Duration::from_mins(3), step_down).is_none().then_some(leader.name)
    });
    let status = format!("{}/status", app.release.pod_path(&registered));
    cluster.patch(&status, &json!({"status": {"conditions": [{"type": BALANCER, "status": "True"}]}}));

    assert_eq!(app.serving(), registered);
    let took = seconds_since(began);
    let handovers = app.finish().terms.len() - 1;
    figure("a readiness gate of three minutes", &format!("serves after {took:.0} s and {handovers} handovers"));
}
