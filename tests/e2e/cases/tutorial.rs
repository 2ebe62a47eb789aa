//! Runs the commands of the Kubernetes tutorial and of the GitOps guide, as a reader would paste them.

use std::os::unix::fs::symlink;
use std::path::Path;

use crate::case::Case;
use crate::cluster::{Cluster, cache, package};
use crate::pod::leading;
use crate::release::{LONG, ONE_NODE, Release};
use test_support::TempDir;
use test_support::tutorial::Step;
use test_support::wait::within;

pub const CASES: &[Case] = &[
    Case::new("tutorial", follow, "the commands of the Kubernetes tutorial print what the page shows"),
    Case::new("gitops-commands", deploy_from_a_pipeline, "the GitOps guide's commands wait for the new revision"),
];

const PAGE: &str = include_str!("../../../docs/getting-started/kubernetes.md");
const GITOPS: &str = include_str!("../../../docs/guides/gitops.md");

fn follow(cluster: &Cluster) {
    let release = Release::new(cluster, "tutorial", &[]);
    let steps = Step::all(PAGE);
    // The test cluster and its images replace the first step. The chart's default tag is the package's version.
    let (build, steps) = steps.split_first().expect("the page has commands");
    let image = concat!(" redleader:", env!("CARGO_PKG_VERSION"), " ");
    assert_eq!(build.commands.matches(image).count(), 2, "it builds and loads{image}: {}", build.commands);

    let mut leaders: Vec<String> = Vec::new();
    for step in steps {
        let script = with_test_images(&release, &step.commands);
        let lists_endpoints = script.contains(" get endpointslices ");
        // A reader is slower than this test, so commands that change nothing are repeated until the cluster settles.
        let is_read_only = script.contains(" get ") || script.contains("/redleader status");
        let mut printed = String::new();
        let mut attempt = || {
            let (is_success, output) = paste(cluster, package(), &script);
            printed = output;
            let is_stale = lists_endpoints && !is_new_leader(&release, printed.trim(), &leaders);
            (is_success && !is_stale && step.missing_line(&printed).is_none()).then_some(())
        };
        let passed = if is_read_only { within(LONG, attempt) } else { attempt() };
        assert!(passed.is_some(), "{script}\nexpected:\n{}printed:\n{printed}after {leaders:?}", step.expected);
        if lists_endpoints {
            let answering = release.wait_serving(&release.service_named("my-app-redleader"));
            assert_eq!(answering, printed.trim(), "the listed pod answers the Service");
            leaders.push(answering);
        }
    }
    assert_eq!(leaders.len(), 3, "a leader, a handover and a failover: {leaders:?}");
}

/// Deploys with the guide's values, and then changes them. tests/it/contract runs the guide's last command.
fn deploy_from_a_pipeline(cluster: &Cluster) {
    let release = Release::new(cluster, "gitops-commands", &[ONE_NODE, "replicas=2", "fullnameOverride="]);
    let [deploy, hook, _wait] = &Step::all(GITOPS)[..] else { panic!("the guide has three blocks of commands") };
    let values = GITOPS.split("```").find_map(|block| block.strip_prefix("yaml\n")).expect("the guide has values");
    let repository = TempDir::new();
    symlink(package().join("charts"), repository.join("charts")).expect("the directory is writable");
    // The commands use the kubeconfig's namespace, and the cluster cannot pull the guide's images.
    let prelude = format!(
        "cp \"$KUBECONFIG\" kubeconfig; KUBECONFIG=$PWD/kubeconfig\n\
         kubectl config set-context --current --namespace {}\n\
         helm() {{ command helm \"$@\" --set {}; }}",
        release.name,
        release.values.join(",")
    );
    let run = |commands: &str| {
        let (is_success, output) = paste(cluster, repository.path(), &format!("{prelude}\n{commands}"));
        assert!(is_success, "{commands}\n{output}");
    };
    let leading_revision = || Some(leading(&release.all_pods())?["metadata"]["annotations"]["revision"].clone());

    run("kubectl create secret generic my-app-redis --from-literal=password=from-the-pipeline");
    repository.write("values.yaml", &format!("{values}podAnnotations: {{revision: first}}\n"));
    run(&deploy.commands);
    run(&hook.commands);
    assert_eq!(leading_revision(), Some("first".into()));

    // Without `kubectl rollout status`, only the hook can keep the old leader from ending the wait.
    repository.write("values.yaml", &format!("{values}podAnnotations: {{revision: second}}\n"));
    run(deploy.commands.lines().next().expect("the first command applies the objects"));
    run(&hook.commands);
    assert_eq!(leading_revision(), Some("second".into()));
    release.wait_serving(&release.service_named("my-app-redleader"));
}

/// Returns true if this pod leads, and is not the last of the earlier leaders.
fn is_new_leader(release: &Release<'_>, pod: &str, earlier: &[String]) -> bool {
    release.leader().as_deref() == Some(pod) && earlier.last().map(String::as_str) != Some(pod)
}

/// Appends the test images to `helm install`, because the cluster cannot pull any. Later values override earlier ones.
fn with_test_images(release: &Release<'_>, commands: &str) -> String {
    if !commands.starts_with("helm install ") {
        return commands.to_owned();
    }
    let values = release.values.iter().filter(|value| !value.starts_with("fullnameOverride="));
    let values: Vec<&str> = values.map(String::as_str).collect();
    // The namespace exists already, so that it enforces Pod Security like those of the other cases.
    let install = commands.trim_end().replace(" --create-namespace", "");
    format!("{install} --disable-openapi-validation --set {}", values.join(","))
}

/// Runs commands in a shell. Returns true if they succeeded, and both output streams.
fn paste(cluster: &Cluster, directory: &Path, script: &str) -> (bool, String) {
    let path = format!("{}:{}", cluster.root().join("kubernetes").display(), cache().display());
    let script = format!("exec 2>&1; PATH={path}:$PATH\n{script}");
    // Use the low priority that `Cluster::command` gives to helm and kubectl.
    let mut command = cluster.command("nice");
    command.args(["-n", "5", "sh", "-ec", &script]).current_dir(directory);
    let output = command.output().expect("sh is there");
    (output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned())
}
