//! The commands of the upgrade guide, from the last release to this one.

use std::os::unix::fs::symlink;

use super::{Shell, readme_steps, section_of};
use crate::case::{in_parallel, not_run};
use crate::cluster::{Cluster, IMAGE, cache, script};
use crate::pod;
use crate::released::chart_of;
use test_support::Released;
use test_support::markdown::code_block;
use test_support::tutorial::Step;

const GUIDE: &str = include_str!("../../../../docs/guides/upgrading.md");
const REPOSITORY: &str = "registry.example/redleader";
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// A release that the guide gives commands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Variant {
    Default,
    Gated,
    PinnedTag,
    OldHelm,
}

pub fn default_install(cluster: &Cluster) {
    follow_the_guide(cluster, Variant::Default);
}

pub fn other_installs(cluster: &Cluster) {
    if !cache().join("helm-3.9").exists() {
        not_run("with Helm 3.9, which needs micromamba");
    }
    in_parallel([Variant::Gated, Variant::PinnedTag, Variant::OldHelm], |variant| follow_the_guide(cluster, variant));
}

fn follow_the_guide(cluster: &Cluster, variant: Variant) {
    let namespace = format!("guide-{variant:?}").to_lowercase();
    let mut shell = Shell::new(cluster, &namespace);
    install_last_release(&mut shell, variant);

    let steps = Step::all(section_of(GUIDE, "Upgrading a Helm release"));
    let [build, upgrade, wait, list, test]: [Step; 5] = steps.try_into().expect("the section has five blocks");
    let image = format!("{REPOSITORY}:{VERSION}");
    assert_eq!(build.commands.matches(&image).count(), 2, "it builds and pushes {image}: {}", build.commands);
    script("cluster", &["tag", IMAGE, &image]);

    let step_under = |heading| Step::all(section_of(GUIDE, heading)).remove(0);
    shell.run(&match variant {
        Variant::Default | Variant::Gated => upgrade,
        Variant::PinnedTag => step_under("With a pinned image tag"),
        Variant::OldHelm => step_under("With Helm before 3.14"),
    });
    shell.run(&if variant == Variant::Gated { step_under("With gated pods") } else { wait });
    shell.run_until(&list, |printed| printed.lines().count() == 3);
    shell.run(&test);

    shell.release.settle(3);
    assert_versions(&shell, VERSION);
    shell.release.wait_serving(&shell.release.service_named("my-app-redleader"));
    cluster.kubectl(&["delete", "namespace", &namespace, "--wait=false"]);
}

/// Runs the README's install with the chart of the last release, whose image has the name that a reader gave it.
fn install_last_release(shell: &mut Shell<'_>, variant: Variant) {
    let last = Released::newest();
    let chart = chart_of(last);
    script("cluster", &["tag", &last.image(), &format!("{REPOSITORY}:{}", last.version)]);
    shell.release.values.retain(|value| !value.starts_with("image.repository=") && !value.starts_with("image.tag="));

    let mut flags = String::new();
    match variant {
        Variant::Default => {}
        Variant::Gated => {
            let values = code_block("README.md", "Gate pods on readiness", "yaml");
            flags = format!("--values {}", shell.directory.write("gated.yaml", &values).display());
        }
        Variant::PinnedTag => flags = format!("--set image.tag={}", last.version),
        Variant::OldHelm => symlink(cache().join("helm-3.9"), shell.directory.join("helm")).expect("a new link"),
    }

    let [mut install, _] = readme_steps();
    let command = install.commands.trim_end().replace("charts/redleader", &chart.to_string_lossy());
    install.commands = format!("{command} {flags}");
    shell.run(&install);
    shell.release.settle(3);
    assert_versions(shell, last.version);
}

#[track_caller]
fn assert_versions(shell: &Shell<'_>, version: &str) {
    for pod in shell.release.pods() {
        let reported = pod::metric(&pod, "build_info", &[("version", version)]);
        assert_eq!(reported, 1.0, "{} does not report {version}", pod::name(&pod));
    }
}
