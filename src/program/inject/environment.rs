//! The environment variables of the wrapped container: the app's own, those of `--env`, and the added ones.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::fields::{entries, items, text};
use super::workload::Workload;
use crate::input::VARIABLE_PREFIX;

/// The source of a setting's value.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Setting {
    /// The manifest has the value.
    Literal(String),
    /// Only the pod knows the value.
    AtRunTime,
}

/// The container's `env`, and the wrapper's settings in it or in `envFrom`.
#[derive(Clone)]
pub(super) struct Environment {
    pub(super) entries: Vec<Value>,
    pub(super) settings: BTreeMap<String, Setting>,
}

impl Environment {
    /// Reads the app's environment, and applies `--env`.
    pub(super) fn read(workload: &Workload<'_>, given: &[(String, String)]) -> Self {
        let mut environment = Self { entries: Vec::new(), settings: BTreeMap::new() };
        items(&workload.app["envFrom"]).iter().for_each(|source| environment.read_source(workload, source));
        let is_kept = |entry: &&Value| given.iter().all(|(name, _)| entry["name"] != *name);
        items(&workload.app["env"]).iter().filter(is_kept).for_each(|entry| environment.push(entry.clone()));
        given.iter().for_each(|(name, value)| environment.push(json!({"name": name, "value": value})));
        environment
    }

    /// Reads the settings of an `envFrom` source that is in the input.
    fn read_source(&mut self, workload: &Workload<'_>, source: &Value) {
        for (reference, kind) in [("configMapRef", "ConfigMap"), ("secretRef", "Secret")] {
            let Some(object) = source[reference]["name"].as_str().and_then(|name| workload.find("", kind, name)) else {
                continue;
            };
            for (key, value) in entries(&object["data"]).chain(entries(&object["stringData"])) {
                // A Secret's values are never read, so no message can show them.
                let setting =
                    if kind == "Secret" { Setting::AtRunTime } else { Setting::Literal(text(value).to_owned()) };
                self.record(&format!("{}{key}", text(&source["prefix"])), setting);
            }
        }
    }

    fn push(&mut self, entry: Value) {
        let value = text(&entry["value"]);
        let has_reference = value.replace("$$", "").contains("$(");
        let is_literal = entry["valueFrom"].is_null() && !has_reference;
        let setting = if is_literal { Setting::Literal(value.replace("$$", "$")) } else { Setting::AtRunTime };
        self.record(text(&entry["name"]), setting);
        self.entries.push(entry);
    }

    fn record(&mut self, name: &str, setting: Setting) {
        if name.starts_with(VARIABLE_PREFIX) {
            self.settings.insert(name.to_owned(), setting);
        }
    }

    /// Returns true if the container has this environment variable.
    pub(super) fn has(&self, name: &str) -> bool {
        self.settings.contains_key(name) || self.entries.iter().any(|entry| entry["name"] == name)
    }

    /// Returns the value of a setting, if the manifest has it.
    pub(super) fn literal(&self, name: &str) -> Option<&str> {
        match self.settings.get(name)? {
            Setting::Literal(value) => Some(value),
            Setting::AtRunTime => None,
        }
    }

    /// Adds an environment variable, unless the user has set it.
    pub(super) fn default(&mut self, name: &str, value: &str) {
        if !self.has(name) {
            self.push(json!({"name": name, "value": value}));
        }
    }

    /// Like [`Self::default`], with the value of a field of the pod.
    pub(super) fn default_from_pod(&mut self, name: &str, path: &str) {
        // The API server would add the version, and GitOps tools would report that as drift.
        if !self.has(name) {
            self.push(json!({"name": name, "valueFrom": {"fieldRef": {"apiVersion": "v1", "fieldPath": path}}}));
        }
    }

    /// Tells the validation which value to assume for a setting that has a reference.
    pub(super) fn assume(&mut self, name: &str, value: String) {
        self.record(name, Setting::Literal(value));
    }
}
