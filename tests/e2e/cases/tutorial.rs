//! Runs the commands of the README, the Kubernetes tutorial and four guides, as a reader would paste them.

pub mod readme;
mod upgrade;

use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use crate::case::Case;
use crate::cluster::{Cluster, cache, must_succeed, package};
use crate::pod::leading;
use crate::release::{LONG, ONE_NODE, Release};
use test_support::root_files::copy;
use test_support::tutorial::Step;
use test_support::wait::{wait_until, within};
use test_support::{Process, TempDir};

pub const CASES: &[Case] = &[
    Case::new(
        "readme-default",
        readme::default_install,
        "in the README's default install, no handover fails a request, and only the leader answers",
    ),
    Case::new(
        "readme-gated",
        readme::gated_install,
        "in its gated install, only the leader answers a Service of one's own, and the dashboards show it",
    ),
    Case::new("tutorial", follow_the_tutorial, "the commands of the Kubernetes tutorial print what the page shows"),
    Case::new("gitops-commands", deploy_from_a_pipeline, "the GitOps guide's commands wait for the new revision"),
    Case::new(
        "upgrade-guide",
        upgrade::default_install,
        "the guide's commands upgrade the last release, and roll back",
    ),
    Case::new("upgrade-installs", upgrade::other_installs, "so they do for gated pods and mode all").soak_only(),
    Case::new("upgrade-variants", upgrade::other_commands, "so do its commands for a pinned tag and Helm 3.9")
        .soak_only(),
];

const README: &str = include_str!("../../../README.md");
const PAGE: &str = include_str!("../../../docs/getting-started/kubernetes.md");
const MODES_GUIDE: &str = include_str!("../../../docs/guides/modes.md");
const MONITORING_GUIDE: &str = include_str!("../../../docs/guides/monitoring.md");
const GITOPS_GUIDE: &str = include_str!("../../../docs/guides/gitops.md");

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The Service of the release `my-app`.
pub const SERVICE: &str = "my-app-redleader";

/// Returns the text under a heading, up to the next heading of any level.
fn section_of<'a>(page: &'a str, title: &str) -> &'a str {
    let (_, rest) = page.split_once(&format!("## {title}\n")).unwrap_or_else(|| panic!("no heading {title}"));
    rest.split_once("\n##").map_or(rest, |(section, _)| section)
}

/// Returns the install in the README of a version, and the step that lists its pods.
fn readme_steps(readme: &str, version: &str) -> [Step; 2] {
    let steps = Step::all(section_of(readme, "Run on Kubernetes"));
    let [mut install, list]: [Step; 2] = steps.try_into().expect("the section has two blocks of commands");

    // The test cluster has its images already. The chart's default tag is the package's version.
    let image = format!("registry.example/redleader:{version}");
    let build = format!("docker build --platform linux/amd64 -t {image} . && docker push {image}\n");
    install.commands = install.commands.strip_prefix(&build).expect("the README first builds the image").to_owned();
    [install, list]
}

fn follow_the_tutorial(cluster: &Cluster) {
    let mut shell = Shell::new(cluster, "tutorial");
    let steps = Step::all(PAGE);
    // The test cluster and its images replace the first step. The chart's default tag is the package's version.
    let (build, steps) = steps.split_first().expect("the page has commands");
    let image = concat!(" redleader:", env!("CARGO_PKG_VERSION"), " ");
    assert_eq!(build.commands.matches(image).count(), 2, "it builds and loads{image}: {}", build.commands);

    let list = steps.iter().find(|step| step.commands.contains(" get endpointslices ")).expect("a list of endpoints");
    let mut leaders: Vec<String> = Vec::new();
    for step in steps {
        shell.run(step);
        // The reader lists the endpoints again after each change of leader.
        if [" get endpointslices ", " resign", " delete pod "].iter().any(|word| step.commands.contains(word)) {
            let listed = shell.run_until(list, |printed| is_new_leader(&shell.release, printed.trim(), &leaders));
            let answering = shell.release.wait_serving(&shell.release.service_named(SERVICE));
            assert_eq!(answering, listed.trim(), "the listed pod answers the Service");
            leaders.push(answering);
        }
        if step.commands.contains("gated=true") {
            shell.wait_until_only_the_leader_is_ready();
        }
    }
    assert_eq!(leaders.len(), 3, "a leader, a handover and a failover: {leaders:?}");
}

/// A reader's shell in the root of the repository, whose kubeconfig selects the release's namespace.
struct Shell<'a> {
    release: Release<'a>,
    directory: TempDir,
    /// The commands that run in the background.
    jobs: Vec<Process>,
}

impl<'a> Shell<'a> {
    fn new(cluster: &'a Cluster, namespace: &str) -> Self {
        let mut release = Release::new(cluster, namespace, &[]);
        release.leave_proxy_unset();

        let shell = Self { release, directory: TempDir::new(), jobs: Vec::new() };
        copy(&cluster.root().join("admin.kubeconfig"), &shell.directory.join("kubeconfig"));
        let select = shell.script(&format!("kubectl config set-context --current --namespace {namespace}"));
        must_succeed("set-context", sh(cluster, package(), &select).output().expect("sh is there"));
        shell
    }

    /// Runs a step, and checks that it prints what the page shows.
    fn run(&mut self, step: &Step) {
        if !step.commands.ends_with(" &\n") {
            self.run_until(step, |_| true);
            return;
        }
        for line in step.commands.lines() {
            let script = self.script(&format!("exec {}", line.strip_suffix(" &").expect("a background command")));
            let job = Process::start(line, sh(self.release.cluster, package(), &script));
            let is_forwarding = || job.stdout().iter().any(|line| line.text.starts_with("Forwarding from"));
            wait_until("the port is forwarded", LONG, is_forwarding);
            self.jobs.push(job);
        }
    }

    /// Runs a step until it prints what the page shows and `is_current` accepts that, and returns the output. A reader
    /// is slower than this test, so commands that change nothing are repeated until the cluster settles.
    fn run_until(&self, step: &Step, is_current: impl Fn(&str) -> bool) -> String {
        let script = self.script(&with_test_images(&self.release, &step.commands));
        let changes = ["helm ", " delete ", " resign"].iter().any(|word| step.commands.contains(word));
        let mut printed = String::new();
        let mut attempt = || {
            let (is_success, output) = paste(self.release.cluster, package(), &script);
            printed = output;
            (is_success && is_current(&printed) && step.missing_line(&printed).is_none()).then_some(())
        };
        let passed = if changes { attempt() } else { within(LONG, attempt) };
        assert!(passed.is_some(), "{script}\nexpected:\n{}printed:\n{printed}", step.expected);
        printed
    }

    /// Returns a script in which a program in the shell's directory replaces the cluster's tool of the same name.
    fn script(&self, commands: &str) -> String {
        let directory = self.directory.path().display();
        format!("KUBECONFIG={directory}/kubeconfig PATH={directory}:$PATH\n{commands}")
    }

    /// Waits until the rollout has ended, every sidecar answers, and the leader is the only Ready pod.
    fn wait_until_only_the_leader_is_ready(&self) {
        wait_until("only the leader is Ready", LONG, || {
            let leader = self.release.settle(3);
            self.release.all_pods().len() == 3 && self.release.ready() == [leader]
        });
        self.release.wait_serving(&self.release.service_named(SERVICE));
    }
}

/// Deploys with the guide's values, and then changes them. tests/it/contract runs the guide's last command.
fn deploy_from_a_pipeline(cluster: &Cluster) {
    let mut release = Release::new(cluster, "gitops-commands", &[ONE_NODE, "replicas=2", "fullnameOverride="]);
    release.leave_proxy_unset();
    let (_, section) = GITOPS_GUIDE.split_once("## Pipelines\n").expect("the guide has the heading");
    let [deploy, hook, _wait] = &Step::all(section)[..] else { panic!("the section has three blocks of commands") };
    let values =
        GITOPS_GUIDE.split("```").find_map(|block| block.strip_prefix("yaml\n")).expect("the guide has values");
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
    release.wait_serving(&release.service_named(SERVICE));
}

/// Returns true if this pod leads, and is not the last of the earlier leaders.
fn is_new_leader(release: &Release<'_>, pod: &str, earlier: &[String]) -> bool {
    release.leader().as_deref() == Some(pod) && earlier.last().map(String::as_str) != Some(pod)
}

/// Appends the test images to the app's install, because the cluster cannot pull any. Later values take precedence.
fn with_test_images(release: &Release<'_>, commands: &str) -> String {
    if !commands.starts_with("helm install my-app ") {
        return commands.to_owned();
    }
    let values = release.values.iter().filter(|value| !value.starts_with("fullnameOverride="));
    let values: Vec<&str> = values.map(String::as_str).collect();
    // The namespace exists already, so that it enforces Pod Security like those of the other cases.
    let install = commands.trim_end().replace(" --create-namespace", "");
    format!("{install} --disable-openapi-validation --set {}", values.join(","))
}

/// Runs commands in a shell. Returns true if they succeeded, and both output streams.
pub fn paste(cluster: &Cluster, directory: &Path, script: &str) -> (bool, String) {
    let output = sh(cluster, directory, script).output().expect("sh is there");
    (output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns a shell that runs a script with the cluster's tools, and writes both output streams to stdout.
fn sh(cluster: &Cluster, directory: &Path, script: &str) -> Command {
    let path = format!("{}:{}", cluster.root().join("kubernetes").display(), cache().display());
    let script = format!("exec 2>&1; PATH={path}:$PATH\n{script}");
    // Use the low priority that `Cluster::command` gives to helm and kubectl.
    let mut command = cluster.command("nice");
    command.args(["-n", "5", "sh", "-ec", &script]).current_dir(directory);
    command
}
