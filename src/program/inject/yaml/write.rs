//! Writes a document. The crate quotes all text that YAML 1.1 or 1.2 would read as another value, but cannot know that
//! a pipeline may still replace a placeholder, whose quotes then decide its type.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Serialize, Serializer};
use serde_json::Value;
use serde_saphyr::granit_parser::ScalarStyle;
use serde_saphyr::{DoubleQuoted, SerializerOptions, SingleQuoted};

/// The quotes around a text.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Quotes {
    /// Only those that the text itself needs.
    IfNeeded,
    Single,
    Double,
}

/// The quotes that the placeholders of one document had, by their text and then by their key. One placeholder is often
/// a number under one key, and text under another.
#[derive(Default)]
pub(crate) struct PlaceholderQuotes(BTreeMap<String, BTreeMap<String, Quotes>>);

impl PlaceholderQuotes {
    /// Records a scalar of the input. `key` is that of the closest map.
    pub(super) fn note(&mut self, key: &str, text: &str, style: ScalarStyle) {
        // A key is copied for each item of its list, so its length needs a limit.
        if !may_have_placeholder(text) || key.len() > MAX_KEY_BYTES {
            return;
        }
        // The crate rejects single quotes around a text that needs an escape.
        let needs_escape = |ch: char| !matches!(ch, ' '..='~') || matches!(ch, '\'' | '\\');
        let quotes = if matches!(style, ScalarStyle::Plain { .. }) {
            Quotes::IfNeeded
        } else if matches!(style, ScalarStyle::SingleQuoted { .. }) && !text.contains(needs_escape) {
            Quotes::Single
        } else {
            Quotes::Double
        };
        let known = self.0.entry(text.to_owned()).or_default().entry(key.to_owned()).or_insert(quotes);
        *known = quotes.max(*known);
    }
}

/// The length of the longest key of an annotation.
const MAX_KEY_BYTES: usize = 317;

/// The fields in which a placeholder stands for a number or a boolean, as paths of keys. JSON and YAML's flow style
/// need quotes around it there too.
pub(crate) struct NonTextFields(BTreeSet<Vec<String>>);

impl NonTextFields {
    /// Reads paths such as `spec.ports[0].port`. The positions are left out, because `inject` adds items to lists.
    pub(crate) fn new(paths: impl Iterator<Item = String>) -> Self {
        let key = |part: &str| part.split_once('[').map_or(part, |(key, _)| key).to_owned();
        Self(paths.map(|path| path.split('.').map(key).collect()).collect())
    }
}

fn may_have_placeholder(text: &str) -> bool {
    text.contains(['$', '<']) || text.contains("{{")
}

/// Returns a document without a separator.
pub(crate) fn write(value: &Value, quotes: &PlaceholderQuotes, non_text: &NonTextFields) -> String {
    let mut options = SerializerOptions::default();
    // A folded line would be harder to search for and to compare.
    options.folded_wrap_chars = usize::MAX;
    let root = Field { value, path: Vec::new(), quotes, non_text };
    serde_saphyr::to_string_with_options(&root, options).expect("YAML can express every JSON value")
}

/// A value, and the keys that lead to it.
struct Field<'a> {
    value: &'a Value,
    path: Vec<&'a str>,
    quotes: &'a PlaceholderQuotes,
    non_text: &'a NonTextFields,
}

impl<'a> Field<'a> {
    fn child(&self, key: Option<&'a str>, value: &'a Value) -> Self {
        Self { value, path: self.path.iter().copied().chain(key).collect(), ..*self }
    }

    fn quotes_for(&self, text: &str) -> Quotes {
        if text.contains('\n') {
            // go-yaml takes a tab at the start of a block for its indentation, and rejects it.
            let begins_with_tab = text.trim_start_matches(['\n', ' ']).starts_with('\t');
            return if begins_with_tab { Quotes::Double } else { Quotes::IfNeeded };
        }
        if !may_have_placeholder(text) || self.non_text.0.iter().any(|path| *path == self.path) {
            return Quotes::IfNeeded;
        }
        // What comes from JSON or a flag, or has moved as from `command` to `args`, is text.
        let in_input = self.quotes.0.get(text).and_then(|by_key| by_key.get(*self.path.last()?));
        in_input.copied().unwrap_or(Quotes::Double)
    }
}

impl Serialize for Field<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.value {
            Value::Object(fields) => {
                serializer.collect_map(fields.iter().map(|(key, value)| (key, self.child(Some(key), value))))
            }
            Value::Array(items) => serializer.collect_seq(items.iter().map(|item| self.child(None, item))),
            Value::String(text) => match self.quotes_for(text) {
                Quotes::IfNeeded => text.serialize(serializer),
                Quotes::Single => SingleQuoted(text).serialize(serializer),
                Quotes::Double => DoubleQuoted(text).serialize(serializer),
            },
            Value::Null | Value::Bool(_) | Value::Number(_) => self.value.serialize(serializer),
        }
    }
}
