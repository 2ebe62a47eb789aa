//! Escapes and truncates all text for logs, terminals and Kubernetes.
//!
//! Any text may contain untrusted input from a server or another user. Escaping prevents that input from starting a new
//! line, sending terminal control sequences, or hiding or reversing other text.

use std::borrow::Cow;
use std::fmt::{self, Display};
use std::ops::Deref;

use serde::Serialize;
use serde_json::Value;

use crate::input::user_text::is_invisible;

/// The maximum length of a text line or JSON string. Writes of up to 4096 bytes to a pipe are atomic.
pub const MAX_BYTES: usize = 3000;

/// Output that is safe to write. Every line ends with a newline.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lines(String);

impl Lines {
    /// Adds exactly one line, whatever the text contains.
    pub fn push(&mut self, text: impl Display) {
        self.0 += &line(&text.to_string(), MAX_BYTES);
        self.0.push('\n');
    }

    /// Serializes `value` as one line of JSON.
    #[must_use]
    pub fn json(value: &impl Serialize) -> Self {
        Self::from_json(&serde_json::to_string(value).expect("a value with string keys serializes to JSON"))
    }

    /// Escapes compact JSON without changing its values, except that long strings are truncated.
    pub(super) fn from_json(json: &str) -> Self {
        let shorter = with_short_strings(json);
        let units = |ch: char| ch.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")).collect();
        Self(escape(shorter.as_deref().unwrap_or(json), units) + "\n")
    }

    pub(crate) fn into_string(self) -> String {
        self.0
    }

    /// Wraps trusted text that is built into the binary, such as its help, without escaping it.
    #[must_use]
    pub fn built_in(text: &str) -> Self {
        Self(format!("{}\n", text.trim_end()))
    }
}

/// Converts the text to one line.
impl From<&str> for Lines {
    fn from(text: &str) -> Self {
        Self::from_iter([text])
    }
}

/// Converts the text to one line.
impl From<String> for Lines {
    fn from(text: String) -> Self {
        Self::from_iter([text])
    }
}

/// Converts each item to one line.
impl<T: Display> FromIterator<T> for Lines {
    fn from_iter<I: IntoIterator<Item = T>>(texts: I) -> Self {
        let mut lines = Self::default();
        texts.into_iter().for_each(|text| lines.push(text));
        lines
    }
}

impl Deref for Lines {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl Display for Lines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self)
    }
}

/// Returns `text` as one line without a newline, using escapes such as `\n` and `\u{1b}`. This is idempotent.
#[must_use]
pub fn line(text: &str, max_bytes: usize) -> String {
    cut(&escape(text, |ch| ch.escape_default().collect()), max_bytes).into_owned()
}

fn escape(text: &str, notation: impl Fn(char) -> String) -> String {
    // Reserve space for a newline.
    let mut escaped = String::with_capacity(text.len() + 1);
    for ch in text.chars() {
        if ch.is_control() || matches!(ch, '\u{2028}' | '\u{2029}') || is_invisible(ch) {
            escaped += &notation(ch);
        } else {
            escaped.push(ch);
        }
    }
    escaped
}

/// Shortens `text` by removing the middle, because a message starts with its subject and ends with the remedy.
fn cut(text: &str, max_bytes: usize) -> Cow<'_, str> {
    if text.len() <= max_bytes {
        return text.into();
    }
    let mark = format!(" [cut: {} bytes in all] ", text.len());
    let half = max_bytes.saturating_sub(mark.len()) / 2;
    [&text[..text.floor_char_boundary(half)], &mark, &text[text.ceil_char_boundary(text.len() - half)..]]
        .concat()
        .into()
}

/// Returns the JSON with long strings truncated, or `None` if no string is too long.
fn with_short_strings(json: &str) -> Option<String> {
    if json.len() <= MAX_BYTES {
        return None;
    }
    let whole: Value = serde_json::from_str(json).ok()?;
    let short = cut_strings(&whole);
    (short != whole).then(|| short.to_string())
}

fn cut_strings(value: &Value) -> Value {
    match value {
        Value::String(text) => cut(text, MAX_BYTES).into(),
        Value::Array(items) => items.iter().map(cut_strings).collect(),
        Value::Object(members) => {
            members.iter().map(|(key, value)| (cut(key, MAX_BYTES), cut_strings(value))).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => value.clone(),
    }
}
