//! The values and checks that these cases share.

use std::time::Duration;

use serde_json::{Value, json};

use crate::caller::call;
use crate::cases::api::COOLDOWN;
use crate::cases::gated::app::App;
use crate::endpoint_watch::EndpointWatch;
use crate::pod;
use crate::release::LONG;
use test_support::figures::figure;
use test_support::wait::{eventually, stays_true};

pub const LABEL: &str = "mode=label";
pub const READINESS: &str = "mode=readiness,publish.label=true";
/// The four values that `gated` sets, with which two pods are never Ready together.
pub const GATED: &str = "mode=readiness,publish.label=true,publish.condition=true,rolloutHandover=true";
/// The gated install of the README.
pub const STAYS_READY: &str = "gated=true";
pub const NO_POLICY: &str = "admissionPolicy.enabled=false";
pub const GATE: &str = "mode=gate";
pub const LEASE: &str = "lease.enabled=true";
pub const MODES: [(&str, &str); 3] = [("label", LABEL), ("readiness", READINESS), ("gate", GATE)];
pub const WRAPPER: &str = "wrap.enabled=true,app.command={/web}";
/// The values that keep the app down after `/set/crashed`.
pub const APP_STAYS_DOWN: &str = "app.env[0].name=CRASH_FILE,app.env[0].value=/state/app-crashed,\
                                  app.volumeMounts[0].name=state,app.volumeMounts[0].mountPath=/state,\
                                  volumes[0].name=state,volumes[0].emptyDir.medium=Memory";

/// The message of the policy that [`add_policy`] adds.
pub const DENIAL: &str = "frozen-by-policy";

/// The longest time without an endpoint if the leader waits 15 s.
pub const SHORT_GAP: Duration = Duration::from_secs(30);
/// The same if it waits one app grace.
pub const LONG_GAP: Duration = Duration::from_secs(80);

/// A leadership, which can be checked without the API server.
pub struct Leader {
    pub name: String,
    pub pod: Value,
    token: Value,
}

impl Leader {
    pub fn among(pods: &[Value], not: &[&str]) -> Self {
        let name = pod::wait_next_leader(pods, not);
        let pod = pod::pod_named(pods, &name).clone();
        let token = pod::slow_report(&pod).expect("the leader answers")["token"].clone();
        Self { name, pod, token }
    }

    pub fn of(app: &App<'_>) -> Self {
        Self::among(&app.release.pods(), &[])
    }

    #[track_caller]
    pub fn assert_stays(&self, time: Duration) {
        stays_true(&format!("{} keeps its token", self.name), time, || pod::leads_with_token(&self.pod, &self.token));
    }
}

/// Adds an admission policy that admits an update of one pod only if the expression is true. `resource` is `pods` or a
/// subresource.
pub fn add_policy(app: &App<'_>, resource: &str, pod: &str, expression: &str) {
    let name = &app.release.name;
    let rule = json!({
        "apiGroups": [""], "apiVersions": ["v1"], "resources": [resource], "operations": ["UPDATE"],
        "resourceNames": [pod],
    });
    let validation = json!({"expression": expression, "message": DENIAL});
    for (kind, spec) in [
        (
            "ValidatingAdmissionPolicy",
            json!({"matchConstraints": {"resourceRules": [rule]}, "validations": [validation]}),
        ),
        ("ValidatingAdmissionPolicyBinding", json!({"policyName": name, "validationActions": ["Deny"]})),
    ] {
        let version = "admissionregistration.k8s.io/v1";
        let object = json!({"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec});
        app.release.cluster.apply(&object.to_string());
    }
}

/// Removes the policy of [`add_policy`].
pub fn remove_policy(app: &App<'_>) {
    app.kubectl(&format!("delete validatingadmissionpolicy,validatingadmissionpolicybinding {}", app.release.name));
}

/// Waits until a pod that is not in `not` answers the Service.
#[track_caller]
pub fn wait_for_answer(app: &App<'_>, not: &[&str]) -> String {
    let service = app.release.service();
    let what = format!("another pod of {} serves", app.release.name);
    eventually(&what, 2 * LONG, || call(&service).filter(|name| !not.contains(&name.as_str())))
}

/// Asserts that the Service was empty for at most `limit` in total, and never had two ready endpoints.
#[track_caller]
pub fn assert_gap(app: &App<'_>, endpoints: &EndpointWatch, limit: Duration) {
    let name = &app.release.name;
    let periods = eventually("the watch shows the new endpoint", LONG, || {
        Some(endpoints.periods_without("ready")).filter(|periods| !periods.contains(&Duration::MAX))
    });
    let gap: Duration = periods.iter().sum();
    figure(name, &format!("the Service was empty for {:.1} s", gap.as_secs_f64()));
    assert!(!gap.is_zero() && gap <= limit, "{name}: {periods:?}");
    assert_eq!(endpoints.most_with("ready"), 1, "{name}: the endpoints that were ready together");
}

/// Shows that a standby could have taken over from a leader that has kept its lock, and removes the release.
#[track_caller]
pub fn finish_with_resign(app: App<'_>, leader: &Leader) {
    assert!(pod::leads_with_token(&leader.pod, &leader.token), "{} has lost its token", leader.name);
    pod::resign(pod::redleader(&leader.name), COOLDOWN);
    app.release.next_leader(&[&leader.name]);
    app.finish();
}
