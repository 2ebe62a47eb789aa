//! Changes to untyped objects. Only writing uses them, so that the fields that this version does not know survive.

use std::collections::BTreeMap;

use serde_json::Value;

use super::object::Object;

/// The objects that replace the object at each position.
pub(super) type Changes = BTreeMap<usize, Vec<Value>>;

/// Returns the copy of an object that replaces it in the output.
pub(super) fn changed<'a>(changes: &'a mut Changes, object: &Object<'_>) -> &'a mut Value {
    &mut changes.entry(object.position).or_insert_with(|| vec![object.raw.clone()])[0]
}

/// Appends to a list, which may still be null.
pub(super) fn push(list: &mut Value, item: Value) {
    match list.as_array_mut() {
        Some(items) => items.push(item),
        None => *list = vec![item].into(),
    }
}

/// Removes a field from a map.
pub(super) fn remove(value: &mut Value, field: &str) {
    if let Some(fields) = value.as_object_mut() {
        fields.remove(field);
    }
}
