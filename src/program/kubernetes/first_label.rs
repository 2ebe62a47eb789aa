//! Implements `redleader label-leader`, which labels a leader that does not publish its own label.
//!
//! When a release switches from readiness-based to label-based routing, the Service selector changes immediately, but
//! the running pods have no role label. Labelling the leader beforehand keeps it in the Service.

use k8s_openapi::api::core::v1;
use kube::core::params::Patch;
use serde_json::json;

use super::pod::{LEADER, Pod, ROLE, TOKEN};
use super::selector::Selector;
use crate::api_server::client::Api;
use crate::api_server::failure::Failure;
use crate::api_server::permission::{self, Permission};
use crate::metrics::publishing::Code;

/// The outcome of [`Selector::label_leader`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FirstLabel {
    /// The named pod has been labelled as the leader.
    Set(String),
    /// No pod needs the label, for the given reason.
    NotNeeded(String),
    /// The leader cannot be determined from readiness, for the given reason. A retry may succeed.
    Unclear(String),
}

impl Selector {
    /// Describes the missing RBAC permissions for [`Selector::label_leader`] in one line. Returns `None` if none is
    /// missing or the check fails.
    pub async fn missing_permissions(&self, api: &Api) -> Option<String> {
        permission::missing_rules(api, api.namespace(), &[Permission::LIST_PODS, Permission::PATCH_PODS])
            .await
            .unwrap_or_default()
    }

    /// Labels the only Ready pod as the leader, unless a Ready pod already has that label.
    ///
    /// # Errors
    /// Fails if the API server is unavailable or rejects a request.
    pub async fn label_leader(&self, api: &Api) -> Result<FirstLabel, Failure> {
        let objects = api.objects::<v1::Pod>(Some(api.namespace()));
        let pods: Vec<Pod> = objects.list(self.as_str()).await?;
        let (name, pod) = match self.choose(&pods) {
            Ok(chosen) => chosen,
            Err(reason) => return Ok(reason),
        };
        let mut metadata = pod.preconditions();
        metadata["labels"] = json!({ROLE: LEADER});
        // Token 0 is lower than any real token, so the first leader that publishes a label clears this one.
        metadata["annotations"] = json!({TOKEN: "0"});
        match objects.patch::<Pod>(name, &Patch::Merge(json!({"metadata": metadata}))).await {
            Ok(_) => Ok(FirstLabel::Set(name.to_owned())),
            Err(Failure { code: Code::Conflict | Code::NotFound, text, .. }) => Ok(FirstLabel::Unclear(text)),
            Err(failure) => Err(failure),
        }
    }

    /// Returns the pod to label, or the outcome if there is none.
    fn choose<'a>(&self, pods: &'a [Pod]) -> Result<(&'a str, &'a Pod), FirstLabel> {
        let selector = self.as_str();
        let is_ready = |pod: &&Pod| pod.is_ready() && !pod.is_deleted();
        let name = |pod: &'a Pod| pod.metadata.name.as_deref().unwrap_or_default();

        if pods.is_empty() {
            return Err(FirstLabel::NotNeeded(format!("no pod has the labels {selector}")));
        }
        if let Some(leader) = pods.iter().filter(is_ready).find(|pod| pod.role() == Some(LEADER)) {
            return Err(FirstLabel::NotNeeded(format!("{} is labelled as the leader", name(leader))));
        }
        if pods.iter().all(|pod| pod.role().is_some()) {
            return Err(FirstLabel::NotNeeded(format!("the pods with the labels {selector} publish their role")));
        }

        let ready: Vec<&Pod> = pods.iter().filter(is_ready).filter(|pod| pod.role().is_none()).collect();
        match ready[..] {
            [] => Err(FirstLabel::Unclear(format!("no pod with the labels {selector} is Ready"))),
            [pod] => Ok((name(pod), pod)),
            [..] => Err(FirstLabel::Unclear(format!(
                "{} pods with the labels {selector} are Ready, which does not show which one leads",
                ready.len()
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds one pod from each word: its name, `+` if it is Ready, and its role after a colon.
    fn pods(short: &str) -> Vec<Pod> {
        let pod = |word: &str| {
            let (name, role) = word.split_once(':').map_or((word, None), |(name, role)| (name, Some(role)));
            let (name, ready) = name.strip_suffix('+').map_or((name, "False"), |name| (name, "True"));
            let labels = role.map(|role| json!({ROLE: role})).unwrap_or_default();
            let metadata = json!({"name": name, "labels": labels});
            let conditions = json!([{"type": "Ready", "status": ready}]);
            serde_json::from_value(json!({"metadata": metadata, "status": {"conditions": conditions}})).unwrap()
        };
        short.split_whitespace().map(pod).collect()
    }

    #[test]
    fn the_one_ready_pod_without_a_role_is_the_leader() {
        let selector = Selector::parse("app=web").unwrap();
        for (short, expected) in [
            ("a+ b c", Ok("a")),
            ("a+ b+:standby c+:standby", Ok("a")),
            // Pod `a` has a stale leader label.
            ("a:leader b+ c", Ok("b")),
            ("", Err((true, "no pod has the labels app=web"))),
            ("a+:leader b c", Err((true, "a is labelled as the leader"))),
            ("a+:standby b+:standby", Err((true, "the pods with the labels app=web publish their role"))),
            ("a b c", Err((false, "no pod with the labels app=web is Ready"))),
            ("a+ b+ c", Err((false, "2 pods with the labels app=web are Ready, which does not show which one leads"))),
        ] {
            let pods = pods(short);
            let found = selector.choose(&pods).map(|(name, _)| name);
            let expected = expected.map_err(|(is_final, reason)| {
                if is_final { FirstLabel::NotNeeded(reason.to_owned()) } else { FirstLabel::Unclear(reason.to_owned()) }
            });
            assert_eq!(found, expected, "{short}");
        }
    }
}
