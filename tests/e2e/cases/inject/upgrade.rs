//! Rolling upgrades of a workload that the last release's `inject` has made.

use super::server::{callers, write_manifests};
use super::shell::Shell;
use super::slow_stop::objects;
use crate::bench::Bench;
use crate::case::not_run;
use crate::cluster::{Cluster, IMAGE};
use crate::release::Release;
use crate::witness::Witness;
use test_support::figures::figure;
use test_support::{Released, binary, quoted};

pub fn on_a_lease(cluster: &Cluster) {
    there_and_back(&Release::new(cluster, "inject-upgrade-lease", &[]), "");
}

pub fn on_redis_nodes(cluster: &Cluster) {
    let Bench { release } = Bench::new(cluster, "inject-upgrade-redis", &["nodes.count=3"]);
    there_and_back(&release, &format!("--env REDLEADER_REDIS={}", release.node_urls()));
    release.uninstall();
}

fn there_and_back(release: &Release<'_>, flags: &str) {
    let last = Released::newest();
    let Some(old) = last.binary() else { not_run("after scripts/build-binaries, which builds the last release") };
    let shell = Shell::new(release, "helm");
    let witness = Witness::start(release.cluster, &release.name, "app");
    let apply = |revision: &str, image: &str| {
        let program = if image == IMAGE { binary() } else { old.clone() };
        let inject = format!("{} inject --image {image} {flags} -- /server <app.yaml", quoted(program));
        write_manifests(&shell, revision);
        // The installer copies the release's unoptimised binary to this cluster's tmpfs, which counts as its memory.
        shell.run(&format!("{inject} | sed s/32Mi/64Mi/ | kubectl apply -f -"));
        let leader = shell.settle(revision);
        assert_eq!(leader["spec"]["initContainers"][0]["image"], image);
    };
    apply("first", &last.image());

    let mut problems = Vec::new();
    for (direction, revision, image) in [("from", "second", IMAGE), ("back to", "first", &last.image())] {
        let callers = callers(&shell);
        let before = objects(&shell);
        apply(revision, image);
        callers.wait_served();
        let calls = callers.finish();
        assert_eq!(objects(&shell), before, "both versions use the same objects and Lease");
        let what = format!("{} {direction} {}", release.name, last.version);
        figure(&what, &calls.to_string());
        problems.extend((calls.failed() > 0).then(|| format!("{what}: {calls}")));
    }
    shell.run("kubectl delete deployment my-app-ha --wait=false");
    witness.finish().assert_clean(&format!("{} by the logs", release.name));
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}
