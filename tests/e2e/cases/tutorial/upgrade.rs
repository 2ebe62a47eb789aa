//! The commands of the upgrade guide, from the installs in the last release's README to this release, and back.

use std::os::unix::fs::symlink;

use serde_json::json;

use super::readme::{create_service, requests_during, resign};
use super::{SERVICE, Shell, VERSION, readme_steps, section_of};
use crate::case::{in_parallel, not_run};
use crate::clients::Clients;
use crate::cluster::{Cluster, IMAGE, cache, script};
use crate::pod;
use crate::release::LONG;
use crate::released::{chart_of, root_of};
use crate::witness::Witness;
use test_support::markdown::code_block;
use test_support::tutorial::Step;
use test_support::{Released, figure, wait_until};

const GUIDE: &str = include_str!("../../../../docs/guides/upgrading.md");
const REPOSITORY: &str = "registry.example/redleader";

/// The words of the question about the proxy.
pub const QUESTION: [&str; 3] = ["proxy.enabled", "true", "false"];

/// A release that the guide gives commands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Install {
    Default,
    Gated,
    ModeAll,
    PinnedTag,
    OldHelm,
}

/// The reader's answer to the question about the proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    Proxy,
    NoProxy,
}

pub fn default_install(cluster: &Cluster) {
    answer_the_question(cluster, Install::Default, Answer::Proxy);
}

pub fn other_answers(cluster: &Cluster) {
    let variants =
        [(Install::Default, Answer::NoProxy), (Install::Gated, Answer::Proxy), (Install::Gated, Answer::NoProxy)];
    in_parallel(variants, |(install, answer)| answer_the_question(cluster, install, answer));
}

pub fn other_commands(cluster: &Cluster) {
    if !cache().join("helm-3.9").exists() {
        not_run("with Helm 3.9, which needs micromamba");
    }
    in_parallel([Install::PinnedTag, Install::OldHelm], |install| answer_the_question(cluster, install, Answer::Proxy));
}

pub fn without_a_question(cluster: &Cluster) {
    std::thread::scope(|scope| {
        scope.spawn(|| upgrade_mode_all(cluster));
        in_parallel([Install::Default, Install::Gated], |install| reuse_values(cluster, install));
    });
}

fn answer_the_question(cluster: &Cluster, install: Install, answer: Answer) {
    let namespace = format!("guide-{install:?}-{answer:?}").to_lowercase();
    let mut shell = Shell::new(cluster, &namespace);
    let witness = Witness::start(cluster, &namespace, "redleader");
    install_last_release(&mut shell, install);

    // The reader's own Service reaches only the leader, and names the app's port by its number.
    let labels = if install == Install::Gated { json!({}) } else { json!({pod::ROLE: "leader"}) };
    let service = create_service(&shell.release, "my-own", &labels, &json!(8080));
    let clients = Clients::start(&service);

    let answered = answered_upgrade(install, answer);
    assert_changes_nothing(&shell, &upgrade(install), &QUESTION);
    if answer == Answer::Proxy {
        assert_changes_nothing(&shell, &answered, &["my-own", "targetPort", "proxy.port"]);
        create_service(&shell.release, "my-own", &labels, &json!("app"));
    }

    shell.run(&answered);
    check_upgrade(&mut shell, install);
    assert_eq!(has_proxy(&shell), answer == Answer::Proxy);
    assert!(!policies(&shell).is_empty(), "the upgrade has created no admission policy");
    clients.wait_for(&shell.release.settle(3));
    figure(&format!("{namespace} x upgrade"), &clients.finish().to_string());

    if answer == Answer::Proxy {
        let requests = requests_during(&shell.release, &service, "resign", resign);
        requests.assert_only_leaders_answered(&namespace, &witness.finish());
    }

    let clients = Clients::start(&service);
    roll_back(&mut shell);
    clients.wait_for(&shell.release.settle(3));
    figure(&format!("{namespace} x rollback"), &clients.finish().to_string());
    cluster.kubectl(&["delete", "namespace", &namespace, "--wait=false"]);
}

fn upgrade_mode_all(cluster: &Cluster) {
    let mut shell = Shell::new(cluster, "guide-all");
    install_last_release(&mut shell, Install::ModeAll);

    shell.run(&upgrade(Install::ModeAll));
    check_upgrade(&mut shell, Install::ModeAll);
    assert!(!has_proxy(&shell));

    roll_back(&mut shell);
    cluster.kubectl(&["delete", "namespace", "guide-all", "--wait=false"]);
}

/// Upgrades with the flag that the guide warns of, which carries the old defaults along.
fn reuse_values(cluster: &Cluster, install: Install) {
    let namespace = format!("guide-{install:?}-reused").to_lowercase();
    let mut shell = Shell::new(cluster, &namespace);
    install_last_release(&mut shell, install);

    shell.run(&step(&upgrade(install).commands.replace("--reset-then-reuse-values", "--reuse-values")));
    check_upgrade(&mut shell, install);
    assert!(!has_proxy(&shell));
    assert_eq!(policies(&shell), Vec::<String>::new());

    // The old defaults have not become the reader's own values.
    assert_changes_nothing(&shell, &upgrade(install), &QUESTION);
    roll_back(&mut shell);
    cluster.kubectl(&["delete", "namespace", &namespace, "--wait=false"]);
}

/// Runs the install in the last release's README, with the image names that a reader gave both releases.
fn install_last_release(shell: &mut Shell<'_>, install: Install) {
    let last = Released::newest();
    let readme = root_of(last).join("README.md");
    script("cluster", &["tag", &last.image(), &format!("{REPOSITORY}:{}", last.version)]);
    shell.release.values.retain(|value| !value.starts_with("image.repository=") && !value.starts_with("image.tag="));

    let image = format!("{REPOSITORY}:{VERSION}");
    let build = main_steps().build.commands;
    assert_eq!(build.matches(&image).count(), 2, "the guide builds and pushes {image}: {build}");
    script("cluster", &["tag", IMAGE, &image]);

    let mut flags = String::new();
    match install {
        Install::Default => {}
        Install::Gated => {
            let values = code_block(&readme, "Gate pods on readiness", "yaml");
            flags = format!("--values {}", shell.directory.write("gated.yaml", &values).display());
        }
        Install::ModeAll => flags = "--set mode=all,app.lifecycle.preStop.sleep.seconds=5".to_owned(),
        Install::PinnedTag => flags = format!("--set image.tag={}", last.version),
        Install::OldHelm => symlink(cache().join("helm-3.9"), shell.directory.join("helm")).expect("a new link"),
    }

    let text = std::fs::read_to_string(readme).expect("the release has a README");
    let [printed, _] = readme_steps(&text, last.version);
    let command = printed.commands.trim_end().replace("charts/redleader", &chart_of(last).to_string_lossy());
    shell.run(&step(&format!("{command} {flags}")));
    wait_for_version(shell, last.version);
}

/// The blocks of commands in the guide's first section.
struct MainSteps {
    build: Step,
    upgrade: Step,
    wait: Step,
    list: Step,
    test: Step,
}

fn main_steps() -> MainSteps {
    let steps = Step::all(section_of(GUIDE, "Upgrading a Helm release"));
    let [build, upgrade, wait, list, test] = steps.try_into().expect("the section has five blocks");
    MainSteps { build, upgrade, wait, list, test }
}

fn step_under(heading: &str) -> Step {
    Step::all(section_of(GUIDE, heading)).remove(0)
}

fn step(commands: &str) -> Step {
    Step { commands: commands.to_owned(), expected: String::new() }
}

/// Returns the guide's upgrade of this install, which has no answer.
fn upgrade(install: Install) -> Step {
    match install {
        Install::Default | Install::Gated | Install::ModeAll => main_steps().upgrade,
        Install::PinnedTag => step_under("With a pinned image tag"),
        Install::OldHelm => step_under("With Helm before 3.14"),
    }
}

fn answered_upgrade(install: Install, answer: Answer) -> Step {
    // The guide tells these readers to append the answer.
    if matches!(install, Install::PinnedTag | Install::OldHelm) {
        let command = upgrade(install).commands;
        return step(&format!("{} --set proxy.enabled={}", command.trim_end(), answer == Answer::Proxy));
    }

    let steps = Step::all(section_of(GUIDE, "Answering the question about the proxy"));
    let [proxy, no_proxy] = steps.try_into().expect("the section has a block for each answer");
    match answer {
        Answer::Proxy => proxy,
        Answer::NoProxy => no_proxy,
    }
}

/// Runs the guide's commands after the upgrade.
fn check_upgrade(shell: &mut Shell<'_>, install: Install) {
    let MainSteps { wait, list, test, .. } = main_steps();
    shell.run(&if install == Install::Gated { step_under("With gated pods") } else { wait });
    shell.run_until(&list, |printed| printed.lines().count() == 3);
    shell.run(&test);
    wait_for_version(shell, VERSION);
}

fn roll_back(shell: &mut Shell<'_>) {
    let command = "helm rollback my-app";
    assert!(GUIDE.contains(&format!("`{command}`")), "the guide has the command");

    shell.run(&step(command));
    wait_for_version(shell, Released::newest().version);
}

/// Waits until all replicas have the image of this version, and asserts that they report it, and that one serves.
#[track_caller]
fn wait_for_version(shell: &Shell<'_>, version: &str) {
    let release = &shell.release;
    let image = format!("{REPOSITORY}:{version}");
    wait_until(&format!("all replicas have {image}"), 2 * LONG, || {
        let pods = release.all_pods();
        pods.len() == 3 && pods.iter().all(|pod| pod["spec"]["initContainers"][0]["image"] == image)
    });
    release.settle(3);

    for pod in release.pods() {
        let reported = pod::metric(&pod, "build_info", &[("version", version)]);
        assert_eq!(reported, 1.0, "{} does not report {version}", pod::name(&pod));
    }
    release.wait_serving(&release.service_named(SERVICE));
}

/// Asserts that a step fails with these words, and leaves the release as it was.
#[track_caller]
fn assert_changes_nothing(shell: &Shell<'_>, step: &Step, words: &[&str]) {
    // Helm stores each revision in a Secret.
    let kinds = "deployment,statefulset,service,serviceaccount,role,rolebinding,secret";
    let fields = r#"jsonpath={range .items[*]}{.kind} {.metadata.name} {.spec} {.rules}{"\n"}{end}"#;
    let objects = || shell.release.cluster.kubectl(&["-n", &shell.release.name, "get", kinds, "-o", fields]);
    let before = objects();

    let error = shell.run_failing(step);
    assert!(words.iter().all(|word| error.contains(word)), "{words:?} are not in: {error}");
    assert_eq!(objects(), before);
    assert_eq!(policies(shell), Vec::<String>::new());
}

/// Returns the names of the release's admission policies, which contain its namespace.
fn policies(shell: &Shell<'_>) -> Vec<String> {
    let all = shell.release.cluster.list("/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies");
    let namespace = format!("-{}.", shell.release.name);
    all.iter().map(pod::name).filter(|name| name.contains(&namespace)).collect()
}

fn has_proxy(shell: &Shell<'_>) -> bool {
    let leader = shell.release.pod(&shell.release.settle(3)).expect("the leader's pod");
    let variables = leader["spec"]["initContainers"][0]["env"].as_array().expect("the sidecar has variables");
    variables.iter().any(|variable| variable["name"] == "REDLEADER_PROXY")
}
