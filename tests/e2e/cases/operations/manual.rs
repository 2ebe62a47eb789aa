//! Runs the manual's commands on a release.

use crate::cases::tutorial::paste;
use crate::cluster::package;
use crate::release::Release;
use test_support::markdown::code_block;
use test_support::tutorial::Step;

/// Returns the first block of commands under a heading of a page in `docs`.
pub fn commands(page: &str, heading: &str) -> String {
    Step::all(&text_after(page, heading)).remove(0).commands
}

/// Returns the first block of YAML under a heading of a page in `docs`.
pub fn yaml(page: &str, heading: &str) -> String {
    code_block(package().join("docs").join(page), heading, "yaml")
}

fn text_after(page: &str, heading: &str) -> String {
    let text = std::fs::read_to_string(package().join("docs").join(page)).expect("the page exists");
    let (_, section) = text.split_once(&format!("# {heading}\n")).expect("the page has the heading");
    section.to_owned()
}

/// Runs commands for the release `my-app` on this release, and returns their output.
#[track_caller]
pub fn run(release: &Release<'_>, commands: &str) -> String {
    let name = &release.name;
    let commands = commands.replace("my-app-redleader", name).replace("my-app", name);
    let script = format!("export HELM_NAMESPACE={name}\nkubectl() {{ command kubectl -n {name} \"$@\"; }}\n{commands}");
    let (is_success, output) = paste(release.cluster, package(), &script);
    assert!(is_success, "{commands}\n{output}");
    output
}
