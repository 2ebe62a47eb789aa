//! Formats text for a terminal of 80 columns.

use crate::program::output::lines::{self, Lines, MAX_BYTES};

/// The line width.
pub(super) const WIDTH: usize = 80;

/// Adds a value with its name in the first column.
pub(super) fn label(out: &mut Lines, name: &str, value: &str) {
    wrap(out, &format!("{name:<8}"), "        ", value);
}

/// Adds `value`, wrapped at word boundaries. The first line starts with `first`, and the others with `indent`.
pub(super) fn wrap(out: &mut Lines, first: &str, indent: &str, value: &str) {
    let mut line = first.to_owned();
    let mut is_empty = true;
    for word in lines::line(value, MAX_BYTES).split(' ') {
        if !is_empty && line.chars().count() + 1 + word.chars().count() > WIDTH {
            out.push(&line);
            indent.clone_into(&mut line);
            is_empty = true;
        }
        if !is_empty {
            line.push(' ');
        }
        line.push_str(word);
        is_empty = false;
    }
    out.push(&line);
}

/// Adds a table row. A name that is too long for its column gets its own line.
pub(super) fn row(out: &mut Lines, mut name: &str, width: usize, rest: &str) {
    if name.chars().count() > width {
        out.push(std::mem::take(&mut name));
    }
    out.push(format_args!("{name:width$} {rest}"));
}

/// Adds a table whose columns are as wide as their longest cell, so that each row stays on one line for `grep`.
pub(super) fn table<const N: usize>(out: &mut Lines, header: [&str; N], rows: impl Iterator<Item = [String; N]>) {
    let rows: Vec<[String; N]> = std::iter::once(header.map(str::to_owned)).chain(rows).collect();
    let widths: [usize; N] =
        std::array::from_fn(|column| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0));
    for row in &rows {
        let cells: String = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}   ")).collect();
        out.push(cells.trim_end());
    }
}

/// Formats a count with its noun: `1 node`, `2 nodes`.
pub(super) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}
