//! Compares JSON documents by the paths and types of their fields.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value as Json;

/// The types that were seen at each path.
pub type Types = BTreeMap<String, BTreeSet<&'static str>>;

/// Records the type of every field by its path.
pub fn types(json: &Json, path: &str, types: &mut Types) {
    let name = match json {
        Json::Null => "null",
        Json::Bool(_) => "boolean",
        Json::Number(_) => "number",
        Json::String(_) => "text",
        Json::Array(_) => "list",
        Json::Object(_) => "object",
    };
    types.entry(path.to_owned()).or_default().insert(name);
    for (field, value) in json.as_object().into_iter().flatten() {
        self::types(value, &format!("{path}.{field}"), types);
    }
    for value in json.as_array().into_iter().flatten() {
        self::types(value, &format!("{path}[]"), types);
    }
}

/// Returns the types of the fields of one document.
pub fn types_of(json: &Json) -> Types {
    let mut fields = Types::new();
    types(json, "", &mut fields);
    fields
}

/// Lists the fields that were removed or have a new type.
pub fn changed(last: &Types, this: &Types) -> Vec<String> {
    let is_kept = |(field, types): &(&String, &BTreeSet<_>)| this.get(*field).is_some_and(|now| now.is_subset(types));
    last.iter().filter(|field| !is_kept(field)).map(|(field, types)| format!("{field}: {types:?}")).collect()
}
