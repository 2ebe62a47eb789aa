//! Writes block YAML that has the same meaning in YAML 1.1 and 1.2, because Helm reads it with a parser for each.

use std::fmt::Write as _;

use serde_json::Value;

use super::scalar;

/// The length from which a key needs the explicit form `? KEY`. YAML limits the usual form to 1024 characters.
const LONG_KEY: usize = 1000;

/// Appends a document, without a separator.
pub(crate) fn write(out: &mut String, value: &Value) {
    node(out, value, 0);
}

/// Writes a value whose first line is already indented.
fn node(out: &mut String, value: &Value, indent: usize) {
    let margin = |at: usize| " ".repeat(if at == 0 { 0 } else { indent });
    match value {
        Value::Object(entries) if !entries.is_empty() => {
            for (at, (key, value)) in entries.iter().enumerate() {
                out.push_str(&margin(at));
                entry(out, key, value, indent);
            }
        }
        Value::Array(items) if !items.is_empty() => {
            for (at, item) in items.iter().enumerate() {
                out.push_str(&margin(at));
                out.push_str("- ");
                node(out, item, indent + 2);
            }
        }
        Value::String(text) if fits_block(text) => block(out, text, indent),
        Value::String(text) => *out += &(one_line(text) + "\n"),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => {
            *out += &(value.to_string() + "\n");
        }
    }
}

fn entry(out: &mut String, key: &str, value: &Value, indent: usize) {
    let key = one_line(key);
    *out += &if key.len() < LONG_KEY { format!("{key}:") } else { format!("? {key}\n{:indent$}:", "") };
    let is_list = value.as_array().is_some_and(|items| !items.is_empty());
    let is_map = value.as_object().is_some_and(|entries| !entries.is_empty());
    // Like kubectl, do not indent a list under its key.
    let inner = if is_list { indent } else { indent + 2 };
    *out += &if is_list || is_map { format!("\n{:inner$}", "") } else { " ".to_owned() };
    node(out, value, inner);
}

/// Returns true for text with several lines that a literal block reproduces without further indicators.
fn fits_block(text: &str) -> bool {
    let is_trimmed = !text.starts_with([' ', '\n']) && !text.ends_with("\n\n");
    let is_simple = |line: &str| !line.ends_with(' ') && !line.contains(needs_escape);
    text.contains('\n') && is_trimmed && text.split('\n').all(is_simple)
}

fn block(out: &mut String, text: &str, indent: usize) {
    out.push_str(if text.ends_with('\n') { "|\n" } else { "|-\n" });
    for line in text.lines() {
        let indent = if line.is_empty() { 0 } else { indent };
        *out += &format!("{:indent$}{line}\n", "");
    }
}

fn one_line(text: &str) -> String {
    if is_plain(text) {
        return text.to_owned();
    }
    let mut quoted = String::from('"');
    for ch in text.chars() {
        match ch {
            '"' | '\\' => quoted.extend(['\\', ch]),
            '\n' => quoted.push_str("\\n"),
            _ if needs_escape(ch) => write!(quoted, "\\u{:04x}", u32::from(ch)).expect("a String takes any text"),
            _ => quoted.push(ch),
        }
    }
    quoted + "\""
}

/// Returns true for a word that no parser takes for anything else. Numbers and dates begin with other characters.
fn is_plain(text: &str) -> bool {
    let is_word_start = |ch: char| ch.is_ascii_alphabetic() || ch == '/';
    let is_word_part = |ch: char| ch.is_ascii_alphanumeric() || "-_./=:@".contains(ch);
    let is_word = text.strip_prefix("--").unwrap_or(text).starts_with(is_word_start) && text.chars().all(is_word_part);
    is_word && !text.ends_with(':') && scalar::plain(text).is_some_and(|value| value.is_string())
}

/// Returns true for a character that YAML forbids, or that YAML 1.1 reads as a line break.
fn needs_escape(ch: char) -> bool {
    ch.is_control() || matches!(ch, '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}
