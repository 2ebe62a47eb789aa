//! The workload and the container to wrap, and the objects in its namespace.

use serde_json::{Value, json};

use super::fields::{all_containers, entries, is_hook, is_kind, items, name, text, title};
use super::report::list;
use super::shape;
use crate::program::config::InjectConfig;

/// The label of the added objects and their pods. Its value is their name.
pub(super) const LABEL: &str = "redleader.dev/workload";
/// The name of the init container that copies the binary.
pub(super) const INSTALLER: &str = "redleader-install";

const SUFFIX: &str = "-ha";
/// The limit of a label's value.
const MAX_NAME: usize = 63;

/// The Deployment or StatefulSet that gets replaced.
pub(super) struct Workload<'a> {
    /// Its position in the input.
    pub(super) position: usize,
    pub(super) object: &'a Value,
    /// The spec of its pods.
    pub(super) pod: &'a Value,
    /// The container to wrap.
    pub(super) app: &'a Value,
    /// The position of that container in the pod.
    pub(super) app_position: usize,
    /// The name of every added object.
    pub(super) new_name: String,
    /// The labels of the new pods.
    pub(super) new_labels: Value,
    input: &'a [Value],
}

impl<'a> Workload<'a> {
    /// Finds the workload and its container.
    pub(super) fn choose(input: &'a [Value], config: &InjectConfig) -> Result<Self, String> {
        let (position, object) = find_workload(input, config.workload.as_deref())?;
        let about = |problem| format!("{}: {problem}", title(object));
        shape::check(object).map_err(about)?;
        let new_name = new_name(object).map_err(about)?;
        let template = &object["spec"]["template"];
        let pod = &template["spec"];
        let (app_position, app) = find_container(pod, config.container.as_deref()).map_err(about)?;
        let mut new_labels = template["metadata"]["labels"].clone();
        new_labels[LABEL] = new_name.as_str().into();
        let workload = Self { position, object, pod, app, app_position, new_name, new_labels, input };
        if workload.is_injected() {
            return Err(about("is already injected: pass the original manifests, without redleader".to_owned()));
        }
        Ok(workload)
    }

    fn is_injected(&self) -> bool {
        let runs_redleader = |container: &Value| {
            let program = text(&container["command"][0]).rsplit('/').next();
            program == Some("redleader") || matches!(text(&container["name"]), "redleader" | INSTALLER)
        };
        let has_added_deployment = self.find("apps", "Deployment", &self.new_name).is_some_and(is_added);
        // The injector would add its sidecar to pods with this label.
        let gets_sidecar = !self.new_labels["redleader.dev/inject"].is_null();
        has_added_deployment || gets_sidecar || all_containers(self.pod).any(runs_redleader)
    }

    pub(super) fn is_stateful(&self) -> bool {
        self.object["kind"] == "StatefulSet"
    }

    /// Returns the objects that may be in the workload's namespace, with their positions. An object without a namespace
    /// gets the one in which it is applied, and charts mix both forms.
    pub(super) fn in_namespace(&self) -> impl Iterator<Item = (usize, &'a Value)> {
        self.input.iter().enumerate().filter(|(_, object)| self.may_be_in(&object["metadata"]["namespace"]))
    }

    /// Returns true unless this namespace is known to differ from the workload's.
    pub(super) fn may_be_in(&self, namespace: &Value) -> bool {
        let own = text(&self.object["metadata"]["namespace"]);
        own.is_empty() || text(namespace).is_empty() || own == text(namespace)
    }

    /// Returns the objects of one kind in the namespace that are not Helm hooks.
    pub(super) fn all(&self, group: &str, kind: &str) -> impl Iterator<Item = (usize, &'a Value)> {
        self.in_namespace().filter(move |(_, object)| is_kind(object, group, kind) && !is_hook(object))
    }

    /// Returns an object in the namespace, which may be a Helm hook.
    pub(super) fn find(&self, group: &str, kind: &str, wanted: &str) -> Option<&'a Value> {
        self.in_namespace()
            .map(|(_, object)| object)
            .find(|object| name(object) == wanted && is_kind(object, group, kind))
    }

    /// Returns the pod's containers and init containers, except the app's.
    pub(super) fn other_containers(&self) -> impl Iterator<Item = &'a Value> {
        all_containers(self.pod).enumerate().filter(|(at, _)| *at != self.app_position).map(|(_, container)| container)
    }

    /// Returns a selector of only the new pods.
    pub(super) fn new_pods(&self) -> Value {
        json!({"matchLabels": {LABEL: self.new_name}})
    }

    /// Returns an object to add, with the workload's namespace and labels.
    pub(super) fn new_object(&self, api_version: &str, kind: &str) -> Value {
        let original = &self.object["metadata"];
        let mut metadata = json!({"name": self.new_name, "labels": original["labels"]});
        metadata["labels"][LABEL] = self.new_name.as_str().into();
        if !text(&original["namespace"]).is_empty() {
            metadata["namespace"] = original["namespace"].clone();
        }
        json!({"apiVersion": api_version, "kind": kind, "metadata": metadata})
    }
}

fn is_added(object: &Value) -> bool {
    entries(&object["metadata"]["labels"]).any(|(key, _)| key == LABEL)
}

fn find_workload<'a>(input: &'a [Value], wanted: Option<&str>) -> Result<(usize, &'a Value), String> {
    let is_workload = |object: &Value| is_kind(object, "apps", "Deployment") || is_kind(object, "apps", "StatefulSet");
    let is_candidate = |object: &Value| is_workload(object) && !is_hook(object) && !is_added(object);
    let candidates: Vec<_> = input.iter().enumerate().filter(|(_, object)| is_candidate(object)).collect();
    let full_name = |object: &Value| format!("{}/{}", text(&object["kind"]).to_lowercase(), name(object));
    let is_wanted = |object| wanted.is_none_or(|it| it == name(object) || it.eq_ignore_ascii_case(&full_name(object)));
    let chosen: Vec<_> = candidates.iter().copied().filter(|(_, object)| is_wanted(object)).collect();
    let names = list(candidates.iter().map(|(_, object)| full_name(object)));
    Err(match chosen[..] {
        [only] => return Ok(only),
        [] if input.iter().any(is_added) && candidates.is_empty() => {
            "the input is already injected: pass the original manifests, without redleader".to_owned()
        }
        [] if candidates.is_empty() => {
            "the input has no Deployment or StatefulSet of apps/v1: pass the app's manifests on stdin".to_owned()
        }
        [] => format!("--workload: the input has no such workload: choose one of {names}"),
        [(_, first), ..] if chosen.iter().all(|(_, other)| full_name(other) == full_name(first)) => {
            format!("the input has {} more than once: pass one copy, from one namespace", title(first))
        }
        _ => format!("the input has several workloads: set --workload to one of {names}"),
    })
}

fn find_container<'a>(pod: &'a Value, wanted: Option<&str>) -> Result<(usize, &'a Value), String> {
    let containers = items(&pod["containers"]);
    let names = list(containers.iter().map(|container| text(&container["name"])));
    match (wanted, containers) {
        (_, []) => Err("spec.template.spec.containers is empty: pass the whole manifest, and not a patch".to_owned()),
        (None, [only]) => Ok((0, only)),
        (None, _) => Err(format!("the pod has several containers: set --container to one of {names}")),
        (Some(wanted), _) => {
            let found = containers.iter().enumerate().find(|(_, container)| container["name"] == wanted);
            found.ok_or_else(|| format!("--container: the pod has no such container: choose one of {names}"))
        }
    }
}

fn new_name(object: &Value) -> Result<String, String> {
    let longest = MAX_NAME - SUFFIX.len();
    if name(object).is_empty() || name(object).len() > longest {
        let remedy = "rename the workload, and keep the names of its claims";
        return Err(format!(
            "metadata.name must have 1 to {longest} characters, so that NAME{SUFFIX} fits a label: {remedy}"
        ));
    }
    Ok(format!("{}{SUFFIX}", name(object)))
}
