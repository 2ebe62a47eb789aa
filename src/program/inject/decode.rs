//! Converts an untyped value to one of the API's types.

use std::collections::BTreeSet;

use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_path_to_error::{Error, Path, Segment};

use crate::input::user_text::is_placeholder;

/// The limit of one object's placeholders, each of which costs another pass over the object.
const MAX_PLACEHOLDERS: usize = 100;

/// Converts a value whose fields have this prefix in messages.
///
/// A pipeline may replace `${NAME}` only after `inject`. A number or a boolean that is still such a text counts as not
/// set, and its path is added to `placeholders`.
pub(super) fn decode<T: DeserializeOwned>(
    value: Value,
    prefix: &str,
    placeholders: &mut BTreeSet<String>,
) -> Result<T, String> {
    let mut value = if value.is_null() { Value::Object(serde_json::Map::new()) } else { value };
    for _ in 0..=MAX_PLACEHOLDERS {
        let err = match serde_path_to_error::deserialize(&value) {
            Ok(typed) => return Ok(typed),
            Err(err) => err,
        };
        let path = format!("{prefix}{}", err.path());
        let expected = Expected::of(&err);
        let is_number_or_boolean = matches!(expected, Expected::Number | Expected::Boolean);
        if !is_number_or_boolean || unset_placeholder(&mut value, err.path()).is_none() {
            return Err(format!("{} {}", path.trim_end_matches('.'), expected.remedy()));
        }
        placeholders.insert(path);
    }
    Err(format!("has more than {MAX_PLACEHOLDERS} placeholders for numbers and booleans: replace them before inject"))
}

/// The type that a rejected field needs.
#[derive(Clone, Copy)]
enum Expected {
    List,
    Text,
    Boolean,
    Number,
    NumberOrText,
    Map,
    Other,
}

impl Expected {
    fn of(err: &Error<serde_json::Error>) -> Self {
        match err.inner().to_string().rsplit_once(", expected ").map(|(_, expected)| expected) {
            Some("a sequence") => Self::List,
            Some("a string") => Self::Text,
            Some("a boolean") => Self::Boolean,
            Some("i32" | "i64" | "a 32-bit integer") => Self::Number,
            Some("IntOrString" | "Quantity") => Self::NumberOrText,
            Some("Time") | None => Self::Other,
            Some(_) => Self::Map,
        }
    }

    /// Replaces the parser's own text, which would quote the value, and that may be a secret.
    fn remedy(self) -> &'static str {
        match self {
            Self::List => "must be a list, with items that begin with `- `",
            Self::Text => "must be text: put it in quotes",
            Self::Boolean => "must be true or false, without quotes",
            Self::Number => "must be a whole number in the API's range, without quotes",
            Self::NumberOrText => "must be a whole number or text",
            Self::Map => "must be a map, with lines of the form KEY: VALUE",
            Self::Other => "has a value that the API server rejects: correct it",
        }
    }
}

/// Unsets the field at this path, or returns `None` if it is no placeholder.
fn unset_placeholder(value: &mut Value, path: &Path) -> Option<()> {
    let mut segments = path.iter();
    let last = segments.next_back()?;
    let parent = segments.try_fold(value, child)?;
    let field = child(parent, last).filter(|field| field.as_str().is_some_and(is_placeholder))?;
    // An item keeps its position, so that the paths of the next ones stay right. The API has no list of booleans.
    *field = 0.into();
    if let Segment::Map { key } = last {
        parent.as_object_mut()?.remove(key);
    }
    Some(())
}

fn child<'a>(value: &'a mut Value, segment: &Segment) -> Option<&'a mut Value> {
    match segment {
        Segment::Seq { index } => value.get_mut(index),
        Segment::Map { key } => value.get_mut(key),
        Segment::Enum { .. } | Segment::Unknown => None,
    }
}

/// Copies a value as the API server reads it. Charts leave out a field by setting it to null, and an item that is
/// null is an empty one.
pub(super) fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let set = fields.iter().filter(|(_, value)| !value.is_null());
            set.map(|(key, value)| (key.clone(), without_nulls(value))).collect()
        }
        Value::Array(items) => {
            let has_texts = items.iter().any(Value::is_string);
            let empty = if has_texts { Value::from("") } else { Value::Object(serde_json::Map::new()) };
            items.iter().map(|item| if item.is_null() { empty.clone() } else { without_nulls(item) }).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}
