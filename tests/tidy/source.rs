//! Reads source files without their comments, blank lines and tests.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The directories of the production code.
pub const SOURCES: [&str; 2] = ["src", "crates/core/src"];

/// Returns all production source files, without test files.
pub fn sources() -> Vec<PathBuf> {
    SOURCES.iter().flat_map(|directory| files_under(directory, "rs")).collect()
}

pub fn read(path: &str) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Returns the sorted files with this extension under a directory. Test files under [`SOURCES`] are excluded.
pub fn files_under(directory: &str, ending: &str) -> Vec<PathBuf> {
    let mut open = vec![PathBuf::from(directory)];
    let mut files = BTreeSet::new();
    while let Some(directory) = open.pop() {
        for entry in std::fs::read_dir(&directory).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                open.push(path);
            } else if path.extension().is_some_and(|extension| extension == ending) {
                files.insert(path);
            }
        }
    }
    let is_test = |path: &PathBuf| {
        SOURCES.contains(&directory)
            && path.components().any(|part| part.as_os_str() == "tests" || part.as_os_str() == "tests.rs")
    };
    files.into_iter().filter(|path| !is_test(path)).collect()
}

/// Returns the numbered lines of a file, without comments, blank lines and test modules.
pub fn code(file: &Path) -> Vec<(usize, String)> {
    without_tests(lines_without_comments(file))
}

pub fn lines_without_comments(file: &Path) -> Vec<(usize, String)> {
    strip_comments(&read(&file.to_string_lossy()))
}

pub fn strip_comments(text: &str) -> Vec<(usize, String)> {
    let mut lines = Vec::new();
    let mut in_block = false;
    for (index, line) in text.lines().enumerate() {
        let (mut kept, mut in_string, mut rest) = (String::new(), false, line);
        while let Some(ch) = rest.chars().next() {
            let consumed = match (in_block, in_string) {
                (true, _) if rest.starts_with("*/") => {
                    in_block = false;
                    2
                }
                (true, _) => ch.len_utf8(),
                (false, false) if rest.starts_with("//") => break,
                (false, false) if rest.starts_with("/*") => {
                    in_block = true;
                    2
                }
                (false, true) if rest.starts_with("\\\"") => {
                    kept.push_str("\\\"");
                    2
                }
                (false, _) => {
                    in_string ^= ch == '"' && !kept.ends_with('\'');
                    kept.push(ch);
                    ch.len_utf8()
                }
            };
            rest = &rest[consumed..];
        }
        if !kept.trim().is_empty() {
            lines.push((index + 1, kept.trim().to_owned()));
        }
    }
    lines
}

/// Drops each `#[cfg(test)]` line and the line after it. An inline test module drops the rest of the file.
pub fn without_tests(lines: Vec<(usize, String)>) -> Vec<(usize, String)> {
    let mut kept = Vec::new();
    let mut lines = lines.into_iter();
    while let Some((number, line)) = lines.next() {
        if line != "#[cfg(test)]" {
            kept.push((number, line));
            continue;
        }
        match lines.next() {
            Some((_, module)) if module.ends_with(';') => {}
            Some((_, module)) if module.starts_with("mod ") => break,
            Some(_) | None => {}
        }
    }
    kept
}

#[test]
fn comments_and_tests_are_not_counted_as_code() {
    let text = "//! doc\nuse a; // tokio\n/* tokio\ntokio */ fn f() {\n\"// tokio\"\n}\n\n#[cfg(test)]\nmod far;\n\
                mod near;\n#[cfg(test)]\nmod tests {\n    use tokio;\n}\n";
    let kept: Vec<String> = without_tests(strip_comments(text)).into_iter().map(|(_, line)| line).collect();
    assert_eq!(kept, ["use a;", "fn f() {", "\"// tokio\"", "}", "mod near;"]);
}
