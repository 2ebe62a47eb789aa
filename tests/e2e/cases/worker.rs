//! The worker of examples/singleton, with its Dockerfile and its values.

use std::collections::BTreeSet;

use crate::case::Case;
use crate::cluster::{Cluster, HOST, must_succeed, package, script, set_up_python};
use crate::pod::{name, restarts};
use crate::release::{LONG, ONE_NODE, Release};
use test_support::figures::figure;
use test_support::python_client::run_pip;
use test_support::singleton::{assert_each_slot_once, install_schema};
use test_support::wait::wait_until;
use test_support::{Postgres, TempDir, quoted};

pub const CASES: &[Case] = &[Case::new(
    "worker-schedule",
    schedule_survives_a_broken_rollout,
    "the worker's image and values run the schedule, also while a new revision keeps crashing after 5 s",
)
.after_installing(install)
.soak_only()];

const SLOT_SECONDS: u32 = 2;

/// Builds the image while a registry is reachable.
fn install() {
    set_up_python();
    image_archive();
}

/// Builds the image from a copy of the example with the client's wheel, and returns the path of its archive.
fn image_archive() -> String {
    let example = TempDir::new();
    let copy = quoted(example.path());
    // The image is cached by its files, so the wheel must not depend on the time.
    let wheel = format!("SOURCE_DATE_EPOCH=1800000000 pip wheel --no-deps --wheel-dir {copy}/wheels ./clients/python");
    run_pip(package(), &format!("cp examples/singleton/{{Dockerfile,requirements.txt,*.py}} {copy}\n{wheel}"));

    script("python-image", &[&example.path().to_string_lossy(), "localhost/my-worker:1"]).trim().to_owned()
}

fn schedule_survives_a_broken_rollout(cluster: &Cluster) {
    script("cluster", &["import", &image_archive()]);
    let schedule = format!("app.env[0].value=* * * * * */{SLOT_SECONDS}");
    let mut release = Release::new(cluster, "worker", &[ONE_NODE, "app.image=localhost/my-worker:1", &schedule]);
    release.leave_proxy_unset();
    release.files.push(package().join("examples/singleton/values.yaml"));

    // The guide's prerequisites.
    let postgres = Postgres::listening_on(HOST, 5432);
    install_schema(&postgres);
    let url = format!("--from-literal=url=postgresql://postgres@{HOST}/postgres");
    cluster.kubectl(&["-n", &release.name, "create", "secret", "generic", "my-worker-database", &url]);

    let committed = || postgres.query("SELECT count(*) FROM reports").parse::<u32>().expect("a number");
    let pods = |release: &Release<'_>| release.pods().iter().map(name).collect::<BTreeSet<String>>();
    release.install();
    wait_until("all replicas are Ready", LONG, || release.ready().len() == 3);
    wait_until("a slot is committed", LONG, || committed() > 0);
    let old_pods = pods(&release);
    let leader = release.leader();

    // The hook would wait in vain for the new revision.
    let crashing = "app.command={timeout,--signal=KILL,5,python3,schedule.py}";
    must_succeed("the broken upgrade", release.upgrade(&[crashing], &["--no-hooks"]));
    wait_until("the new pod has crashed three times", LONG, || release.pods().iter().any(|pod| restarts(pod) >= 3));
    assert!(pods(&release).is_superset(&old_pods), "the rollout has removed one of {old_pods:?}");
    assert_eq!(release.leader(), leader);

    let before = committed();
    wait_until("the schedule continues", LONG, || committed() > before);
    assert_each_slot_once(&postgres, SLOT_SECONDS);
    figure("worker", &format!("{} slots, each committed once, through a crashing rollout", committed()));

    // Control: without the probe, a crashing pod is Ready for a moment, and replaces a working one.
    must_succeed("the upgrade without a probe", release.upgrade(&["app.readinessProbe=null"], &["--no-hooks"]));
    wait_until("a working pod is removed", LONG, || !pods(&release).is_superset(&old_pods));

    release.uninstall();
}
