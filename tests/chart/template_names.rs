//! Checks that each named template is either documented in the library's README or marked as private.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::{LIBRARY, REDLEADER};

const PRIVATE_PREFIX: &str = "redleader.internal.";
/// Helm prints a template's name if its `lookup` is forbidden, so these private names are the remedy for that error.
const REMEDY_PREFIX: &str = "redleader: ";

/// Returns the names of the templates that the files in a directory and its subdirectories define.
fn defined_in(directory: &Path) -> Vec<String> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            names.extend(defined_in(&path));
            continue;
        }

        let text = fs::read_to_string(&path).unwrap();
        for definition in text.split("define \"").skip(1) {
            let (name, _) = definition.split_once('"').unwrap();
            names.push(name.to_owned());
        }
    }
    names
}

/// Returns the names in the first column of the README's table of templates.
fn documented() -> BTreeSet<String> {
    let readme = LIBRARY.read("README.md");
    let rows = readme.lines().skip_while(|line| !line.starts_with("| Template |")).skip(2);
    let cells = rows.map_while(|row| row.split('|').nth(1));
    cells.flat_map(|cell| cell.split(',')).map(|name| name.trim().trim_matches('`').to_owned()).collect()
}

fn is_private(name: &str) -> bool {
    name.starts_with(PRIVATE_PREFIX) || name.starts_with(REMEDY_PREFIX)
}

#[test]
fn the_public_templates_of_the_library_are_exactly_the_documented_ones() {
    let defined = defined_in(&Path::new(LIBRARY.directory).join("templates"));
    let public: BTreeSet<String> = defined.into_iter().filter(|name| !is_private(name)).collect();
    let documented = documented();

    let undocumented = Vec::from_iter(public.difference(&documented));
    assert!(undocumented.is_empty(), "document these, or begin them with {PRIVATE_PREFIX}: {undocumented:?}");

    let missing = Vec::from_iter(documented.difference(&public));
    assert!(missing.is_empty(), "the README lists templates that are missing or private: {missing:?}");
}

/// Helm's template names are global, and it silently uses only one of two definitions.
#[test]
fn the_main_chart_adds_only_private_templates_and_no_name_is_defined_twice() {
    let in_library = defined_in(&Path::new(LIBRARY.directory).join("templates"));
    let in_chart = defined_in(&Path::new(REDLEADER.directory).join("templates"));
    for name in &in_chart {
        assert!(is_private(name), "begin {name} with {PRIVATE_PREFIX}");
    }

    let mut seen = BTreeSet::new();
    for name in in_library.iter().chain(&in_chart) {
        assert!(seen.insert(name), "{name} is defined twice");
    }
}
