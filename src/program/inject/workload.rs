//! The workload to replace, the objects in its namespace, and the names and labels of the added objects.

use k8s_openapi::Resource;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Container, PodSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::object::{Labels, Object, Typed, annotation, items, text};
use super::original::{LABEL, PASS_ORIGINALS, Spec, find_container, find_workload, is_added, is_workload};
use super::pod::all_containers;
use super::report::Report;
use crate::program::config::{InjectConfig, WorkloadKind};

/// The name of the init container that copies the binary.
pub(super) const INSTALLER: &str = "redleader-install";

/// The label of the pods with `--redis-secret`. A selector is immutable, so with this label in it, the API server
/// rejects a change of the backend, during which each backend would have a leader.
pub(super) const BACKEND_LABEL: &str = "redleader.dev/backend";
/// Argo CD waits for each wave to be healthy, so the pods need the other added objects in theirs.
const SYNC_WAVE: &str = "argocd.argoproj.io/sync-wave";

const SUFFIX: &str = "-ha";
/// The limit of a label's value.
const MAX_LABEL: usize = 63;
/// A StatefulSet labels its pods with its name, a hyphen and a hash of up to ten characters.
const REVISION_SUFFIX: usize = 11;

/// The Deployment or StatefulSet that gets replaced.
pub(super) struct Workload<'a> {
    pub(super) object: &'a Object<'a>,
    pub(super) spec: Spec,
    /// The metadata of its pods.
    pub(super) pod_metadata: ObjectMeta,
    /// The spec of its pods.
    pub(super) pod: PodSpec,
    /// The position of the app's container in the pod.
    pub(super) app_position: usize,
    /// The name of every added object.
    pub(super) new_name: String,
    /// The labels that the selector of the new pods has in addition to the original's.
    pub(super) added_labels: Labels,
    /// All labels of the new pods.
    pub(super) new_labels: Labels,
    /// The objects of all namespaces.
    pub(super) input: &'a [Object<'a>],
}

impl<'a> Workload<'a> {
    /// Finds the workload and its container.
    pub(super) fn choose(input: &'a [Object<'a>], config: &InjectConfig) -> Result<Self, String> {
        let object = find_workload(input, config.workload.as_deref())?;
        let about = |problem| format!("{}: {problem}", object.title());
        let spec = Spec::read(object).map_err(about)?;
        let new_name = new_name(object.name(), config.kind).map_err(about)?;
        let pod_metadata = spec.template().metadata.clone().unwrap_or_default();
        let pod = spec.template().spec.clone().unwrap_or_default();
        let app_position = find_container(&pod, &pod_metadata, config.container.as_deref()).map_err(about)?;

        let mut added_labels = Labels::from([(LABEL.to_owned(), new_name.clone())]);
        if config.redis_secret.is_some() {
            added_labels.insert(BACKEND_LABEL.to_owned(), "redis".to_owned());
        }
        let mut new_labels = pod_metadata.labels.clone().unwrap_or_default();
        new_labels.extend(added_labels.clone());

        let workload =
            Self { object, spec, pod_metadata, pod, app_position, new_name, added_labels, new_labels, input };
        if workload.is_injected() {
            return Err(about(format!("is already injected: {PASS_ORIGINALS}")));
        }
        Ok(workload)
    }

    fn is_injected(&self) -> bool {
        let runs_redleader = |container: &Container| {
            let program = items(&container.command).first().and_then(|path| path.rsplit('/').next());
            program == Some("redleader") || matches!(container.name.as_str(), "redleader" | INSTALLER)
        };
        let is_replacement =
            |other: &Object<'_>| is_workload(other) && is_added(other) && other.name() == self.new_name;
        // The injector would add its sidecar to pods with this label.
        let gets_sidecar = self.new_labels.contains_key("redleader.dev/inject");
        self.in_namespace().any(is_replacement) || gets_sidecar || all_containers(&self.pod).any(runs_redleader)
    }

    /// Returns the container to wrap.
    pub(super) fn app(&self) -> &Container {
        &self.pod.containers[self.app_position]
    }

    /// Returns the pod's containers and init containers, except the app's.
    pub(super) fn other_containers(&self) -> impl Iterator<Item = &Container> {
        let others = all_containers(&self.pod).enumerate().filter(|(at, _)| *at != self.app_position);
        others.map(|(_, container)| container)
    }

    /// Returns the pod spec as it was given, which the new pod is a copy of.
    pub(super) fn raw_pod(&self) -> &'a Value {
        &self.object.raw["spec"]["template"]["spec"]
    }

    /// Returns the name of a StatefulSet's only pod.
    pub(super) fn first_pod(&self) -> Option<String> {
        let ordinal = self.spec.stateful()?.ordinals.as_ref().and_then(|ordinals| ordinals.start).unwrap_or(0);
        Some(format!("{}-{ordinal}", self.object.name()))
    }

    /// Returns the objects that may be in the workload's namespace. An object without a namespace gets the one in which
    /// it is applied, and charts mix both forms.
    pub(super) fn in_namespace(&self) -> impl Iterator<Item = &'a Object<'a>> {
        self.input.iter().filter(|object| self.may_be_in(&object.metadata.namespace))
    }

    /// Returns true unless this namespace is known to differ from the workload's.
    pub(super) fn may_be_in(&self, namespace: &Option<String>) -> bool {
        let own = text(&self.object.metadata.namespace);
        own.is_empty() || text(namespace).is_empty() || own == text(namespace)
    }

    /// Returns the objects of one kind in the namespace that are not Helm hooks.
    pub(super) fn all<K: Resource>(&self) -> impl Iterator<Item = &'a Object<'a>> {
        self.in_namespace().filter(|object| object.is::<K>() && !object.is_hook())
    }

    /// Like [`Self::all`], with each `spec`. Rejects the input if one cannot be read.
    pub(super) fn specs<K: Resource, T: DeserializeOwned>(&self, report: &mut Report) -> Vec<Typed<'a, T>> {
        let typed = |object: &'a Object<'a>| Some(Typed { object, spec: report.check(object, object.spec())? });
        self.all::<K>().filter_map(typed).collect()
    }

    /// Returns an object in the namespace. A Helm hook counts only without another one, because a hook may create a
    /// claim or a Secret that outlives it.
    pub(super) fn find<K: Resource>(&self, name: &str) -> Option<&'a Object<'a>> {
        self.in_namespace().filter(|object| object.is::<K>() && object.name() == name).min_by_key(|it| it.is_hook())
    }

    /// Returns a selector of only the new pods.
    pub(super) fn new_pods(&self) -> Value {
        json!({"matchLabels": {LABEL: self.new_name}})
    }

    /// Returns an object to add, with the workload's namespace, labels and sync wave.
    pub(super) fn new_object<K: Resource>(&self) -> Value {
        let original = &self.object.metadata;
        let mut metadata = json!({"name": self.new_name, "labels": original.labels});
        metadata["labels"][LABEL] = self.new_name.as_str().into();
        if !text(&original.namespace).is_empty() {
            metadata["namespace"] = text(&original.namespace).into();
        }
        if let Some(wave) = annotation(original, SYNC_WAVE) {
            metadata["annotations"][SYNC_WAVE] = wave.into();
        }
        json!({"apiVersion": K::API_VERSION, "kind": K::KIND, "metadata": metadata})
    }
}

fn new_name(name: &str, kind: WorkloadKind) -> Result<String, String> {
    let remedy = "rename the workload, and keep the names of its claims";
    let longest = MAX_LABEL - SUFFIX.len();
    if name.is_empty() || name.len() > longest {
        return Err(format!(
            "metadata.name must have 1 to {longest} characters, so that NAME{SUFFIX} fits a label: {remedy}"
        ));
    }
    let longest = longest - REVISION_SUFFIX;
    if kind == WorkloadKind::StatefulSet && (name.len() > longest || name.contains('.')) {
        return Err(format!(
            "with --kind statefulset, metadata.name must have at most {longest} characters and no dot, so that the {} \
             can create pods: {remedy}",
            StatefulSet::KIND
        ));
    }
    Ok(format!("{name}{SUFFIX}"))
}
