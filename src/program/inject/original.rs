//! Finds the workload and the container to wrap, and reads the workload's spec.

use k8s_openapi::api::apps::v1::{Deployment, DeploymentSpec, StatefulSet, StatefulSetSpec};
use k8s_openapi::api::core::v1::{PodSpec, PodTemplateSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};

use super::object::{Object, annotation};
use super::report::list;

/// The label of the added objects and their pods. Its value is their name.
pub(super) const LABEL: &str = "redleader.dev/workload";
/// The remedy for input that is the output of `inject`.
pub(super) const PASS_ORIGINALS: &str =
    "pass the original manifests, without redleader; to preview a Helm release, use `helm template` with its values";

const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";

/// The spec of the original workload.
pub(super) enum Spec {
    Deployment(DeploymentSpec),
    StatefulSet(StatefulSetSpec),
}

impl Spec {
    pub(super) fn read(object: &Object<'_>) -> Result<Self, String> {
        if object.is::<StatefulSet>() {
            object.spec().map(Self::StatefulSet)
        } else {
            object.spec().map(Self::Deployment)
        }
    }

    pub(super) fn replicas(&self) -> i32 {
        let replicas = match self {
            Self::Deployment(spec) => spec.replicas,
            Self::StatefulSet(spec) => spec.replicas,
        };
        replicas.unwrap_or(1)
    }

    pub(super) fn selector(&self) -> &LabelSelector {
        match self {
            Self::Deployment(spec) => &spec.selector,
            Self::StatefulSet(spec) => &spec.selector,
        }
    }

    pub(super) fn template(&self) -> &PodTemplateSpec {
        match self {
            Self::Deployment(spec) => &spec.template,
            Self::StatefulSet(spec) => &spec.template,
        }
    }

    pub(super) fn stateful(&self) -> Option<&StatefulSetSpec> {
        match self {
            Self::Deployment(_) => None,
            Self::StatefulSet(spec) => Some(spec),
        }
    }
}

/// Returns true for an object of a kind that can be wrapped, and that `inject` can add.
pub(super) fn is_workload(object: &Object<'_>) -> bool {
    object.is::<Deployment>() || object.is::<StatefulSet>()
}

/// Returns true for an object that `inject` has added.
pub(super) fn is_added(object: &Object<'_>) -> bool {
    object.metadata.labels.as_ref().is_some_and(|labels| labels.contains_key(LABEL))
}

/// Returns the only workload, or the one that `--workload` names.
pub(super) fn find_workload<'a>(input: &'a [Object<'a>], wanted: Option<&str>) -> Result<&'a Object<'a>, String> {
    let candidates: Vec<_> = input.iter().filter(|it| is_workload(it) && !it.is_hook() && !is_added(it)).collect();
    let full_name = |object: &Object<'_>| format!("{}/{}", object.kind.to_lowercase(), object.name());
    let is_wanted = |object: &Object<'_>| {
        wanted.is_none_or(|wanted| wanted == object.name() || wanted.eq_ignore_ascii_case(&full_name(object)))
    };
    let chosen: Vec<_> = candidates.iter().copied().filter(|object| is_wanted(object)).collect();

    let names = list(candidates.iter().map(|object| full_name(object)));
    Err(match chosen[..] {
        [only] => return Ok(only),
        [] if input.is_empty() => {
            "the input is empty: pass the app's manifests on stdin, and check the command that writes them".to_owned()
        }
        [] if input.iter().any(is_added) && candidates.is_empty() => {
            format!("the input is already injected: {PASS_ORIGINALS}")
        }
        [] if candidates.is_empty() => {
            "the input has no Deployment or StatefulSet of apps/v1: pass the app's manifests on stdin".to_owned()
        }
        [] => format!("--workload: the input has no such workload: choose one of {names}"),
        [first, ..] if chosen.iter().all(|other| full_name(other) == full_name(first)) => {
            format!("the input has {} more than once: pass one copy, from one namespace", first.title())
        }
        _ => format!("the input has several workloads: set --workload to one of {names}"),
    })
}

/// Returns the position of the only container, of the one that `--container` names, or of kubectl's default.
pub(super) fn find_container(pod: &PodSpec, metadata: &ObjectMeta, wanted: Option<&str>) -> Result<usize, String> {
    let names = list(pod.containers.iter().map(|container| &container.name));
    let position = |name: &str| pod.containers.iter().position(|container| container.name == name);
    match (wanted, pod.containers.len()) {
        (_, 0) => Err("spec.template.spec.containers is empty: pass the whole manifest, and not a patch".to_owned()),
        (None, 1) => Ok(0),
        (None, _) => annotation(metadata, DEFAULT_CONTAINER)
            .and_then(position)
            .ok_or_else(|| format!("the pod has several containers: set --container to one of {names}")),
        (Some(wanted), _) => {
            position(wanted).ok_or_else(|| format!("--container: the pod has no such container: choose one of {names}"))
        }
    }
}
