//! Checks the structure of the manual: its links, its index, and the conditions that the crate quotes.

use std::path::{Path, PathBuf};

/// The alerts of all releases, each of which names its runbook.
const RELEASED_ALERTS: &str = "AppFailing ClockRateSuspicious EvictionPolicyBad ExtendMarginLow Flapping \
                               HeldByAnotherElector LeaderNotReady ListMismatch NoLeader NodeDown NodeQuarantined \
                               NodesColocated NoReadyStandby NotScraped ProxyFailing PublishFailing QuorumAtRisk \
                               ReplicasGone ReplicasRestarting TwoLeaders WorkStalled";

#[test]
fn the_runbooks_keep_their_paths() {
    for alert in RELEASED_ALERTS.split(' ') {
        assert!(Path::new(&format!("docs/runbooks/Redleader{alert}.md")).exists(), "{alert}");
    }
}

/// Help texts, errors, chart notes, values and alerts name pages by their path from the root.
#[test]
fn every_page_that_the_product_names_exists() {
    const DIRECTORIES: [&str; 6] = ["charts", "clients", "crates/core/src", "deploy", "examples", "src"];
    let files = DIRECTORIES.into_iter().flat_map(|directory| files_under(directory.as_ref()));

    let mut checked = 0;
    let mut missing = Vec::new();
    for file in files {
        // The packed library chart is not text.
        let text = String::from_utf8_lossy_owned(std::fs::read(&file).unwrap());
        for link in paths_of_pages(&text) {
            checked += 1;
            if !leads_somewhere(Path::new("README.md"), link) {
                missing.push(format!("{}: {link}", file.display()));
            }
        }
    }

    assert!(checked > 100, "only {checked} paths found: the parser may be broken");
    assert!(missing.is_empty(), "{missing:#?}");
}

/// Earlier releases belong in the changelog and the upgrade guide, because the other pages describe this one.
#[test]
fn no_other_page_names_an_earlier_release() {
    let changelog = read("CHANGELOG.md");
    let versions = changelog.lines().filter_map(|line| line.strip_prefix("## ")?.split(' ').next());
    let earlier: Vec<&str> = versions.filter(|version| *version != env!("CARGO_PKG_VERSION")).collect();
    assert!(!earlier.is_empty(), "the changelog has earlier releases");

    let is_about_upgrades = |page: &PathBuf| page.ends_with("CHANGELOG.md") || page.ends_with("guides/upgrading.md");
    for document in documents().into_iter().filter(|page| !is_about_upgrades(page)) {
        let text = read(&document);
        let mut numbers = text.split(|ch: char| !ch.is_ascii_digit() && ch != '.');
        let named = numbers.find(|number| earlier.contains(&number.trim_end_matches('.')));
        assert_eq!(named, None, "{}", document.display());
    }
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

/// `redleader` on PyPI is an unrelated package, and `redleader-client` is registered neither there nor on npm.
#[test]
fn no_command_installs_our_name_from_a_registry() {
    for document in documents() {
        for line in read(&document).lines() {
            let Some((_, arguments)) = line.split_once("pip install ").or(line.split_once("npm install ")) else {
                continue;
            };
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

/// Returns the paths of Markdown files in a text that start at the root, each with its heading if it has one.
fn paths_of_pages(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|ch: char| !ch.is_ascii_alphanumeric() && !"/.#_-".contains(ch));
    let starts_at_root = |word: &&str| ["charts/", "deploy/", "docs/"].iter().any(|first| word.starts_with(first));
    words.filter(starts_at_root).filter(|word| word.contains(".md")).map(|word| word.trim_end_matches('.'))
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
    let others = ["deploy", "benches", "tests", "examples/apps", "examples/schedules", "examples/singleton"];
    let clients = ["clients/go", "clients/java", "clients/node", "clients/python"];
    for directory in manual.into_iter().chain(charts).chain(clients).chain(others) {
        let pages = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
        all.extend(pages.filter(|path| path.extension().is_some_and(|of| of == "md") && !path.is_symlink()));
    }
    all
}

fn read(file: impl AsRef<Path>) -> String {
    std::fs::read_to_string(file).unwrap()
}
