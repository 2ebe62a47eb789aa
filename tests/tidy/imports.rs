//! Checks that there are no import cycles between files, direct or indirect.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::source::{code, sources};

/// A module's path, starting with its crate: `redleader`, `http`, `control`.
type Module = Vec<String>;

fn module_of(file: &Path) -> Module {
    let (name, inside) = match file.strip_prefix("crates/core/src") {
        Ok(inside) => ("redleader_core", inside),
        Err(_) => ("redleader", file.strip_prefix("src").unwrap()),
    };
    let parts = inside.with_extension("");
    let parts = parts.iter().map(|part| part.to_string_lossy().into_owned());
    std::iter::once(name.to_owned()).chain(parts.filter(|part| part != "mod" && part != "lib")).collect()
}

/// Returns the paths that a file names, from expanded `use` trees and from the code.
fn paths_in(file: &Path, module: &Module) -> Vec<Module> {
    let text: String = code(file).into_iter().map(|(_, line)| line + " ").collect();
    let mut found = Vec::new();
    for (at, start) in ["crate::", "super::", "self::", "redleader_core::"]
        .iter()
        .flat_map(|start| text.match_indices(start).collect::<Vec<_>>())
    {
        let before = text[..at].chars().next_back();
        if before.is_some_and(|ch| ch.is_alphanumeric() || matches!(ch, '_' | ':')) {
            continue;
        }
        let root: Module = match start {
            "crate::" => module[..1].to_vec(),
            "super::" => module[..module.len() - 1].to_vec(),
            "self::" => module.clone(),
            _ => vec!["redleader_core".to_owned()],
        };
        expand(&text[at + start.len()..], &root, &mut found);
    }
    // A parent names its child modules without a prefix.
    for (at, _) in text.match_indices("use ") {
        let rest = &text[at + 4..];
        if !["crate::", "super::", "self::"].iter().any(|start| rest.starts_with(start)) {
            expand(rest, module, &mut found);
        }
    }
    found
}

/// Reads one path, and all paths of a group in braces.
fn expand(text: &str, root: &Module, found: &mut Vec<Module>) {
    let (mut path, mut rest) = (root.clone(), text);
    loop {
        if let Some(group) = rest.strip_prefix('{') {
            let mut depth = 0;
            let mut start = 0;
            for (at, ch) in group.char_indices() {
                match ch {
                    '{' => depth += 1,
                    '}' | ',' if depth == 0 => {
                        expand(group[start..at].trim(), &path, found);
                        start = at + 1;
                        if ch == '}' {
                            return;
                        }
                    }
                    '}' => depth -= 1,
                    _ => {}
                }
            }
            return;
        }
        let end = rest.find(|ch: char| !ch.is_alphanumeric() && ch != '_').unwrap_or(rest.len());
        match &rest[..end] {
            "super" => drop(path.pop()),
            "self" | "" => {}
            name => path.push(name.to_owned()),
        }
        match rest[end..].strip_prefix("::") {
            Some(more) => rest = more,
            None => return found.push(path),
        }
    }
}

/// Returns the file of the longest prefix of `path` that is a module.
fn target<'a>(files: &'a BTreeMap<Module, PathBuf>, path: &Module) -> Option<&'a PathBuf> {
    (1..=path.len()).rev().find_map(|length| files.get(&path[..length])).filter(|_| path.len() > 1)
}

#[test]
fn there_are_no_import_cycles() {
    let files: BTreeMap<Module, PathBuf> = sources().into_iter().map(|file| (module_of(&file), file)).collect();
    let mut uses: BTreeMap<&PathBuf, BTreeSet<&PathBuf>> = BTreeMap::new();
    for (module, file) in &files {
        // Skip the crate roots, which only list modules and re-exports.
        if module.len() > 1 {
            let named = paths_in(file, module);
            let others = named.iter().filter_map(|path| target(&files, path));
            uses.insert(file, others.filter(|other| *other != file && !other.ends_with("lib.rs")).collect());
        }
    }
    let count: usize = uses.values().map(BTreeSet::len).sum();
    assert!(count > 300, "only {count} imports found: the parser may be broken");
    keep_cycles(&mut uses);
    let rest: Vec<String> = uses
        .iter()
        .map(|(file, others)| {
            let others: Vec<String> =
                others.iter().filter(|other| uses.contains_key(*other)).map(|o| o.display().to_string()).collect();
            format!("{} uses {}", file.display(), others.join(", "))
        })
        .collect();
    assert!(rest.is_empty(), "import cycle:\n{}", rest.join("\n"));
}

#[test]
fn the_library_does_not_import_from_the_program() {
    // `internals` exports the program's items to `main.rs`, so the library must not import from it either.
    let modules = ["program", "internals"].map(|name| ["redleader", name].map(str::to_owned));
    let is_program = |path: &Module| modules.iter().any(|module| path.starts_with(module));
    let mut importing = sources();
    importing.retain(|file| paths_in(file, &module_of(file)).iter().any(is_program));
    let (program, library): (Vec<_>, Vec<_>) = importing.iter().partition(|file| is_program(&module_of(file)));
    assert!(!program.is_empty(), "no import found in src/program itself: the parser may be broken");
    assert!(library.is_empty(), "these modules of the library import from `program`: {library:#?}");
}

/// Removes all files except those on a cycle or between two cycles.
fn keep_cycles<T: Ord + Copy>(uses: &mut BTreeMap<T, BTreeSet<T>>) {
    // A file that imports no remaining file, or that none imports, is not on a cycle.
    loop {
        let used: BTreeSet<T> = uses.values().flatten().copied().collect();
        let is_free = |(file, others): (&T, &BTreeSet<T>)| {
            !used.contains(file) || others.iter().all(|other| !uses.contains_key(other))
        };
        let Some(free) = uses.iter().find(|row| is_free(*row)).map(|(file, _)| *file) else { break };
        uses.remove(&free);
    }
}

#[test]
fn only_files_on_a_cycle_are_reported() {
    let mut uses: BTreeMap<&str, BTreeSet<&str>> = [("a", "b"), ("b", "c"), ("c", "b"), ("c", "d"), ("d", "e")]
        .into_iter()
        .fold(BTreeMap::new(), |mut all, (from, to)| {
            all.entry(from).or_insert_with(BTreeSet::new).insert(to);
            all
        });
    keep_cycles(&mut uses);
    assert_eq!(uses.into_keys().collect::<Vec<_>>(), ["b", "c"]);
    let root = vec!["redleader".to_owned()];
    let mut found = Vec::new();
    expand("x::{self, y::Z, super::w}, rest", &root, &mut found);
    let found: Vec<String> = found.iter().map(|path| path.join("::")).collect();
    assert_eq!(found, ["redleader::x", "redleader::x::y::Z", "redleader::w"]);
}
