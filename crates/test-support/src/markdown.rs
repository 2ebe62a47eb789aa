//! A parser for the tables in the manual.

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
    let row = row.strip_prefix('|').and_then(|row| row.strip_suffix('|')).unwrap();
    row.split('|').map(|cell| cell.trim().trim_matches('`').to_owned()).collect()
}
