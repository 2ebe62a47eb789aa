//! Apps that fail to start or to stop, in a release installed as docs/guides/helm-chart.md describes.

use std::path::Path;
use std::time::Duration;

use serde_json::Value;

use crate::caller::Caller;
use crate::case::{Case, sample};
use crate::cases::events::{GATE, LABEL, Mode, READINESS, WRAP};
use crate::cluster::{Cluster, WEB, WEB_2, must_succeed, package};
use crate::pod::{name, report, wait_for_process};
use crate::release::{LONG, ONE_NODE, Release, chart, render};
use crate::witness::Witness;
use test_support::figures::figure;
use test_support::wait::{eventually, wait_until};
use test_support::{Scale, scale};

pub const CASES: &[Case] = &[
    Case::new(
        "broken-upgrade",
        label_mode_keeps_serving,
        "in mode label, the Service keeps answering during an upgrade to a missing, crashing or slow app",
    )
    .soak_only(),
    Case::new(
        "broken-notes",
        other_modes_warn,
        "the other modes warn about broken upgrades; at SCALE=soak they recover without two leaders",
    ),
    Case::new(
        "broken-stop",
        one_second_of_grace,
        "after `kubectl delete --now`, the next replica leads only when an app that ignores SIGTERM is dead",
    ),
];

/// The broken apps: each one's name, which is also its argument, and its image.
const APPS: [(&str, &str); 3] = [("missing", "localhost/web:none"), ("crashing", WEB_2), ("slow", WEB_2)];
const EVENTS: [&str; 3] = ["resign", "deletion", "drain"];
const WARNING: &str = "cannot promise";
/// The default TTL. A released lock is acquired sooner than this on any host.
const TTL: Duration = Duration::from_secs(8);

fn documented_release<'a>(cluster: &'a Cluster, name: &str, values: &[&str]) -> Release<'a> {
    let mut release = Release::new(cluster, name, values);
    release.values.retain(|value| !value.starts_with("fullnameOverride="));
    release
}

fn service(release: &Release<'_>) -> String {
    release.service_named(&format!("{}-redleader", release.name))
}

/// Starts a rollout without the wait hook. The new pods would win any election that they join.
fn upgrade(release: &mut Release<'_>, app: &str, image: &str) {
    let (image, argument) = (format!("app.image={image}"), format!("app.args={{{app}}}"));
    let first = "extraEnv[0].name=REDLEADER_PRIORITY,extraEnv[0].value=high";
    must_succeed("helm upgrade", release.upgrade(&[&image, &argument, first], &["--no-hooks"]));
}

fn runs_app(pod: &Value, app: &str) -> bool {
    pod["spec"]["containers"][0]["args"].as_array().is_some_and(|words| words.contains(&app.into()))
}

/// Triggers an event. Returns true if it was accepted.
fn inject(release: &Release<'_>, mode: &Mode, event: &str, pod: &str) -> bool {
    match event {
        "resign" => release.exec(pod, mode.container, &[mode.binary, "resign", "--timeout=0s"]).status.success(),
        "deletion" => {
            release.cluster.request("DELETE", &release.pod_path(pod), "").is_some_and(|(code, _)| code == 200)
        }
        _ => release.evict(pod) == 201,
    }
}

fn label_mode_keeps_serving(cluster: &Cluster) {
    let last = "extraEnv[0].name=REDLEADER_PRIORITY,extraEnv[0].value=low";
    let mut release = documented_release(cluster, "broken", &["app.port=8080", last]);
    let witness = Witness::start(cluster, &release.name, "redleader");
    assert!(!release.install().contains(WARNING));
    let service = service(&release);
    let three_are_ready = |release: &Release<'_>| {
        wait_until("three pods are Ready", LONG, || release.ready().len() >= 3);
    };
    three_are_ready(&release);
    release.wait_serving(&service);
    let mut caller = Caller::start(&service);
    let mut check = |what: String| {
        let seen = std::mem::replace(&mut caller, Caller::start(&service)).finish();
        figure(&format!("label, {what}"), &format!("nobody answered for {} ms", seen.gap()));
        assert!(Duration::from_millis(seen.gap()) < TTL, "{what}: {:?}", seen.names());
    };
    for ((app, image), event_in_ci) in APPS.into_iter().zip(EVENTS) {
        upgrade(&mut release, app, image);
        eventually("a new pod's sidecar runs", LONG, || {
            release.pods().iter().filter(|pod| runs_app(pod, app)).find_map(report)
        });
        for event in sample("broken-upgrade with every event for each app", EVENTS, |event| *event == event_in_ci) {
            let leader =
                eventually(event, LONG, || release.leader().filter(|pod| inject(&release, &LABEL, event, pod)));
            release.next_leader(&[&leader]);
            release.wait_serving(&service);
            three_are_ready(&release);
            check(format!("{app} app, {event}"));
        }
    }
    let wanted = if scale() == Scale::Soak { 3 } else { 1 };
    wait_until("slow pods replace the old ones", LONG * 2, || {
        let old = release.all_pods().iter().filter(|pod| !runs_app(pod, "slow")).count();
        old <= 3 - wanted
    });
    release.wait_serving(&service);
    check("slow app, its rollout".into());
    release.uninstall();
    witness.finish().assert_clean("broken upgrades by the logs");
}

fn other_modes_warn(cluster: &Cluster) {
    for (chart, value, detects) in [
        (package().join("tests/fixtures/own-chart"), "redleader.mode=readiness", true),
        (chart(), "app.image=a,appReady.detect=null", true),
        (chart(), "app.image=a,appReady.detect=false", false),
        (chart(), "app.image=a,wrap.enabled=true,app.command={a}", false),
        (chart(), "app.image=", false),
    ] {
        let manifest = render(cluster, &chart, &["r", "--set", value]).expect("the chart renders");
        assert_eq!(manifest.contains("REDLEADER_APP_DETECT"), detects, "{value}");
    }
    std::thread::scope(|scope| {
        for mode in [READINESS, GATE, WRAP] {
            scope.spawn(move || {
                let release = documented_release(cluster, &format!("broken-{}", mode.name), mode.values);
                let notes = must_succeed("helm install", release.put("install", &chart(), &["--dry-run=client"]));
                assert!(notes.contains(WARNING), "{notes}");
                if scale() == Scale::Soak {
                    recovers(release, &mode);
                }
            });
        }
    });
}

fn recovers(mut release: Release<'_>, mode: &Mode) {
    let witness = Witness::start(release.cluster, &release.name, mode.container);
    release.install();
    let service = service(&release);
    release.wait_serving(&service);
    for (app, image) in APPS {
        // The only healthy pod can be re-elected so quickly that the caller would report an overlap.
        let caller = Caller::unchecked(&service);
        upgrade(&mut release, app, image);
        let has_begun = |pod: &Value| runs_app(pod, app) && pod["status"]["podIP"].is_string();
        eventually("a new pod starts", LONG, || release.pods().into_iter().find(has_begun));
        for event in EVENTS {
            // There may be no leader to resign, and the disruption budget may not allow a drain.
            let pod = eventually("a pod", LONG, || release.leader().or_else(|| release.pods().first().map(name)));
            inject(&release, mode, event, &pod);
        }
        let last = if app == "slow" { app } else { "healthy" };
        upgrade(&mut release, last, if last == app { image } else { WEB });
        wait_until("the rollout ends", LONG, || release.all_pods().iter().all(|pod| runs_app(pod, last)));
        release.wait_serving(&service);
        figure(&format!("{}, {app} app", mode.name), &format!("nobody answered for {} ms", caller.finish().gap()));
    }
    release.uninstall();
    witness.finish().assert_clean(&format!("broken upgrades in {} by the logs", mode.name));
}

fn one_second_of_grace(cluster: &Cluster) {
    let values = ["app.port=8080", "app.args={stubborn}", "replicas=2", ONE_NODE];
    let (release, leader) = Release::up(cluster, "broken-stop", &values, 2);
    wait_until("both pods are Ready", LONG, || release.ready().len() == 2);
    let program = format!("/proc/{}/exe", wait_for_process(&leader, "web"));
    let standby = release.pods().into_iter().find(|pod| name(pod) != leader).expect("a standby");
    cluster.kubectl(&["delete", "pod", "-n", &release.name, &leader, "--now", "--wait=false"]);
    eventually("another pod leads", LONG, || {
        report(&standby)?["holder"].as_str().filter(|pod| *pod != leader).map(drop)
    });
    assert!(!Path::new(&program).exists(), "the former leader's app still runs");
    release.uninstall();
}
