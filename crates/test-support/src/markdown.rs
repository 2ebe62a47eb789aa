//! A parser for the tables and code blocks in the manual.

use std::path::Path;

/// Returns the first code block in this language after a heading. A relative path starts at the repository's root.
#[track_caller]
pub fn code_block(page: impl AsRef<Path>, heading: &str, language: &str) -> String {
    let text = std::fs::read_to_string(crate::repository().join(page)).unwrap();
    let (_, section) = text.split_once(&format!("# {heading}\n")).expect("the page has the heading");

    let opening = format!("{language}\n");
    let block = section.split("```").find_map(|block| block.strip_prefix(&opening));
    block.unwrap_or_else(|| panic!("{heading} has no block of {language}")).to_owned()
}

/// Returns the rows of all tables with this header on a page, without the backticks around each cell.
#[track_caller]
pub fn table(page: &str, header: &str) -> Vec<Vec<String>> {
    let text = std::fs::read_to_string(page).unwrap();
    let mut lines = text.lines();
    let mut rows = Vec::new();
    while lines.any(|line| line == header) {
        rows.extend(lines.by_ref().skip(1).take_while(|line| line.starts_with('|')).map(cells));
    }
    assert!(!rows.is_empty(), "{page}: no table {header}");
    rows
}

fn cells(row: &str) -> Vec<String> {
    let row = row.strip_circumfix('|', '|').unwrap();
    row.split('|').map(|cell| cell.trim().trim_matches('`').to_owned()).collect()
}
