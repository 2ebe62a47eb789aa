//! Syncs a chart like Argo CD, which the test cluster cannot run. It follows `pkg/sync` of
//! <https://github.com/argoproj/gitops-engine> at 5baed56:
//!
//! - The chart is rendered without cluster access, and Helm's hooks for installs and upgrades run at every sync.
//! - An object with `argocd.argoproj.io/hook: Skip` belongs to no phase (`sync_phase.go`).
//! - The next phase waits until the applied objects are healthy, without a timeout. If no phase follows, the sync ends
//!   at once (`sync_context.go`).

use std::path::Path;

use serde_json::{Value, json};

use crate::cluster::{feed, must_succeed};
use crate::pod::{condition, name};
use crate::readiness_examples::Examples;
use crate::release::{LONG, Release, render};
use test_support::wait::{eventually, wait_until};

const ARGO_HOOK: &str = "argocd.argoproj.io/hook";
const HOOK: &str = "helm.sh/hook";
const WEIGHT: &str = "helm.sh/hook-weight";
const DELETE_POLICY: &str = "helm.sh/hook-delete-policy";

/// Syncs a release to this chart with its values. Installs and upgrades work the same way.
pub fn sync(release: &Release<'_>, chart: &Path) {
    let mut words = vec![release.name.clone(), "-n".into(), release.name.clone()];
    words.extend(release.values.iter().flat_map(|value| ["--set".to_owned(), value.clone()]));
    let manifest = render(release.cluster, chart, &words).unwrap_or_else(|err| panic!("{}: {err}", chart.display()));
    let mut objects = parsed(release, &manifest);
    objects.retain(|object| annotation(object, ARGO_HOOK) != "Skip");
    let (hooks, rest): (Vec<Value>, Vec<Value>) =
        objects.into_iter().partition(|object| !annotation(object, HOOK).is_empty());

    run(release, &in_phase(&hooks, "pre-"));
    apply(release, &rest);

    let post_sync = in_phase(&hooks, "post-");
    if !post_sync.is_empty() {
        wait_until("the Deployment is healthy, which PostSync hooks wait for", LONG, || health(release) == "Healthy");
        run(release, &post_sync);
    }
}

/// Returns the status of the release's Deployment, with the manual's health check.
pub fn health(release: &Release<'_>) -> String {
    let path = format!("/apis/apps/v1/namespaces/{0}/deployments/{0}", release.name);
    Examples::of(release).health(release, &release.cluster.get(&path).expect("the Deployment exists"))
}

/// Parses a manifest's objects.
fn parsed(release: &Release<'_>, manifest: &str) -> Vec<Value> {
    let mut command = release.cluster.command("kubectl");
    command.args(["create", "--dry-run=client", "--validate=false", "-n", &release.name, "-o", "json", "-f", "-"]);
    let report = must_succeed("create", feed(&mut command, manifest));
    // The output is a stream of objects instead of a list.
    let objects = serde_json::Deserializer::from_str(&report).into_iter::<Value>();
    let objects = objects.map(|object| object.expect("JSON"));
    objects.flat_map(|object| object["items"].as_array().cloned().unwrap_or_else(|| vec![object])).collect()
}

fn annotation<'a>(object: &'a Value, key: &str) -> &'a str {
    object["metadata"]["annotations"][key].as_str().unwrap_or_default()
}

/// Returns one phase's hooks in order of weight.
fn in_phase<'a>(hooks: &'a [Value], phase: &str) -> Vec<&'a Value> {
    let is_due = |hook: &&Value| {
        annotation(hook, HOOK)
            .split(',')
            .any(|kind| [format!("{phase}install"), format!("{phase}upgrade")].contains(&kind.trim().to_owned()))
    };
    let mut due: Vec<&Value> = hooks.iter().filter(is_due).collect();
    // Within a weight, create a Job's dependencies before the Job.
    due.sort_by_key(|hook| (annotation(hook, WEIGHT).parse().unwrap_or(0), hook["kind"] == "Job"));
    due
}

/// Runs hooks, and waits for each Job to finish.
fn run(release: &Release<'_>, due: &[&Value]) {
    for hook in due {
        remove(release, hook, "before-hook-creation");
        apply(release, &[(*hook).clone()]);
        if hook["kind"] == "Job" {
            let path = format!("/apis/batch/v1/namespaces/{}/jobs/{}", release.name, name(hook));
            eventually("a hook ends", LONG, || {
                let job = release.cluster.get(&path)?;
                assert_ne!(condition(&job, "Failed"), Some("True"), "{}: {job}", name(hook));
                (condition(&job, "Complete") == Some("True")).then_some(())
            });
        }
    }
    due.iter().for_each(|hook| remove(release, hook, "hook-succeeded"));
}

/// Deletes a hook's object if its delete policy includes `occasion`.
fn remove(release: &Release<'_>, hook: &Value, occasion: &str) {
    let policy = annotation(hook, DELETE_POLICY);
    if policy.contains(occasion) || policy.is_empty() && occasion == "before-hook-creation" {
        let kind = hook["kind"].as_str().expect("an object has a kind");
        release.cluster.kubectl(&["delete", kind, "-n", &release.name, &name(hook), "--ignore-not-found"]);
    }
}

fn apply(release: &Release<'_>, objects: &[Value]) {
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    let mut command = release.cluster.command("kubectl");
    must_succeed("apply", feed(command.args(["apply", "-n", &release.name, "-f", "-"]), &list.to_string()));
}
