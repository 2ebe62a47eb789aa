//! The environment variables of the wrapped container: the app's own, those of `--env`, and the added ones.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{ConfigMap, EnvFromSource, Secret};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use super::object::{items, text};
use super::report::Report;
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
#[derive(Default)]
pub(super) struct Environment {
    pub(super) entries: Vec<Value>,
    /// The names of those entries.
    names: BTreeSet<String>,
    pub(super) settings: BTreeMap<String, Setting>,
}

/// The keys of a Secret. Its values are never read, so no message can show them.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct SecretKeys {
    data: BTreeMap<String, IgnoredAny>,
    string_data: BTreeMap<String, IgnoredAny>,
}

/// Returns the keys of a Secret, if the input has it.
pub(super) fn secret_keys(workload: &Workload<'_>, name: &str, report: &mut Report) -> Option<Vec<String>> {
    let object = workload.find::<Secret>(name)?;
    let SecretKeys { data, string_data } = report.check(object, object.fields())?;
    Some(data.into_keys().chain(string_data.into_keys()).collect())
}

impl Environment {
    /// Reads the app's environment, and applies `--env`.
    pub(super) fn read(workload: &Workload<'_>, given: &[(String, String)], report: &mut Report) -> Self {
        let mut environment = Self::default();
        for source in items(&workload.app().env_from) {
            environment.read_source(workload, source, report);
        }
        let raw_entries = &workload.raw_pod()["containers"][workload.app_position]["env"];
        for (at, variable) in items(&workload.app().env).iter().enumerate() {
            if given.iter().all(|(name, _)| *name != variable.name) {
                let setting =
                    if variable.value_from.is_some() { Setting::AtRunTime } else { setting_of(text(&variable.value)) };
                environment.push(&variable.name, setting, raw_entries[at].clone());
            }
        }
        for (name, value) in given {
            environment.push_value(name, value);
        }
        environment
    }

    /// Reads the settings of an `envFrom` source that is in the input.
    fn read_source(&mut self, workload: &Workload<'_>, source: &EnvFromSource, report: &mut Report) {
        let prefix = text(&source.prefix);
        let object = source.config_map_ref.as_ref().and_then(|reference| workload.find::<ConfigMap>(&reference.name));
        let config_map = object.and_then(|object| report.check(object, object.fields::<ConfigMap>()));
        for (key, value) in config_map.and_then(|config_map| config_map.data).unwrap_or_default() {
            self.record(&format!("{prefix}{key}"), Setting::Literal(value));
        }
        let keys = source.secret_ref.as_ref().and_then(|reference| secret_keys(workload, &reference.name, report));
        for key in keys.unwrap_or_default() {
            self.record(&format!("{prefix}{key}"), Setting::AtRunTime);
        }
    }

    fn push(&mut self, name: &str, setting: Setting, entry: Value) {
        self.record(name, setting);
        self.names.insert(name.to_owned());
        self.entries.push(entry);
    }

    fn push_value(&mut self, name: &str, value: &str) {
        self.push(name, setting_of(value), json!({"name": name, "value": value}));
    }

    fn record(&mut self, name: &str, setting: Setting) {
        if name.starts_with(VARIABLE_PREFIX) {
            self.settings.insert(name.to_owned(), setting);
        }
    }

    /// Returns true if the container has this environment variable.
    pub(super) fn has(&self, name: &str) -> bool {
        self.settings.contains_key(name) || self.names.contains(name)
    }

    /// Returns the value of a setting, if the manifest has it.
    pub(super) fn literal(&self, name: &str) -> Option<&str> {
        match self.settings.get(name)? {
            Setting::Literal(value) => Some(value),
            Setting::AtRunTime => None,
        }
    }

    /// Like [`Self::literal`], but also returns a value that has references.
    pub(super) fn as_written(&self, name: &str) -> Option<&str> {
        let entry = self.entries.iter().rfind(|entry| entry["name"] == name);
        self.literal(name).or_else(|| entry?["value"].as_str())
    }

    /// Adds an environment variable, unless the user has set it.
    pub(super) fn set_default(&mut self, name: &str, value: &str) {
        if !self.has(name) {
            self.push_value(name, value);
        }
    }

    /// Like [`Self::set_default`], with the value of a field of the pod.
    pub(super) fn set_default_from_pod(&mut self, name: &str, path: &str) {
        // The API server would add the version, and GitOps tools would report that as drift.
        if !self.has(name) {
            let entry = json!({"name": name, "valueFrom": {"fieldRef": {"apiVersion": "v1", "fieldPath": path}}});
            self.push(name, Setting::AtRunTime, entry);
        }
    }

    /// Tells the validation which value to assume for a setting that has a reference.
    pub(super) fn assume(&mut self, name: &str, value: String) {
        self.record(name, Setting::Literal(value));
    }
}

/// Returns the setting that a `value` in `env` stands for.
fn setting_of(value: &str) -> Setting {
    let has_reference = value.replace("$$", "").contains("$(");
    if has_reference { Setting::AtRunTime } else { Setting::Literal(value.replace("$$", "$")) }
}
