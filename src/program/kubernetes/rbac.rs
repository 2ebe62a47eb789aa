//! Lists the RBAC permissions that the publishers need, and reports the missing ones.

use std::sync::Arc;
use std::time::Duration;

use tracing::{debug, info, warn};

use super::settings::Settings;
use crate::api_server::client::Api;
use crate::api_server::failure::Failure;
use crate::api_server::permission::{Permission, is_granted};
use crate::util::backoff::sleep;

impl Settings {
    /// Returns the required permissions, each with the first flag that needs it.
    #[must_use]
    pub fn permissions(&self) -> Vec<(Permission, &'static str)> {
        let mut permissions: Vec<(Permission, &'static str)> = Vec::new();
        let mut need = |permission: Permission, flag| {
            if permissions.iter().all(|(known, _)| *known != permission) {
                permissions.push((permission, flag));
            }
        };
        let pods = |verb| Permission::of(verb, "", "pods");
        let status = pods("patch").on("status");

        if self.label {
            for verb in ["get", "watch", "patch"] {
                need(pods(verb), "--kube-label");
            }
        }
        if self.condition {
            need(pods("get"), "--kube-condition");
            need(pods("watch"), "--kube-condition");
            need(status, "--kube-condition");
        }
        if self.deletion_cost {
            need(pods("watch"), "--kube-deletion-cost");
            need(pods("patch"), "--kube-deletion-cost");
        }
        if self.stays_ready {
            need(Permission::of("list", "", "services"), "--kube-stay-ready");
        }
        if self.service_selector.is_some() {
            need(pods("get"), "--kube-service-selector");
            need(pods("watch"), "--kube-service-selector");
        }

        if let Some(name) = &self.lease {
            for verb in ["get", "patch", "create"] {
                need(Permission::on_lease(verb, name), "--kube-lease");
            }
        }
        if self.events {
            need(Permission::of("create", "events.k8s.io", "events"), "--kube-events");
        }

        permissions
    }

    /// Describes the missing [`Settings::permissions`] in one line. Returns `None` if none is missing.
    ///
    /// # Errors
    /// Fails if the API server is unavailable.
    pub async fn missing_permissions(&self, api: &Api) -> Result<Option<String>, Failure> {
        let mut missing = Vec::new();
        for (permission, flag) in self.permissions() {
            if !is_granted(api, &self.pod.namespace, &permission).await? {
                missing.push(format!("{} ({flag})", permission.text()));
            }
        }
        let namespace = &self.pod.namespace;
        Ok((!missing.is_empty()).then(|| {
            format!("the service account lacks RBAC permissions in namespace {namespace}: {}", missing.join(", "))
        }))
    }
}

/// The retry interval of the check. It can be long, because the publishers report their own 403 errors.
const PAUSE: Duration = Duration::from_secs(10);

/// Checks the permissions, retrying until the API server answers, and logs the result once.
pub(super) async fn report(api: Arc<Api>, settings: Settings) {
    loop {
        match settings.missing_permissions(&api).await {
            Ok(None) => return info!("the service account may do all that is needed"),
            Ok(Some(missing)) => {
                return warn!(reason = %missing, "rights are missing: grant them in the Role; retrying meanwhile");
            }
            Err(failure) => debug!(reason = %failure, "cannot check the rights of the service account"),
        }
        sleep(PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::kubernetes::selector::Selector;
    use crate::program::kubernetes::settings::PodName;

    #[test]
    fn each_publisher_needs_only_its_own_permissions() {
        let none = Settings {
            pod: PodName { name: "p".to_owned(), namespace: "n".to_owned(), uid: "u".to_owned() },
            label: false,
            condition: false,
            events: false,
            deletion_cost: false,
            stays_ready: false,
            lease: None,
            service_selector: None,
            cluster: Default::default(),
        };
        let lease = Some("l".to_owned());
        for (settings, expected) in [
            (none.clone(), ""),
            (Settings { service_selector: Selector::parse("app=web"), ..none.clone() }, "get pods, watch pods"),
            (Settings { label: true, ..none.clone() }, "get pods, watch pods, patch pods"),
            (Settings { condition: true, ..none.clone() }, "get pods, watch pods, patch pods/status"),
            (Settings { deletion_cost: true, ..none.clone() }, "watch pods, patch pods"),
            (
                Settings { lease: lease.clone(), ..none.clone() },
                "get leases.coordination.k8s.io, patch leases.coordination.k8s.io, create leases.coordination.k8s.io",
            ),
            (Settings { events: true, ..none.clone() }, "create events.events.k8s.io"),
            (
                Settings { label: true, condition: true, deletion_cost: true, ..none.clone() },
                "get pods, watch pods, patch pods, patch pods/status",
            ),
        ] {
            let needed: Vec<String> = settings.permissions().iter().map(|(permission, _)| permission.text()).collect();
            assert_eq!(needed.join(", "), expected);
        }
    }
}
