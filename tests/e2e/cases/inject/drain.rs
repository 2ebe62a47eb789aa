//! The drain of replicas that share a Kubernetes node, under the PodDisruptionBudget that Bitnami's charts have.

use super::shell::commands;
use super::subject::{Cordon, SURVIVOR, Storage, Subject, drain, in_parallel};
use crate::cases::events::LOST;
use crate::cluster::{Cluster, seconds_since};
use crate::release::{LONG, Release};
use crate::witness::Witness;
use test_support::assert_safe;
use test_support::figures::figure;
use test_support::wait::{boot_ms, wait_until};

pub fn under_a_budget(cluster: &Cluster) {
    let releases = ["drain-deployment", "drain-statefulset"].map(|name| Release::new(cluster, name, &[]));
    let witnesses = releases.each_ref().map(|release| Witness::start(cluster, &release.name, "app"));
    let subjects = releases.each_ref().map(|release| {
        let flags = release.name.replace("drain-", "--kind ");
        Subject::new(release, Storage::Claim, Some(flags), 0)
    });
    let cordon = Cordon::of_survivor(cluster);
    in_parallel(&subjects, |subject| {
        subject.apply(1);
        assert_eq!(subject.settle(1)["spec"]["nodeName"], LOST);
    });
    drop(cordon);

    let began = boot_ms();
    let _cordon = drain(cluster);
    figure("inject-drain", &format!("the drain finishes after {:.1} s", seconds_since(began)));
    let [deployment, _] = &subjects;
    let [delete_pending, _] = commands("Moving to another Kubernetes node");
    deployment.shell.run(&delete_pending.replace("my-app-ha", "drain-deployment-ha"));
    in_parallel(&subjects, |subject| {
        // The scheduler's delay of five minutes would exceed this wait.
        wait_until("both replicas have moved", LONG, || subject.pods_on(SURVIVOR).len() == 2);
        subject.settle(1);
        figure(subject.name(), &format!("the app answers again after {:.1} s", seconds_since(began)));
        subject.remove();
    });
    for (witness, subject) in witnesses.into_iter().zip(&subjects) {
        let report = witness.finish();
        report.print(&format!("{} by the logs", subject.name()));
        // A StatefulSet's new pod has the name of the old one, so the times show the move, and not the names.
        let (before, after): (Vec<_>, Vec<_>) = report.terms.iter().partition(|term| term.start < began);
        assert!(!before.is_empty() && !after.is_empty(), "the logs miss the move: {:#?}", report.terms);
        assert_safe!(report.terms.iter().all(|term| term.token != 0), "a token is missing: {:?}", report.terms);
    }
}
