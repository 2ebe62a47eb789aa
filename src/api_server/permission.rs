//! RBAC permissions, and their check with SelfSubjectAccessReviews.

use k8s_openapi::api::authorization::v1::{ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec};

use super::client::Api;
use super::failure::Failure;

/// One RBAC permission.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permission {
    verb: &'static str,
    group: &'static str,
    resource: &'static str,
    subresource: &'static str,
    /// The resource name that the permission is limited to. Empty for all objects.
    name: String,
}

impl Permission {
    /// The permission to get pods.
    pub const GET_PODS: Self = Self::of("get", "", "pods");
    /// The permission to get ReplicaSets.
    pub const GET_REPLICASETS: Self = Self::of("get", "apps", "replicasets");

    /// The permission to list pods.
    pub const LIST_PODS: Self = Self::of("list", "", "pods");
    /// The permission to patch pods.
    pub const PATCH_PODS: Self = Self::of("patch", "", "pods");

    /// Returns the permission to get the named workload.
    pub fn get_workload(resource: &'static str, name: &str) -> Self {
        Self { name: name.to_owned(), ..Self::of("get", "apps", resource) }
    }

    /// Returns the permission for `verb` on the named Lease. RBAC cannot restrict `create` to a resource name.
    pub fn on_lease(verb: &'static str, name: &str) -> Self {
        let name = if verb == "create" { String::new() } else { name.to_owned() };
        Self { name, ..Self::of(verb, "coordination.k8s.io", "leases") }
    }

    /// Returns the same permission on a subresource.
    #[must_use]
    pub fn on(self, subresource: &'static str) -> Self {
        Self { subresource, ..self }
    }

    /// Returns the permission for `verb` on all objects of a resource.
    pub const fn of(verb: &'static str, group: &'static str, resource: &'static str) -> Self {
        Self { verb, group, resource, subresource: "", name: String::new() }
    }

    /// Returns the Role rule that grants this permission.
    fn rule(&self) -> String {
        format!("{{apiGroups: [{:?}], resources: [{}], verbs: [{}]}}", self.group, self.resource, self.verb)
    }

    /// Formats the permission, as in `patch pods/status` or `get leases.coordination.k8s.io`.
    #[must_use]
    pub fn text(&self) -> String {
        let mut text = format!("{} {}", self.verb, self.resource);
        for (separator, part) in [(".", self.group), ("/", self.subresource)] {
            if !part.is_empty() {
                text.push_str(separator);
                text.push_str(part);
            }
        }
        text
    }
}

/// Describes the missing `permissions` and the rules that grant them in one line. Returns `None` if none is missing.
pub(crate) async fn missing_rules(
    api: &Api,
    namespace: &str,
    permissions: &[Permission],
) -> Result<Option<String>, Failure> {
    let mut missing = Vec::new();
    for permission in permissions {
        if !is_granted(api, namespace, permission).await? {
            missing.push(permission);
        }
    }
    if missing.is_empty() {
        return Ok(None);
    }

    let join = |text: fn(&Permission) -> String| {
        missing.iter().map(|permission| text(permission)).collect::<Vec<_>>().join(", ")
    };
    let texts = join(Permission::text);
    let rules = join(Permission::rule);
    let subject = if api.uses_kubeconfig() { "the kubeconfig's user" } else { "the service account" };
    Ok(Some(format!("{subject} lacks RBAC permissions in namespace {namespace}: {texts}; add to its Role: {rules}")))
}

/// Returns true if the service account has `permission`. The check itself needs no extra permission.
pub(crate) async fn is_granted(api: &Api, namespace: &str, permission: &Permission) -> Result<bool, Failure> {
    let non_empty = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    let review = SelfSubjectAccessReview {
        spec: SelfSubjectAccessReviewSpec {
            resource_attributes: Some(ResourceAttributes {
                namespace: non_empty(namespace),
                verb: non_empty(permission.verb),
                group: non_empty(permission.group),
                resource: non_empty(permission.resource),
                subresource: non_empty(permission.subresource),
                name: non_empty(&permission.name),
                ..ResourceAttributes::default()
            }),
            ..SelfSubjectAccessReviewSpec::default()
        },
        ..SelfSubjectAccessReview::default()
    };
    let review: SelfSubjectAccessReview = api.objects::<SelfSubjectAccessReview>(None).create(&review).await?;
    Ok(review.status.is_some_and(|status| status.allowed))
}
