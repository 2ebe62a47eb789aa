//! The sample app, changes to its manifests, and the result of running the binary on them.

use std::io::{ErrorKind, Write as _};
use std::process::{Command, Output, Stdio};

use serde_json::{Value, json};

pub const MANIFESTS: &str = include_str!("app.yaml");
pub const IMAGE: &str = "registry.example/redleader:1";

/// Runs a command with this input.
pub fn feed(command: &mut Command, input: &[u8]) -> Output {
    let piped = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = piped.spawn().unwrap_or_else(|err| panic!("{command:?}: {err}"));
    let mut stdin = child.stdin.take().unwrap();
    std::thread::scope(|scope| {
        // A command that rejects its flags or the input's size exits before it has read everything.
        scope.spawn(move || stdin.write_all(input).map_err(|err| assert_eq!(err.kind(), ErrorKind::BrokenPipe)));
        child.wait_with_output().unwrap()
    })
}

pub fn command(flags: &[&str]) -> Command {
    let mut command = Command::new(test_support::binary());
    let image = if flags.contains(&"--image") { &[][..] } else { &["--image", IMAGE] };
    command.env_clear().arg("inject").args(image).args(flags);
    command
}

/// Returns the error for this input, after checking that nothing else happened.
#[track_caller]
pub fn rejection(input: &[u8], flags: &[&str]) -> String {
    let output = feed(&mut command(flags), input);
    let error = String::from_utf8(output.stderr).unwrap();
    assert_eq!((output.status.code(), output.stdout.len()), (Some(64), 0), "{error}");
    error
}

/// A list of objects, with the summary if they are the command's output.
#[derive(Clone)]
pub struct App {
    pub objects: Vec<Value>,
    /// The summary, with each wrapped entry on one line.
    pub summary: String,
}

impl App {
    pub fn new() -> Self {
        Self::parse(MANIFESTS)
    }

    pub fn parse(manifests: &str) -> Self {
        Self { objects: redleader::internals::inject::objects(manifests).unwrap(), summary: String::new() }
    }

    /// Merges a patch into the first object of a kind. Null removes a field, and `{"0": …}` patches a list's item.
    pub fn patch(mut self, kind: &str, patch: Value) -> Self {
        merge(self.objects.iter_mut().find(|object| object["kind"] == kind).unwrap(), patch);
        self
    }

    pub fn with_pod(self, patch: Value) -> Self {
        self.patch("Deployment", json!({"spec": {"template": {"spec": patch}}}))
    }

    pub fn with_pod_annotations(self, annotations: Value) -> Self {
        self.patch("Deployment", json!({"spec": {"template": {"metadata": {"annotations": annotations}}}}))
    }

    pub fn with_container(self, patch: Value) -> Self {
        self.with_pod(json!({"containers": {"0": patch}}))
    }

    pub fn with_service_ports(self, ports: Value) -> Self {
        self.patch("Service", json!({"spec": {"ports": ports}}))
    }

    pub fn with_access_mode(self, mode: &str) -> Self {
        self.patch("PersistentVolumeClaim", json!({"spec": {"accessModes": [mode]}}))
    }

    /// Adds an object, which is named `other` unless `fields` has a name.
    pub fn add(mut self, api_version: &str, kind: &str, fields: Value) -> Self {
        let mut object = json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": "other"}});
        merge(&mut object, fields);
        self.objects.push(object);
        self
    }

    pub fn without(mut self, kind: &str) -> Self {
        self.objects.retain(|object| object["kind"] != kind);
        self
    }

    /// Turns the Deployment into a StatefulSet with a claim template.
    pub fn stateful(self, spec: Value) -> Self {
        let templates = json!([{"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"]}}]);
        let own = json!({"strategy": null, "serviceName": "wiki", "volumeClaimTemplates": templates});
        let app = self.with_pod(json!({"volumes": null})).without("PersistentVolumeClaim");
        app.patch("Deployment", json!({"spec": spec})).patch("Deployment", json!({"kind": "StatefulSet", "spec": own}))
    }

    pub fn json(&self) -> String {
        json!({"apiVersion": "v1", "kind": "List", "items": self.objects}).to_string()
    }

    #[track_caller]
    pub fn inject(&self, flags: &[&str]) -> Self {
        let output = feed(&mut command(flags), self.json().as_bytes());
        let summary = String::from_utf8(output.stderr).unwrap().replace("\n  ", " ");
        assert!(output.status.success(), "{summary}");
        Self { summary, ..Self::parse(&String::from_utf8(output.stdout).unwrap()) }
    }

    #[track_caller]
    pub fn is_rejected(&self, flags: &[&str], words: &[&str]) {
        let error = rejection(self.json().as_bytes(), flags);
        assert!(error.lines().any(|line| words.iter().all(|word| line.contains(word))), "{words:?} in {error}");
    }

    #[track_caller]
    pub fn says(&self, text: &str) {
        assert!(self.summary.contains(text), "{text:?} in {}", self.summary);
    }

    #[track_caller]
    pub fn does_not_say(&self, text: &str) {
        assert!(!self.summary.contains(text), "{text:?} in {}", self.summary);
    }

    /// Asserts that one warning has all of these words.
    #[track_caller]
    pub fn warns(&self, words: &[&str]) {
        let is_wanted = |line: &str| line.starts_with("warning: ") && words.iter().all(|word| line.contains(word));
        assert!(self.summary.lines().any(is_wanted), "{words:?} in {}", self.summary);
    }

    /// Returns an object, or null.
    pub fn get(&self, kind: &str, name: &str) -> &Value {
        let found = self.objects.iter().find(|object| object["kind"] == kind && object["metadata"]["name"] == name);
        found.unwrap_or(&Value::Null)
    }

    pub fn added(&self, kind: &str) -> &Value {
        self.get(kind, "wiki-ha")
    }

    pub fn pod(&self) -> &Value {
        &self.added("Deployment")["spec"]["template"]["spec"]
    }

    pub fn container(&self) -> &Value {
        &self.pod()["containers"][0]
    }

    /// Returns the literal value of `REDLEADER_NAME`, or null.
    pub fn setting(&self, name: &str) -> &Value {
        &named(&self.container()["env"], &format!("REDLEADER_{name}"))["value"]
    }

    pub fn check(&self, name: &str) -> Value {
        self.setting(name).as_str().map_or(Value::Null, |json| serde_json::from_str(json).unwrap())
    }
}

/// Returns the only item of a list with this name, or null.
pub fn named<'a>(list: &'a Value, name: &str) -> &'a Value {
    let mut found = list.as_array().into_iter().flatten().filter(|item| item["name"] == name);
    let first = found.next();
    assert_eq!(found.next(), None, "{name} appears twice");
    first.unwrap_or(&Value::Null)
}

fn merge(target: &mut Value, patch: Value) {
    let Value::Object(fields) = patch else {
        *target = patch;
        return;
    };
    for (key, value) in fields {
        match (target.as_array_mut(), key.parse::<usize>()) {
            (Some(items), Ok(at)) if at == items.len() => items.push(value),
            (Some(items), Ok(at)) => merge(&mut items[at], value),
            (Some(_), Err(_)) => *target = json!({key: value}),
            (None, _) if value.is_null() => drop(target.as_object_mut().unwrap().remove(&key)),
            (None, _) => merge(&mut target[&key], value),
        }
    }
}
