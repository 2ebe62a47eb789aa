//! The patch that makes a former leader unready hits no other pod, and delays no leader.

use std::time::Duration;

use serde_json::json;

use super::second_node::{Placed, Stall, install};
use super::shared::{DENIAL, GATE, GATED, LABEL, Leader, NO_POLICY, add_policy, remove_policy, wait_for_answer};
use crate::case::in_parallel;
use crate::cases::events::wait_for_node;
use crate::cases::gated::app::App;
use crate::cluster::{Cluster, IMAGE, must_succeed};
use crate::pod;
use crate::release::LONG;
use crate::released::{chart_of, tag};
use test_support::Released;
use test_support::figures::figure;
use test_support::wait::{boot_ms, let_time_pass, stays_true, wait_until};

const CONDITION: &str = "publish.condition=true";
const MARKED: &str = "the former leader is marked unready";
const DENIED: &str = "cannot mark the former leader unready";

/// Longer than a successor needs to become Ready and send its patch, with several retries.
const WATCHED_FOR: Duration = Duration::from_secs(12);

fn count_in_log(app: &App<'_>, pod: &str, message: &str) -> usize {
    app.kubectl(&format!("logs {pod} -c redleader")).matches(message).count()
}

/// Makes the leader resign, and asserts that its pod stays Ready under the successor, which it returns.
fn resign_and_stay_ready(Placed { app, leader }: &Placed<'_>) -> Leader {
    pod::resign(pod::redleader(&leader.name), "120s");
    let successor = Leader::among(&app.release.pods(), &[&leader.name]);

    let what = format!("{} stays Ready", leader.name);
    stays_true(&what, WATCHED_FOR, || app.release.ready().contains(&leader.name));
    successor
}

/// The kubelet stalls, so that a wrong patch would stay visible.
pub fn spared(cluster: &Cluster) {
    let no_selector = "extraEnv[0].name=REDLEADER_KUBE_SERVICE_SELECTOR,extraEnv[0].value=";
    let labelled = [
        install(cluster, "spared-label", 2, &[LABEL, CONDITION]),
        install(cluster, "spared-proxy", 2, &[LABEL, CONDITION, "proxy.enabled=true"]),
        install(cluster, "spared-selector", 2, &[LABEL, CONDITION, no_selector]),
    ];
    let shared = install(cluster, "spared-shared", 2, &[GATED, "nodeSelector.kubernetes\\.io/hostname=node2"]);
    let unready = install(cluster, "spared-unready", 2, &[GATED]);
    // The chart's own policy would deny the trial patch too, with another message.
    let denied = install(cluster, "spared-denied", 2, &[GATED, NO_POLICY]);
    deny_patch(&denied);

    let standby = unready.app.release.pods().into_iter().find(|pod| pod::name(pod) != unready.leader.name).unwrap();
    let standby = pod::name(&standby);
    unready.app.set(&standby, "unready");
    wait_until("the kubelet reports the standby's app", LONG, || {
        unready.app.release.pod(&standby).is_some_and(|pod| pod["status"]["containerStatuses"][0]["ready"] == false)
    });

    let stalled = Stall::KubeletPaused.begin(cluster);
    std::thread::scope(|scope| {
        for placed in labelled.iter().chain([&shared]) {
            scope.spawn(|| resign_and_stay_ready(placed));
        }
        scope.spawn(|| check_denial(&denied));

        // The patch is only postponed, and follows once the successor is Ready.
        let successor = resign_and_stay_ready(&unready);
        assert_eq!(pod::metric(&successor.pod, "publish_pending", &[]), 0.0);
        unready.app.set(&successor.name, "ready");
        wait_until("only the successor is Ready", LONG, || unready.app.release.ready() == [successor.name.clone()]);
        assert_eq!(count_in_log(&unready.app, &successor.name, MARKED), 1);
    });
    drop(stalled);
    wait_for_node(cluster, "True");
    remove_policy(&denied.app);

    in_parallel(labelled.into_iter().chain([shared, unready, denied]), |placed| drop(placed.app.finish()));
}

/// Adds an admission policy that keeps the replicas' service account from changing `Ready` on the leader's pod.
fn deny_patch(Placed { app, leader }: &Placed<'_>) {
    let account = format!("system:serviceaccount:{0}:{0}", app.release.name);
    let ready = "status.conditions.filter(c, c.type == 'Ready')";
    let expression = format!("request.userInfo.username != '{account}' || object.{ready} == oldObject.{ready}");
    add_policy(app, "pods/status", &leader.name, &expression);

    let who = format!("Impersonate-User: {account}");
    let path = format!("{}/status?dryRun=All", app.release.pod_path(&leader.name));
    let patch = json!({"status": {"conditions": [{"type": "Ready", "status": "False"}]}});
    wait_until("the policy applies", LONG, || {
        app.release.cluster.patch_as(&who, &path, &patch).is_err_and(|err| err.contains(DENIAL))
    });
}

fn check_denial(placed: &Placed<'_>) {
    let successor = resign_and_stay_ready(placed);
    wait_for_answer(&placed.app, &[&placed.leader.name]);

    assert_eq!(count_in_log(&placed.app, &successor.name, DENIED), 1);
    assert_eq!(pod::metric(&successor.pod, "publish_pending", &[]), 0.0);
    assert_eq!(pod::metric(&successor.pod, "publish_errors_total", &[("code", "422")]), 0.0);
}

/// A kubelet overwrites a patch that it disagrees with only at its next status sync, which comes every 10 s.
pub fn quick_handovers(cluster: &Cluster) {
    // Without the handover delay, the former leader is often still Ready, so the patch is sent.
    let setups: [(&str, &[&str]); 3] =
        [("quick-readme", &[GATED]), ("quick-gate", &[GATE]), ("quick-undelayed", &[GATED, "handoverDelay=0s"])];

    in_parallel(setups, |(name, values)| {
        let app = App::install(cluster, name, values);
        let mut leader = app.release.settle(3);
        let mut longest = 0;

        for handover in 1..=50_u64 {
            // The cooldown outlasts the handover delay, so another replica wins.
            pod::resign(pod::redleader(&leader), "4s");
            leader = app.release.next_leader(&[&leader]);
            if handover % 5 != 0 {
                let_time_pass("the next resign meets another phase", Duration::from_millis(handover * 370 % 1500));
                continue;
            }

            let elected = boot_ms();
            wait_until("only the leader is Ready", LONG, || app.release.ready() == [leader.clone()]);
            longest = longest.max(boot_ms() - elected);
        }

        let patches: usize = app.release.pods().iter().map(|pod| count_in_log(&app, &pod::name(pod), MARKED)).sum();
        figure(name, &format!("50 handovers with {patches} patches; a leader that stayed was Ready in {longest} ms"));
        assert!(longest <= 12_000, "{name}: {longest} ms");
        app.finish();
    });
}

pub fn last_release(cluster: &Cluster) {
    let last = Released::newest();
    for (suffix, policy) in [("open", NO_POLICY), ("policy", "admissionPolicy.enabled=true")] {
        in_parallel([("label", LABEL), ("readiness", GATED), ("gate", GATE)], |(name, mode)| {
            let values = [mode, CONDITION, policy, "replicas=2", &tag(&last.image())];
            let mut app = App::new(cluster, &format!("former-{name}-{suffix}"), &values);
            must_succeed("helm install", app.release.put("install", &chart_of(last), &[]));
            let first = app.serving();

            must_succeed("helm upgrade", app.release.upgrade(&[&tag(IMAGE)], &["--reuse-values"]));
            let upgraded = app.rollout_finished();
            assert_ne!(upgraded, first);

            app.release.helm(&["rollback"]);
            assert_ne!(app.rollout_finished(), upgraded);
            app.release.uninstall();
            app.finish();
        });
    }
}
