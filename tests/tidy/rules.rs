//! Rules for the source text.

use std::path::Path;

use crate::source::{code, files_under, has_word, lines_without_comments, sources};

/// The maximum number of code lines in one file, so that it can be read as a whole.
const LINES: usize = 450;

#[test]
fn files_are_short_enough_to_be_read() {
    for file in sources() {
        let count = code(&file).len();
        assert!(count <= LINES, "{}: {count} lines of code, more than {LINES}", file.display());
    }
}

#[test]
fn modules_are_named_for_what_they_hold() {
    let vague_names = ["utils", "util", "helpers", "helper", "common", "types", "misc"];
    for file in sources().into_iter().chain(files_under("tests", "rs")) {
        let mut names = file.components().map(|part| part.as_os_str().to_string_lossy().into_owned());
        let vague = names.find(|name| vague_names.contains(&name.trim_end_matches(".rs")));
        assert!(vague.is_none(), "{}: vague module name; name it after its content", file.display());
    }
}

#[test]
fn only_the_command_line_reads_the_environment() {
    // This file reads an environment variable only in builds with mutants.
    let with_mutants = "src/clock.rs";
    for file in sources().into_iter().filter(|file| {
        !file.starts_with("src/program/cli")
            && file != Path::new("src/program/cli.rs")
            && file != Path::new(with_mutants)
            && file != Path::new("src/api_server/cluster.rs")
    }) {
        for (number, line) in code(&file) {
            let read = ["env::var", "env::vars", "env::args"].iter().any(|path| line.contains(path));
            assert!(!read, "{}:{number}: only src/program/cli reads environment and arguments", file.display());
        }
    }
}

#[test]
fn tests_sleep_in_one_place() {
    // The witness and the sample app are not tests, and sleep as part of their work.
    let programs = ["tests/programs/witness/witness.rs", "tests/e2e/web/web.rs"].map(Path::new);
    let allowed = [&programs[..], &["crates/test-support/src/wait.rs", "tests/tidy/rules.rs"].map(Path::new)].concat();
    let files = ["tests", "crates/test-support"].into_iter().flat_map(|directory| files_under(directory, "rs"));
    for file in files.filter(|file| !allowed.contains(&file.as_path())) {
        for (number, line) in lines_without_comments(&file) {
            assert!(!line.contains("sleep("), "{}:{number}: use `eventually` instead of sleeping", file.display());
        }
    }
}

/// Returns the source files of the public library API.
fn library() -> Vec<std::path::PathBuf> {
    let directories = ["src/redsync", "src/election", "src/backend/redis/list.rs"];
    files_under("src", "rs")
        .into_iter()
        .filter(|file| directories.iter().any(|directory| file.starts_with(directory)))
        .collect()
}

#[test]
fn public_enums_are_non_exhaustive() {
    let mut count = 0;
    for file in library() {
        let lines = code(&file);
        for (at, (number, line)) in lines.iter().enumerate() {
            if line.starts_with("pub enum ") {
                let attribute = at.checked_sub(1).map(|before| lines[before].1.as_str());
                assert_eq!(attribute, Some("#[non_exhaustive]"), "{}:{number}: {line}", file.display());
                count += 1;
            }
        }
    }
    assert!(count >= 3, "found only {count} public enums, expected at least 3");
}

#[test]
fn the_library_exposes_no_redis_or_tokio_types() {
    let foreign = ["oneshot", "mpsc", "JoinHandle", "Handle", "Notify", "Cmd", "RedisError", "Pipeline"];
    for file in library() {
        for (number, line) in code(&file).into_iter().filter(|(_, line)| line.starts_with("pub ")) {
            let named = foreign.iter().find(|name| has_word(&line, name));
            let shown =
                line.contains("tokio::") || line.contains("watch::") || line.contains("redis::") || named.is_some();
            assert!(!shown, "{}:{number}: {line}", file.display());
        }
    }
}
