//! Switches of a running release to mode `all`, and back to `label`.

use std::time::Duration;

use super::site::Site;
use super::traffic::Traffic;
use crate::caller::{Caller, call};
use crate::case::in_parallel;
use crate::cases::unreachable::shared::GATED;
use crate::cluster::{Cluster, WEB, fails_with, must_succeed};
use crate::pod;
use crate::release::ONE_NODE;
use test_support::{boot_ms, figure};

const TTL: Duration = Duration::from_secs(8);

pub fn label(cluster: &Cluster) {
    let mut site = Site::new(cluster, "all-from-label", 3, &[ONE_NODE, "mode=label"]);
    site.release.install();
    switch_without_failure(&mut site);

    // The pods have kept their label, so a rollback finds the leader.
    let rollback =
        return_to_label(&mut site, "a rollback to mode label", |site| drop(site.run("helm rollback my-app")));

    // The upgrade after the switch removes the label, although it names no mode.
    switch_without_failure(&mut site);
    must_succeed("helm upgrade", site.release.upgrade(&["mode="], &[]));
    site.at_work();
    assert!(site.release.pods().iter().all(|pod| pod::role(pod).is_none()), "a pod still has the label");
    fails_with(&site.release.upgrade(&[], &["--set=mode=label"]), &["publish.label=true first"]);

    // The step does not count while its rollout is stuck.
    let stuck = site.release.upgrade(&["publish.label=true,app.image=localhost/web:none"], &["--no-hooks"]);
    must_succeed("helm upgrade", stuck);
    site.release.wait_for_missing_image();
    fails_with(&site.release.upgrade(&[], &["--set=mode=label"]), &["wait until the rollout is over"]);

    must_succeed("helm upgrade", site.release.upgrade(&[&format!("app.image={WEB}")], &[]));
    let upgrade = return_to_label(&mut site, "an upgrade to mode label", |site| {
        must_succeed("helm upgrade", site.release.upgrade(&["mode=label"], &[]));
    });

    let (_, report) = site.finish();
    for (began, ended) in [rollback, upgrade] {
        let handovers = report.terms.iter().filter(|term| (began..ended).contains(&term.start)).count();
        assert_eq!(handovers, 1, "from {began} to {ended}: {:#?}", report.terms);
    }
}

pub fn gated(cluster: &Cluster) {
    in_parallel([("all-from-readiness", "mode=readiness"), ("all-from-gated", GATED)], |(name, values)| {
        let mut site = Site::new(cluster, name, 3, &[ONE_NODE, values]);
        site.release.install();
        switch_without_failure(&mut site);
        site.finish();
    });
}

fn switch_without_failure(site: &mut Site<'_>) {
    let service = site.release.service();
    site.release.settle(3);
    site.release.wait_serving(&service);
    let traffic = Traffic::start(&service);

    must_succeed("helm upgrade", site.release.upgrade(&["mode=all"], &[]));
    site.at_work();
    traffic.wait_for_answers_from(&site.all_ready());

    let calls = traffic.finish();
    figure(&format!("{}, the switch", site.release.name), &calls.to_string());
    assert_eq!(calls.failed(), 0, "{calls}");
}

/// Runs an action that leads to mode `label`, and returns the times of the boot clock at which it began and ended.
fn return_to_label(site: &mut Site<'_>, what: &str, action: impl FnOnce(&mut Site<'_>)) -> (u64, u64) {
    let service = site.release.service();
    site.at_work();

    // All pods answer until the Service has changed.
    let began = boot_ms();
    let caller = Caller::unchecked(&service);
    action(site);
    site.at_work();
    let leader = site.release.wait_serving(&service);

    let gap = Duration::from_millis(caller.finish().gap());
    figure(what, &format!("nobody answered for {gap:.1?}"));
    assert!(gap < TTL, "{what}: {gap:?}");

    let answers = Vec::from_iter((0..30).filter_map(|_| call(&service)));
    assert!(!answers.is_empty() && answers.iter().all(|pod| *pod == leader), "{what}: {answers:?}");
    (began, boot_ms())
}
