//! Upgrades from earlier versions to this one, and back, while replicas run.

mod lease;
mod values;

use std::path::Path;
use std::thread;
use std::time::Duration;

use crate::argocd::Application;
use crate::caller::{Answer, CallLog, Caller, LATE_ANSWER_MILLIS};
use crate::case::{Case, Stage, reduced_in_ci};
use crate::cluster::{Cluster, IMAGE, must_succeed};
use crate::pod;
use crate::release::{LONG, ONE_NODE, Release, chart};
use crate::released::{chart_of, tag};
use crate::witness::Witness;
use test_support::figures::figure;
use test_support::wait::{eventually, let_time_pass, wait_until};
use test_support::{Released, Scale, scale};

pub const CASES: &[Case] = &[
    Case::new(
        "upgrade-releases",
        every_mode,
        "earlier releases upgrade to this one and roll back in each mode, without two leaders",
    ),
    Case::new(
        "upgrade-gitops",
        gitops_upgrade,
        "switching from readiness to label without cluster access takes one handover, without two leaders",
    )
    .soak_only(),
    Case::new(
        "upgrade-lease-record",
        lease::both_directions,
        "earlier releases and this build read each other's held, released and reserved Lease",
    )
    .in_stage(Stage::Trials),
    Case::new(
        "upgrade-excuse",
        only_late_answers_are_excused,
        "the check of a rollback to 0.2.0 finds every other overlap",
    ),
    Case::new("upgrade-values", values::still_accepted, "the charts still accept every released value"),
];

/// A deployment configuration of an earlier version.
struct Setup {
    name: &'static str,
    values: &'static [&'static str],
    /// The container that runs redleader.
    container: &'static str,
}

const SETUPS: [Setup; 4] = [
    Setup { name: "readiness", values: &["app.port=8080", "mode=readiness"], container: "redleader" },
    Setup { name: "label", values: &["app.port=8080", "mode=label"], container: "redleader" },
    Setup { name: "gate", values: &["app.port=8080", "mode=gate"], container: "redleader" },
    Setup { name: "wrap", values: &["app.port=8080", "wrap.enabled=true", "app.command={/web}"], container: "app" },
];

const LEASE: Setup = Setup { name: "lease", values: &["app.port=8080", "lease.enabled=true"], container: "redleader" };

/// Values that a long-lived release typically accumulates.
const USUAL: [&str; 6] = [
    "commonLabels.team=shop,commonAnnotations.owner=shop,podAnnotations.scrape=please",
    "app.env[0].name=GREETING,app.env[0].value=hello,extraEnv[0].name=REDLEADER_LOG_FORMAT,extraEnv[0].value=json",
    "app.resources.limits.memory=128Mi,resources.limits.memory=64Mi,nodes.resources=null",
    "tolerations[0].key=spot,tolerations[0].operator=Exists",
    "lock=shop/orders,publish.lease=who-leads,publish.deletionCost=true",
    "networkPolicy.enabled=true,monitoring.dashboards.enabled=true",
];

/// Returns the setups in which a release is upgraded. SCALE=ci takes a sidecar on each backend and the wrapper for the
/// newest release, and the default mode for the oldest.
fn setups_of(release: Released) -> Vec<&'static Setup> {
    let in_ci: &[&str] = if release == Released::oldest() { &["readiness"] } else { &["label", "wrap", "lease"] };
    let supported = SETUPS.iter().chain(release.has("lease").then_some(&LEASE));
    supported.filter(|setup| scale() == Scale::Soak || in_ci.contains(&setup.name)).collect()
}

fn every_mode(cluster: &Cluster) {
    reduced_in_ci("upgrade-releases in the other modes, and from the releases between the oldest and the newest");
    let releases: Vec<_> = Released::tested().into_iter().map(|release| (release, chart_of(release))).collect();
    // Two releases at a time limit the number of pods.
    for pair in releases.chunks(2) {
        thread::scope(|scope| {
            for (from, chart) in pair {
                scope.spawn(|| assert!(version(cluster, &from.image()).contains(from.version), "{}", from.name));
                for setup in setups_of(*from) {
                    scope.spawn(|| upgrade_and_roll_back(cluster, setup, *from, chart));
                }
            }
        });
    }
}

fn upgrade_and_roll_back(cluster: &Cluster, setup: &Setup, from: Released, old: &Path) {
    let name = format!("upgraded-{}-{}", setup.name, from.name.replace('.', "-"));
    let old_image = from.image();
    let mut release = Release::new(cluster, &name, &[setup.values, &[tag(&old_image).as_str()]].concat());
    let has_nodes = setup.name != LEASE.name;
    if from == Released::oldest() {
        // This is the old default, and an upgrade must keep it.
        release.values.retain(|value| value != "mode=readiness");
    } else if has_nodes {
        release.values.extend(USUAL.map(str::to_owned));
    }
    if setup.name == "wrap" && scale() == Scale::Ci {
        // The setup `label` has the restart of three Redis pods, which takes more than a minute in each direction.
        release.values.push(ONE_NODE.to_owned());
    }
    let witness = Witness::start(cluster, &name, setup.container);
    must_succeed("helm install", release.put("install", old, &[]));
    release.settle(3);
    must_succeed(
        "upgrade with the old values",
        release.put("upgrade", &chart(), &["--reuse-values", "--dry-run=server"]),
    );
    for (to, chart, image) in [("to this version", chart(), IMAGE), ("back", old.to_owned(), old_image.as_str())] {
        release.values.push(tag(image));
        // A leader of 0.2.0 can lose the lock without notice while the Redis nodes are replaced, and gets requests until
        // its next probe: see CHANGELOG.md. The logs must still show one leader at a time.
        let start_caller = |address: &str| {
            if image == Released::oldest().image() {
                Caller::excusing_all_but(address, release.all_pods().iter().map(pod::name).collect())
            } else {
                Caller::start(address)
            }
        };
        let seen = record_calls(&release, start_caller, || {
            must_succeed("helm upgrade", release.put("upgrade", &chart, &[]));
            rolled_out(&release, image);
        });
        report_upgrade(&format!("{} of {} {to}", setup.name, from.name), &seen);
        if has_nodes {
            release.nodes_rolled_out();
        }
    }
    release.uninstall();
    witness.finish().assert_clean(&format!("{} by the logs", setup.name));
}

/// Checks the exception in [`upgrade_and_roll_back`] on made-up answers, one every 100 ms.
fn only_late_answers_are_excused(_: &Cluster) {
    let overlap = |names: &[&str]| {
        let answer =
            |(at, name): (u64, &&str)| Answer { sent: at * 100, received: at * 100 + 1, name: (*name).to_owned() };
        let seen = CallLog { answers: (0..).zip(names).map(answer).collect(), began: 0, ended: 0 };
        assert!(seen.overlap() > 0, "{names:?} has no overlap to excuse");
        seen.without_late_answers(|name| name.starts_with("old")).overlap()
    };
    assert_eq!(overlap(&["new", "old-a", "old-b", "old-a", "old-b", "old-a", "old-b"]), 0);
    assert!(overlap(&["new-a", "new-b", "new-a", "new-b", "old"]) > 0, "two pods of this build");
    assert!(overlap(&["new", "old", "new", "old"]) > 0, "this build answers after a leader of 0.2.0 has begun to");
    let too_long = ["old-a", "old-b"].repeat(usize::try_from(LATE_ANSWER_MILLIS / 100).unwrap());
    assert!(overlap(&too_long) > 0, "a leader of 0.2.0 answers for longer than its probes explain");
}

/// Upgrades under Argo CD, which renders without cluster access, with the guide's hook for the switch.
fn gitops_upgrade(cluster: &Cluster) {
    let first = chart_of(Released::oldest());
    let values = ["labelLeader=null", "nodes.existingSecret=nodes", &tag(&Released::oldest().image())];
    let mut release = Release::new(cluster, "upgraded-gitops", &values);
    cluster.kubectl(&["create", "secret", "generic", "nodes", "-n", &release.name, "--from-literal=password=secret"]);
    let witness = Witness::start(cluster, &release.name, "redleader");
    let mut application = Application::new(&release);
    application.sync(&release, &first);
    release.settle(3);
    release.values.retain(|value| value != "labelLeader=null");
    release.values.extend([tag(IMAGE), "mode=label,labelLeader.enabled=true".into()]);
    let seen = record_calls(&release, Caller::start, || {
        application.sync(&release, &chart());
        rolled_out(&release, IMAGE);
    });
    report_upgrade("readiness to label without the cluster", &seen);
    let leader = release.leader();
    application.sync(&release, &chart());
    assert_eq!(release.settle(3), leader.expect("a leader"), "a second sync keeps the leader");
    drop(application);
    cluster.kubectl(&["delete", "namespace", &release.name, "--wait=false"]);
    let report = witness.finish();
    report.assert_clean("readiness to label by the logs");
    assert_eq!(report.handovers, 1, "handovers: {:#?}", report.terms);
}

/// Calls the Service from one second before an action until the next leader answers.
fn record_calls(release: &Release<'_>, start_caller: impl FnOnce(&str) -> Caller, inject: impl FnOnce()) -> CallLog {
    release.wait_serving(&release.service());
    let caller = start_caller(&release.service());
    let_time_pass("baseline calls", Duration::from_secs(1));
    inject();
    release.settle(3);
    release.wait_serving(&release.service());
    let_time_pass("calls after the recovery", Duration::from_secs(1));
    caller.finish()
}

fn report_upgrade(what: &str, seen: &CallLog) {
    let gap = Duration::from_millis(seen.gap()).as_secs_f64();
    figure(what, &format!("nobody answered for {gap:.1} s, two for {} ms", seen.overlap()));
}

#[track_caller]
fn rolled_out(release: &Release<'_>, image: &str) {
    wait_until("all pods run the target version", LONG, || {
        let pods = release.pods();
        // Check the spec, because the runtime may report another tag of the same image in the status.
        pods.len() == 3 && pods.iter().all(|pod| pod["spec"].to_string().contains(image))
    });
}

/// Returns the version that an image's binary reports.
fn version(cluster: &Cluster, image: &str) -> String {
    let tag = image.split_once(':').expect("the image has a tag").1;
    let pod = format!("version-{tag}");
    let run = ["run", &pod, "--image", image, "--image-pull-policy=Never", "--restart=Never", "--", "--version"];
    cluster.kubectl(&run);
    let report = eventually("the pod prints its version", LONG, || {
        let output = cluster.try_kubectl(&["logs", &pod]);
        let report = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        (output.status.success() && !report.is_empty()).then_some(report)
    });
    cluster.kubectl(&["delete", "pod", &pod, "--wait=false"]);
    report
}
