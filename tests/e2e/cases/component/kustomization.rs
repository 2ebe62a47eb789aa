//! Builds the kustomizations of deploy/README.md with `kubectl kustomize`.

use std::path::{Path, PathBuf};
use std::process::Output;

use serde_json::{Value, json};

use crate::cluster::{IMAGE, must_succeed, package};
use crate::release::Release;
use test_support::Released;

/// The Redis nodes in the examples.
pub const NODES: &str = "redis://redis-a:6379,redis://redis-b:6379,redis://redis-c:6379";

/// The admission policy's entry in `resources`.
pub const LIMITS: &str = ", redleader/deploy/label/limits.yaml";

/// Returns the code blocks of one language in a section of a source tree's README.
pub fn blocks(source: &Path, heading: &str, language: &str) -> Vec<String> {
    let readme = std::fs::read_to_string(source.join("deploy/README.md")).expect("a README");
    let section = readme.split("\n## ").find(|section| section.starts_with(heading)).expect(heading);
    let fence = format!("{language}\n");
    section.split("```").filter_map(|block| block.strip_prefix(&fence)).map(str::to_owned).collect()
}

/// Returns the README's kustomization for a mode.
pub fn documented(mode: &str) -> String {
    let heading = if mode == "label" { "Routing to the leader" } else { "Kustomize" };
    blocks(package(), heading, "yaml").remove(0).replace("deploy/all", &format!("deploy/{mode}"))
}

/// Returns the README's kustomization for a mode on a Lease. In mode `all`, the manifests must include the Role.
pub fn documented_on_lease(mode: &str) -> String {
    let example = blocks(package(), "Using the Lease backend", "yaml").remove(0);
    if mode == "all" {
        return replaced(example, &[(", role.yaml", "")]);
    }

    let label = documented("label");
    let patch = &label[label.find("patches:").expect("a patch")..];
    replaced(example, &[(", role.yaml", LIMITS), ("deploy/all", "deploy/label")]) + patch
}

/// The name of the admission policy in limits.yaml, with which its name in a kustomization begins.
pub const POLICY: &str = "redleader-limits";

/// The kinds of the objects in limits.yaml.
pub const POLICY_KINDS: &str = "validatingadmissionpolicybinding,validatingadmissionpolicy";

/// Deletes the admission policy of an app in a release's namespace, if there is one.
pub fn delete_policy(release: &Release<'_>, app: &str) {
    let name = format!("{POLICY}.{}.{app}", release.name);
    release.cluster.kubectl(&["delete", POLICY_KINDS, &name, "--ignore-not-found"]);
}

/// Returns the directory of a release's kustomization.
pub fn directory(release: &Release<'_>) -> PathBuf {
    release.cluster.root().join(format!("kustomize-{}", release.name))
}

/// Copies a source tree's deploy directory to `redleader/deploy` in the returned directory, next to a password file.
///
/// The cases run at the same time, so each copy has its own marker, which the policies of other cases ignore.
pub fn copy_deploy(source: &Path, release: &Release<'_>, password: &str) -> PathBuf {
    let target = directory(release);
    let copy = target.join("redleader");
    std::fs::create_dir_all(&copy).expect("the directory is writable");
    let output = release.cluster.command("cp").arg("-r").arg(source.join("deploy")).arg(&copy).output();
    must_succeed("cp", output.expect("cp runs"));

    let marker = format!("limited-by:{}", release.name);
    for file in ["access.yaml", "limits.yaml"] {
        edit_file(&copy.join("deploy/label").join(file), &[("limited-by:redleader-limits", &marker)]);
    }
    std::fs::write(target.join("password"), password).expect("the directory is writable");
    target
}

/// Builds a kustomization with these manifests as `app.yaml`, in a release's namespace.
pub fn build(source: &Path, release: &Release<'_>, password: &str, manifests: &[Value], example: &str) -> Output {
    let target = copy_deploy(source, release, password);

    let (image, tag) = IMAGE.split_once(':').expect("the image has a tag");
    let version = if source == package() { env!("CARGO_PKG_VERSION") } else { Released::newest().version };
    let printed_tag = format!("newTag: {version}");
    let test_tag = format!("newTag: {tag}");
    let ours = [("registry.example/redleader", image), (&printed_tag, &test_tag), ("shop", &release.name)];
    std::fs::write(target.join("kustomization.yaml"), replaced(example.to_owned(), &ours))
        .expect("the directory is writable");

    let list = json!({"apiVersion": "v1", "kind": "List", "items": manifests});
    std::fs::write(target.join("app.yaml"), list.to_string()).expect("the directory is writable");
    release.cluster.try_kubectl(&["kustomize", &target.to_string_lossy()])
}

/// Returns the output of a kustomization that needs no running Redis nodes.
pub fn built(release: &Release<'_>, manifests: &[Value], example: &str) -> String {
    must_succeed("kustomize", build(package(), release, "secret", manifests, example))
}

/// Replaces texts in a file, which must contain each of them.
pub fn edit_file(path: &Path, pairs: &[(&str, &str)]) {
    let text = std::fs::read_to_string(path).expect("the file exists");
    std::fs::write(path, replaced(text, pairs)).expect("the file is writable");
}

/// Replaces texts, each of which must occur.
pub fn replaced(text: String, pairs: &[(&str, &str)]) -> String {
    pairs.iter().fold(text, |text, (old, new)| {
        assert!(text.contains(old), "{old}: {text}");
        text.replace(old, new)
    })
}
