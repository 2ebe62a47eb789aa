//! Parses lists of node URLs from a flag, an environment variable, a file or the library API
//! (docs/reference/input-formats.md).

use super::url::{NodeUrl, NodeUrlError, begins_with_scheme};
use crate::input::user_text;

/// The result of parsing one list entry.
pub(crate) type Entry = Result<NodeUrl, NodeUrlError>;

/// Parses a flag or variable value, in which every comma is a separator.
#[must_use]
pub fn of_value(text: &str) -> Vec<Entry> {
    let parse = |url: &str| if url.is_empty() { Err(NodeUrlError::Empty) } else { NodeUrl::parse(url) };
    let mut entries = Vec::new();
    let lines = lines(user_text::trim(text));
    for (line, _) in &lines {
        match without_comment(line) {
            Ok(None) => {}
            // In a multi-line list, trailing commas are ignored.
            Ok(Some(line)) if lines.len() > 1 => {
                let urls = line.trim_end_matches(',').split_terminator(',').map(user_text::trim);
                entries.extend(urls.flat_map(split_at_schemes).map(parse));
            }
            Ok(Some(line)) => entries.extend(user_text::items(line).flat_map(split_at_schemes).map(parse)),
            Err(error) => entries.push(Err(error)),
        }
    }
    entries
}

/// Parses a file, and returns each entry with its line number. In a file, a password may contain a comma.
#[must_use]
pub fn of_file(text: &str) -> Vec<(Entry, usize)> {
    let mut entries = Vec::new();
    for (line, number) in lines(text) {
        match without_comment(&line) {
            Ok(None) => {}
            Ok(Some(line)) => {
                let urls = split_at_schemes(line).into_iter().map(|url| url.trim_end_matches(is_separator));
                entries.extend(urls.filter(|url| !url.is_empty()).map(|url| (NodeUrl::parse(url), number)));
            }
            Err(error) => entries.push((Err(error), number)),
        }
    }
    entries
}

/// Splits `text` into numbered lines at LF, CRLF or CR. A newline inside a URL does not end the line: it came from a
/// substituted variable, and [`NodeUrl::parse`] removes it.
fn lines(text: &str) -> Vec<(String, usize)> {
    let mut lines: Vec<(String, usize)> = Vec::new();
    for (line, number) in text.replace("\r\n", "\n").split(['\n', '\r']).zip(1..) {
        match lines.last_mut() {
            Some((url, _)) if continues(url, line) => *url += &format!("\n{line}"),
            Some(_) if user_text::trim(line).is_empty() => {}
            Some(_) | None => lines.push((line.to_owned(), number)),
        }
    }
    lines
}

/// Returns true if `line` continues `url` with `@HOST`, `:PORT` or `/DATABASE`.
fn continues(url: &str, line: &str) -> bool {
    let database = line.strip_prefix('/').map(|rest| rest.split([',', ' ']).next().unwrap_or_default());
    let is_port_or_db =
        line.starts_with(':') || database.is_some_and(|number| number.bytes().all(|b| b.is_ascii_digit()));
    // A comment does not continue on the next line. Before an `@`, however, a `#` may be part of a password.
    let is_comment = user_text::has_comment(url) || user_text::trim(url).starts_with('#');
    url.contains("://") && (line.starts_with('@') || is_port_or_db && !is_comment)
}

/// Strips a trailing ` #` comment. Returns `None` if the whole line is a comment.
fn without_comment(line: &str) -> Result<Option<&str>, NodeUrlError> {
    let line = user_text::trim(line);
    if line.starts_with('#') {
        return Ok(None);
    }
    let (kept, comment) = line.split_at(user_text::comment_start(line).unwrap_or(line.len()));
    if split_at_schemes(comment).len() > 1 || comment.contains('@') && !kept.contains('@') {
        return Err(NodeUrlError::InComment);
    }
    Ok(Some(user_text::trim(kept)))
}

fn is_separator(ch: char) -> bool {
    ch == ',' || user_text::is_space_or_invisible(ch)
}

/// Splits `text` wherever a scheme follows a separator. A password may contain either of the two alone.
fn split_at_schemes(text: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut start = 0;
    for (at, _) in text.char_indices() {
        if text[..at].ends_with(is_separator) && begins_with_scheme(&text[at..]) {
            parts.push(&text[start..at]);
            start = at;
        }
    }
    parts.push(&text[start..]);
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_end_within_a_url_does_not_end_the_line() {
        for (text, expected) in [
            ("redis://a\nredis://b", &["redis://a", "redis://b"][..]),
            ("redis://:pw\n\n@a,redis://:pw\n\n@b", &["redis://:pw\n@a,redis://:pw\n@b"]),
            ("redis://u\r:pw\r@a\r:1\r/0\rredis://b", &["redis://u\n:pw\n@a\n:1\n/0", "redis://b"]),
            ("#redis://:pw\n@a\nredis://b", &["#redis://:pw\n@a", "redis://b"]),
            ("# as in redis://a\n:1", &["# as in redis://a", ":1"]),
            ("redis://a # first\n:1", &["redis://a # first", ":1"]),
            ("redis://a\n/run/b", &["redis://a", "/run/b"]),
            ("@a", &["@a"]),
        ] {
            let found: Vec<String> = lines(text).into_iter().map(|(line, _)| line).collect();
            assert_eq!(found, expected, "{text:?}");
        }
        assert_eq!(lines("redis://:pw\n@a\n\nredis://b").last().unwrap().1, 4);
    }
}
