//! An object of the input, which all checks read as one of the API's types.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::Resource;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use kube::core::{Selector, SelectorExt as _};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::decode::{decode, without_nulls};

/// The labels of an object, or the selector of a Service.
pub(super) type Labels = BTreeMap<String, String>;

/// An object of any kind.
pub(super) struct Object<'a> {
    /// Its position in the input.
    pub(super) position: usize,
    /// The object as it was given, for copies and for searches in kinds that have no type.
    pub(super) raw: &'a Value,
    /// The API group, which is empty for the core group.
    pub(super) group: &'a str,
    pub(super) kind: &'a str,
    pub(super) metadata: ObjectMeta,
    /// The paths of the placeholders for numbers and booleans, in the parts that have been read so far.
    placeholders: RefCell<BTreeSet<String>>,
}

/// An object with its typed `spec`.
pub(super) struct Typed<'a, T> {
    pub(super) object: &'a Object<'a>,
    pub(super) spec: T,
}

impl<'a> Object<'a> {
    /// Reads the type and the metadata.
    pub(super) fn new(position: usize, raw: &'a Value) -> Result<Self, String> {
        let (group, kind) = type_of(raw);
        let mut placeholders = BTreeSet::new();
        let metadata = decode(without_nulls(&raw["metadata"]), "metadata.", &mut placeholders).map_err(|problem| {
            format!("{kind} {}: {problem}", raw["metadata"]["name"].as_str().unwrap_or("without a name"))
        })?;
        Ok(Self { position, raw, group, kind, metadata, placeholders: placeholders.into() })
    }

    /// Reads the `spec`. The error names the field whose type is wrong.
    pub(super) fn spec<T: DeserializeOwned>(&self) -> Result<T, String> {
        decode(without_nulls(&self.raw["spec"]), "spec.", &mut self.placeholders.borrow_mut())
    }

    /// Reads an object that has no `spec`. Its kind is not checked, so a Role's type also reads a ClusterRole.
    pub(super) fn fields<T: DeserializeOwned>(&self) -> Result<T, String> {
        let mut fields = without_nulls(self.raw);
        if let Some(fields) = fields.as_object_mut() {
            fields.retain(|field, _| field != "apiVersion" && field != "kind");
        }
        decode(fields, "", &mut self.placeholders.borrow_mut())
    }

    /// Returns the paths of the fields that were read as not set, because they are placeholders.
    pub(super) fn placeholders(&self) -> BTreeSet<String> {
        self.placeholders.borrow().clone()
    }

    pub(super) fn name(&self) -> &str {
        text(&self.metadata.name)
    }

    /// Returns the kind and the name, for messages.
    pub(super) fn title(&self) -> String {
        format!("{} {}", self.kind, self.name())
    }

    /// Returns true if the object has this kind in its API group. Custom resources reuse kinds such as `Service`.
    pub(super) fn is<K: Resource>(&self) -> bool {
        self.kind == K::KIND && self.group == K::GROUP
    }

    /// Returns true for a Helm hook, which is not part of the running release.
    pub(super) fn is_hook(&self) -> bool {
        annotation(&self.metadata, "helm.sh/hook").is_some()
    }
}

/// Returns the API group and the kind of an object.
pub(super) fn type_of(raw: &Value) -> (&str, &str) {
    let api_version = raw["apiVersion"].as_str().unwrap_or_default();
    let group = api_version.rsplit_once('/').map_or("", |(group, _)| group);
    (group, raw["kind"].as_str().unwrap_or_default())
}

/// Returns true if any key, text or number inside a value is accepted. Numbers are passed as text.
pub(super) fn mentions(value: &Value, is_wanted: &mut dyn FnMut(&str) -> bool) -> bool {
    match value {
        Value::Object(fields) => fields.iter().any(|(key, value)| is_wanted(key) || mentions(value, is_wanted)),
        Value::Array(items) => items.iter().any(|item| mentions(item, is_wanted)),
        Value::String(text) => is_wanted(text),
        Value::Number(number) => is_wanted(&number.to_string()),
        Value::Null | Value::Bool(_) => false,
    }
}

/// Returns an optional text, which the API treats as empty if it is absent.
pub(super) fn text(field: &Option<String>) -> &str {
    field.as_deref().unwrap_or_default()
}

/// Returns an optional list, which the API treats as empty if it is absent.
pub(super) fn items<T>(field: &Option<Vec<T>>) -> &[T] {
    field.as_deref().unwrap_or_default()
}

/// Returns true if an optional list has this text.
pub(super) fn has(field: &Option<Vec<String>>, wanted: &str) -> bool {
    items(field).iter().any(|item| item == wanted)
}

pub(super) fn annotation<'a>(metadata: &'a ObjectMeta, key: &str) -> Option<&'a str> {
    metadata.annotations.as_ref()?.get(key).map(String::as_str)
}

pub(super) fn annotations(metadata: &ObjectMeta) -> impl Iterator<Item = (&String, &String)> {
    metadata.annotations.iter().flatten()
}

/// Returns true if a selector matches these labels. An empty selector matches all, and an absent one none.
pub(super) fn selects(selector: Option<&LabelSelector>, labels: &Labels) -> bool {
    // The API server rejects an object whose selector is invalid, and names the reason. Until then it selects nothing.
    selector.is_some_and(|selector| Selector::try_from(selector.clone()).is_ok_and(|it| it.matches(labels)))
}

/// Like [`selects`], for the selector of a Service, which matches nothing if it is empty.
pub(super) fn service_selects(selector: Option<&Labels>, labels: &Labels) -> bool {
    selector.is_some_and(|wanted| !wanted.is_empty() && Selector::from_iter(wanted.clone()).matches(labels))
}
