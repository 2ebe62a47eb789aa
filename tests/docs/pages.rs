//! Checks the structure of the manual: its links, its index, and the conditions that the crate quotes.

use std::path::{Path, PathBuf};

/// The pages that releases name in help texts, errors, chart notes, values and alerts. An anchor is either printed too,
/// or is the section with the text that the message promises. Installed releases keep printing these.
const PRINTED_BY_RELEASES: &[&str] = &[
    "charts/redleader/README.md#service-meshes",
    "deploy/README.md",
    "docs/concepts/protocol.md#safety-guarantee",
    "docs/concepts/timing.md#timers-and-defaults",
    "docs/guides/app-failures.md#app-detection",
    "docs/guides/app-failures.md#forms-of-a-check",
    "docs/guides/app-failures.md#limits-of-detection",
    "docs/guides/automatic-handovers.md",
    "docs/guides/existing-workloads.md#helm-4",
    "docs/guides/fencing.md",
    "docs/guides/helm-chart.md#bundled-redis-nodes",
    "docs/guides/high-availability.md#ingress-and-gateway-api",
    "docs/guides/high-availability.md#traefik",
    "docs/guides/lease-backend.md#api-server-outages",
    "docs/guides/lease-backend.md#choosing-a-backend",
    "docs/guides/lease-backend.md#rbac-permissions",
    "docs/guides/modes.md#rollouts",
    "docs/guides/modes.md#serving-on-all-replicas",
    "docs/guides/monitoring.md#installing-the-alert-rules",
    "docs/guides/operations.md#apps-that-stop-slowly",
    "docs/guides/proxy.md#guarantees",
    "docs/guides/redis.md#managed-redis-services",
    "docs/guides/redis.md#repairing-a-locks-state",
    "docs/guides/rust.md",
    "docs/guides/sidecar.md#checking-for-leadership",
    "docs/guides/sidecar.md#open-connections",
    "docs/guides/singleton-work.md#work-inside-a-web-server",
    "docs/guides/unreachable-leader.md",
    "docs/reference/flags.md",
    "docs/reference/input-formats.md",
    "docs/reference/kubernetes-objects.md",
    "docs/reference/log.md",
    "docs/reference/permissions.md#kubernetes-rbac-permissions",
    "docs/reference/permissions.md#redis-acl-permissions",
    "docs/reference/python.md",
];

/// The alerts of all releases, each of which names its runbook.
const RELEASED_ALERTS: &str = "AppFailing ClockRateSuspicious EvictionPolicyBad ExtendMarginLow Flapping \
                               HeldByAnotherElector LeaderNotReady ListMismatch NoLeader NodeDown NodeQuarantined \
                               NodesColocated NoReadyStandby NotScraped ProxyFailing PublishFailing QuorumAtRisk \
                               ReplicasGone ReplicasRestarting TwoLeaders";

#[test]
fn every_page_that_a_release_prints_exists() {
    let runbooks = RELEASED_ALERTS.split(' ').map(|alert| format!("docs/runbooks/Redleader{alert}.md"));
    let printed = PRINTED_BY_RELEASES.iter().map(|link| (*link).to_owned()).chain(runbooks);
    let missing: Vec<String> = printed.filter(|link| !leads_somewhere(Path::new("README.md"), link)).collect();
    assert!(missing.is_empty(), "keep these pages and headings, with their text or a link: {missing:#?}");
}

#[test]
fn every_link_to_a_file_leads_somewhere() {
    let mut broken = Vec::new();
    for document in documents() {
        let text = read(&document);
        let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://") && !leads_somewhere(&document, link)) {
            broken.push(format!("{}: {link}", document.display()));
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

/// A path may start at the root or at the document. The name of a source file may omit its leading directories.
#[test]
fn every_path_in_backticks_exists() {
    const DIRECTORIES: &str = ".ci .github benches charts clients crates deploy docs examples fuzz scripts src tests";
    let files: Vec<PathBuf> = DIRECTORIES.split(' ').flat_map(|directory| files_under(directory.as_ref())).collect();
    let mut checked = 0;
    let mut stale = Vec::new();
    // The changelog names the files of earlier releases.
    for document in documents().into_iter().filter(|document| !document.ends_with("CHANGELOG.md")) {
        let text = read(&document);
        // `deploy/my-app…` is a Deployment in a kubectl command, and gunicorn's configuration is the user's file.
        let is_users = |word: &str| word.starts_with("deploy/my-app") || word == "gunicorn.conf.py";
        let words = words_in_backticks(&text).filter(|word| !word.contains('*') && !is_users(word));
        for word in words {
            let is_path = word.split_once('/').is_some_and(|(first, _)| DIRECTORIES.split(' ').any(|of| of == first));
            let is_source = Path::new(word).extension().is_some_and(|of| of == "rs" || of == "tpl" || of == "py");
            if !is_path && !is_source {
                continue;
            }
            checked += 1;
            let exists = Path::new(word).exists() || document.with_file_name(word).exists();
            if !exists && !files.iter().any(|file| file.ends_with(word)) {
                stale.push(format!("{}: {word}", document.display()));
            }
        }
    }
    assert!(checked > 100, "only {checked} paths found: the parser may be broken");
    assert!(stale.is_empty(), "{stale:#?}");
}

#[test]
fn every_page_is_linked_from_the_index() {
    let index = std::fs::read_to_string("docs/README.md").unwrap();
    for document in documents() {
        let Ok(page) = document.strip_prefix("docs") else { continue };
        let is_linked = index.contains(&format!("]({})", page.display()));
        assert!(is_linked || page.starts_with("runbooks") || page.ends_with("README.md"), "{}", page.display());
    }
}

#[test]
fn install_commands_use_the_lock_file() {
    for document in documents() {
        let text = std::fs::read_to_string(&document).unwrap();
        let is_locked = text.split("cargo install ").skip(1).all(|rest| rest.starts_with("--locked"));
        assert!(is_locked, "{}", document.display());
    }
}

/// `redleader` on PyPI is an unrelated package, and `redleader-client` is not registered.
#[test]
fn no_command_installs_our_name_from_pypi() {
    for document in documents() {
        for line in read(&document).lines() {
            let Some((_, arguments)) = line.split_once("pip install ") else { continue };
            let mut packages = arguments.split([' ', '"', '\'', '`']);
            assert!(!packages.any(|word| word.starts_with("redleader")), "{}: {line}", document.display());
        }
    }
}

/// Readers of the crate's documentation may not have the manual, so it quotes the conditions.
#[test]
fn the_crate_quotes_the_conditions_of_the_guarantee() {
    let letters = |list: &str| -> String {
        let mut parts = list.split("](");
        let first = parts.next();
        let texts = first.into_iter().chain(parts.map(|rest| rest.split_once(')').unwrap().1));
        texts.flat_map(str::chars).filter(|ch| ch.is_alphanumeric()).collect()
    };
    let list = |file, before: &str, after: &str| {
        letters(read(file).split_once(before).unwrap().1.split(after).next().unwrap())
    };
    let stated = list("docs/concepts/protocol.md", "under these assumptions:\n\n", "\n\n");
    assert_eq!(list("src/lib.rs", "has these conditions:\n//!\n", "\n//!\n"), stated);
}

/// Returns true if the file and the heading exist that a link in this document names.
fn leads_somewhere(document: &Path, link: &str) -> bool {
    let (file, heading) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { document.to_owned() } else { document.parent().unwrap().join(file) };
    let has_heading = || read(&target).lines().any(|line| line.starts_with('#') && anchor(line) == heading);
    target.exists() && (heading.is_empty() || has_heading())
}

/// Returns the words of a document's code blocks and inline code.
fn words_in_backticks(text: &str) -> impl Iterator<Item = &str> {
    let blocks = text.split("```").skip(1).step_by(2);
    let prose = text.split("```").step_by(2).flat_map(str::lines);
    let code = blocks.chain(prose.flat_map(|line| line.split('`').skip(1).step_by(2)));
    code.flat_map(|code| code.split(|ch: char| ch.is_whitespace() || "\"'=(),;:#".contains(ch)))
}

/// Returns the files under a directory, without build output.
pub(crate) fn files_under(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let sources = entries.filter(|path| !path.ends_with("target") && !path.ends_with("node_modules"));
    sources.flat_map(|path| if path.is_dir() { files_under(&path) } else { vec![path] }).collect()
}

/// Returns the link anchor of a heading.
fn anchor(heading: &str) -> String {
    let text = heading.trim_start_matches('#').trim().to_lowercase();
    let kept = text.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
    kept.map(|c| if c == ' ' { '-' } else { c }).collect()
}

/// Returns all Markdown documents, without symbolic links.
pub(crate) fn documents() -> Vec<PathBuf> {
    let mut all: Vec<PathBuf> = [
        "README.md",
        "ARCHITECTURE.md",
        "BEHAVIOUR.md",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "RELEASING.md",
        "SECURITY.md",
        "SPECIFICATION.md",
    ]
    .map(PathBuf::from)
    .into();
    let charts =
        ["charts/redleader", "charts/redleader-injector", "charts/redleader-lib", "charts/redleader-monitoring"];
    let manual = ["docs", "docs/getting-started", "docs/guides", "docs/concepts", "docs/reference", "docs/runbooks"];
    let others = ["clients/go", "clients/python", "deploy", "benches", "tests", "examples/apps"];
    for directory in manual.into_iter().chain(charts).chain(others) {
        let pages = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
        all.extend(pages.filter(|path| path.extension().is_some_and(|of| of == "md") && !path.is_symlink()));
    }
    all
}

fn read(file: impl AsRef<Path>) -> String {
    std::fs::read_to_string(file).unwrap()
}
