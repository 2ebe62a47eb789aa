//! Admission webhooks and policies that apply to the namespace of one Lease.

use std::net::TcpListener;
use std::time::Duration;

use redleader::clock;
use serde_json::{Value, json};

use crate::lease_fixture::LeaseFixture;
use crate::release::LONG;
use test_support::wait::{eventually, wait_until};

const API: &str = "/apis/admissionregistration.k8s.io/v1";

/// The message of the policy that [`deny`] adds.
pub const DENIAL: &str = "Leases need the label team";

/// A validating webhook that accepts connections and never answers. It fails open after its timeout.
pub struct DeadWebhook {
    _listener: TcpListener,
}

impl DeadWebhook {
    /// Registers the webhook for a resource such as `leases`, and waits until it delays writes to `collection`.
    pub fn register(fixture: &LeaseFixture<'_>, collection: &str, timeout: Duration) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let mut webhook = scope(fixture, collection.rsplit('/').next().expect("a resource"), "rules");
        webhook["name"] = json!("dead.redleader.dev");
        webhook["clientConfig"] = json!({"url": format!("https://{}", listener.local_addr().expect("an address"))});
        (webhook["failurePolicy"], webhook["timeoutSeconds"]) = (json!("Ignore"), json!(timeout.as_secs()));
        (webhook["sideEffects"], webhook["admissionReviewVersions"]) = (json!("None"), json!(["v1"]));
        let configuration = json!({"metadata": {"name": fixture.namespace}, "webhooks": [webhook]});
        fixture.create(&format!("{API}/validatingwebhookconfigurations"), &configuration);
        wait_until("the webhook delays writes", LONG, || {
            let began = clock::now();
            dry_run(fixture, collection);
            clock::now().since(began) >= timeout
        });
        Self { _listener: listener }
    }
}

/// Adds a policy that replaces all annotations of a Lease, and waits until it applies.
pub fn replace_annotations(fixture: &LeaseFixture<'_>) {
    let patch = r#"[JSONPatch{op: "add", path: "/metadata/annotations", value: {"team": "replaced"}}]"#;
    let mutation = json!({"patchType": "JSONPatch", "jsonPatch": {"expression": patch}});
    add_policy(fixture, "mutating", json!({"mutations": [mutation], "reinvocationPolicy": "Never"}), json!({}));
    wait_for_answer(fixture, "replaced");
}

/// Adds a policy that denies all writes to a Lease, and waits until it applies.
pub fn deny(fixture: &LeaseFixture<'_>) {
    let policy = json!({"validations": [{"expression": "false", "message": DENIAL}]});
    add_policy(fixture, "validating", policy, json!({"validationActions": ["Deny"]}));
    wait_for_answer(fixture, DENIAL);
}

/// Waits until the API server's answer to a new Lease contains this text.
pub fn wait_for_answer(fixture: &LeaseFixture<'_>, text: &str) {
    eventually(text, LONG, || dry_run(fixture, &fixture.leases()).filter(|answer| answer.contains(text)));
}

fn add_policy(fixture: &LeaseFixture<'_>, kind: &str, mut policy: Value, mut binding: Value) {
    policy["matchConstraints"] = scope(fixture, "leases", "resourceRules");
    binding["policyName"] = json!(fixture.namespace);
    for (collection, spec) in [("policies", policy), ("policybindings", binding)] {
        let object = json!({"metadata": {"name": fixture.namespace}, "spec": spec});
        fixture.create(&format!("{API}/{kind}admission{collection}"), &object);
    }
}

/// Selects the writes to a resource in the fixture's namespace. Webhooks and policies differ in the key of the `rules`.
fn scope(fixture: &LeaseFixture<'_>, resource: &str, rules: &str) -> Value {
    let writes = ["CREATE", "UPDATE"];
    json!({
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": fixture.namespace}},
        rules: [{"apiGroups": ["*"], "apiVersions": ["*"], "resources": [resource], "operations": writes}],
    })
}

fn dry_run(fixture: &LeaseFixture<'_>, collection: &str) -> Option<String> {
    let object = json!({"metadata": {"name": "probe"}}).to_string();
    fixture.cluster.request("POST", &format!("{collection}?dryRun=All"), &object).map(|(_, body)| body)
}
