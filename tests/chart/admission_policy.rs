//! The admission policy of the main chart and of the library. These tests need Helm, but no cluster.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::compatibility::{MAIN, OWN, render_lines};
use test_support::example_chart;

const APP: &str = "mode=label,app.image=web,app.port=8080,proxy.enabled=false";
const ENABLED: &str = "admissionPolicy.enabled=true";
const DISABLED: &str = "admissionPolicy.enabled=false";

/// Values with which more than redleader may use the service account, and the words with which the error names them.
const SHARED: [(&str, &str); 4] = [
    ("app.serviceAccountToken=true", "with app.serviceAccountToken,"),
    ("app.volumeMounts[0].name=redleader-token,app.volumeMounts[0].mountPath=/token", "volume redleader-token,"),
    ("serviceAccount.create=false,serviceAccount.name=team", "with serviceAccount.create=false,"),
    ("rbac.rules[0].apiGroups={apps},rbac.rules[0].resources={deployments},rbac.rules[0].verbs={get}", "rbac.rules,"),
];

/// Returns the objects of an app with these values and flags, or Helm's error.
fn objects_with(chart: &str, values: &[&str], flags: &[&str]) -> Result<Vec<Value>, String> {
    let prefix = if chart == OWN { "redleader." } else { "" };
    let values = [APP].iter().chain(values).flat_map(|list| list.split(','));
    let mut words = Vec::from_iter(values.map(|value| format!("--set={prefix}{value}")));
    words.extend(flags.iter().map(|flag| (*flag).to_owned()));

    Ok(parse(&render_lines(chart, &words)?))
}

fn objects(chart: &str, values: &[&str]) -> Vec<Value> {
    objects_with(chart, values, &[]).unwrap_or_else(|err| panic!("{chart} {values:?}: {err}"))
}

fn parse(manifest: &str) -> Vec<Value> {
    redleader::internals::inject::objects(manifest).unwrap()
}

fn is_hook(object: &Value) -> bool {
    object["metadata"]["annotations"]["helm.sh/hook"].is_string()
}

/// Returns the object of this kind that is not a hook.
fn find<'a>(objects: &'a [Value], kind: &str) -> Option<&'a Value> {
    objects.iter().find(|object| object["kind"] == kind && !is_hook(object))
}

fn has_policy(objects: &[Value]) -> bool {
    let has_policy = find(objects, "ValidatingAdmissionPolicy").is_some();
    assert_eq!(find(objects, "ValidatingAdmissionPolicyBinding").is_some(), has_policy);
    has_policy
}

fn may_patch_pods(objects: &[Value]) -> bool {
    let mut rules = find(objects, "Role").into_iter().flat_map(|role| role["rules"].as_array().unwrap());
    rules.any(|rule| rule["resources"].to_string().contains("pods") && rule["verbs"].to_string().contains("patch"))
}

fn cluster_scoped(objects: &[Value]) -> Vec<&Value> {
    objects.iter().filter(|object| object["kind"].as_str().unwrap().starts_with("ValidatingAdmission")).collect()
}

/// Returns the expression with which the policy selects the requests that it restricts.
fn restricted_accounts(objects: &[Value]) -> &str {
    let policy = find(objects, "ValidatingAdmissionPolicy").unwrap();
    policy["spec"]["matchConditions"][0]["expression"].as_str().unwrap()
}

#[test]
#[ignore = "needs helm"]
fn a_release_has_the_policy_exactly_if_its_role_may_patch_pods() {
    for chart in [MAIN, OWN] {
        for (values, patches) in [
            ("mode=label", true),
            ("mode=gate", true),
            ("wrap.enabled=true,app.command={/web}", true),
            ("mode=readiness,publish.label=true", true),
            ("mode=readiness,publish.condition=true", true),
            ("mode=readiness,publish.deletionCost=true", true),
            ("mode=all,publish.label=true", true),
            ("admissionPolicy=null", true),
            ("admissionPolicy.enabled=", true),
            ("mode=all", false),
            ("mode=readiness,publish.events=true,publish.lease=who-leads", false),
            ("mode=readiness,admissionPolicy.enabled=true", false),
            ("rbac.create=false", false),
        ] {
            let objects = objects(chart, &[values]);
            assert_eq!(may_patch_pods(&objects), patches, "{chart} {values}");
            assert_eq!(has_policy(&objects), patches, "{chart} {values}");
        }
    }
}

#[test]
#[ignore = "needs helm"]
fn a_release_with_only_redis_nodes_has_neither_role_nor_policy() {
    const NO_APP: &str = "app.image=,app.port=null";

    for (values, patches) in [
        (&[NO_APP, "replicas=0"][..], false),
        (&[NO_APP, "replicas=1"], true),
        (&[NO_APP, "replicas=0,extraContainers[0].name=web,extraContainers[0].image=web"], true),
        (&["replicas=0"], true),
    ] {
        let objects = objects(MAIN, values);
        assert_eq!(may_patch_pods(&objects), patches, "{values:?}");
        assert_eq!(has_policy(&objects), patches, "{values:?}");
    }
}

#[test]
#[ignore = "needs helm"]
fn opting_out_leaves_the_role_and_nothing_cluster_scoped() {
    for chart in [MAIN, OWN] {
        let objects = objects(chart, &[DISABLED]);
        assert!(may_patch_pods(&objects), "{chart}");
        assert!(cluster_scoped(&objects).is_empty(), "{chart}");
        assert!(!json!(objects).to_string().contains("limited-by"), "{chart}");
    }
}

#[test]
#[ignore = "needs helm"]
fn a_shared_service_account_needs_a_choice_only_if_it_may_patch_pods() {
    for chart in [MAIN, OWN] {
        for (shared, reason) in SHARED {
            let err = objects_with(chart, &[shared], &[]).unwrap_err();
            for words in [reason, ENABLED, DISABLED, "patch any pod in the namespace"] {
                assert!(err.contains(words), "{chart} {shared}: {err}");
            }

            assert!(has_policy(&objects(chart, &[shared, ENABLED])), "{chart} {shared}");
            for without_policy in [DISABLED, "mode=readiness"] {
                assert!(!has_policy(&objects(chart, &[shared, without_policy])), "{chart} {shared} {without_policy}");
            }
        }
    }
}

#[test]
#[ignore = "needs helm"]
fn kubernetes_1_29_needs_the_opt_out_only_if_the_role_may_patch_pods() {
    const OLDEST: &[&str] = &["--kube-version=1.29.9"];

    for chart in [MAIN, OWN] {
        let err = objects_with(chart, &[], OLDEST).unwrap_err();
        for words in ["needs Kubernetes 1.30", DISABLED, "patch any pod in the namespace"] {
            assert!(err.contains(words), "{chart}: {err}");
        }

        for values in [DISABLED, "mode=readiness"] {
            objects_with(chart, &[values], OLDEST).unwrap_or_else(|err| panic!("{chart} {values}: {err}"));
        }
        assert!(has_policy(&objects_with(chart, &[], &["--kube-version=1.30.0-gke.1"]).unwrap()), "{chart}");
    }
}

#[test]
#[ignore = "needs helm"]
fn the_policy_finds_the_account_by_its_mark_in_any_namespace() {
    const BY_NAME: &str = r#"request.userInfo.username == "system:serviceaccount:shop:web""#;
    const MARK: &str = "limited-by:redleader-shop.web";
    let render = |chart, values| objects_with(chart, &["fullnameOverride=web", values], &["-n", "shop"]).unwrap();

    for chart in [MAIN, OWN] {
        let objects = render(chart, "rbac.create=true");
        assert!(restricted_accounts(&objects).contains(&format!("name('{MARK}')")));
        assert!(find(&objects, "Role").unwrap()["rules"].to_string().contains(MARK));
        assert!(find(&objects, "ValidatingAdmissionPolicyBinding").unwrap()["spec"]["matchResources"].is_null());
        // The library cannot see what else uses the account.
        assert_eq!(restricted_accounts(&objects).contains(BY_NAME), chart == MAIN);

        // A Role that the user writes has no mark.
        assert_eq!(restricted_accounts(&render(chart, "rbac.create=false,admissionPolicy.enabled=true")), BY_NAME);
    }
}

/// An uninstall deletes no hooks. Flux and Kustomize post-renderers reject two objects of one name, even in hooks.
#[test]
#[ignore = "needs helm"]
fn cluster_scoped_objects_have_unique_names_and_no_hook_stays() {
    for chart in [MAIN, OWN] {
        let mut names = BTreeSet::new();
        for (namespace, name) in [("a", "b-c"), ("a-b", "c"), ("a", "c"), ("a", "b.c")] {
            let objects = objects_with(chart, &[&format!("fullnameOverride={name}")], &["-n", namespace]).unwrap();

            for object in cluster_scoped(&objects) {
                let metadata = &object["metadata"];
                assert!(names.insert(format!("{} {}", object["kind"], metadata["name"])), "{metadata}");

                let deletion = metadata["annotations"]["helm.sh/hook-delete-policy"].to_string();
                assert_eq!(deletion.contains("hook-succeeded"), is_hook(object), "{metadata}");
            }
        }
        assert_eq!(names.len(), 16, "{names:?}");
    }
}

#[test]
#[ignore = "needs helm"]
fn only_the_sidecar_of_the_example_chart_has_the_permission() {
    let chart = example_chart();
    let objects = parse(&render_lines(chart.path().to_str().unwrap(), &["-n", "shop"]).unwrap());
    assert!(has_policy(&objects));

    let subjects = &find(&objects, "RoleBinding").unwrap()["subjects"];
    assert_eq!(*subjects, json!([{"kind": "ServiceAccount", "name": "r", "namespace": "shop"}]));

    let pod = &find(&objects, "Deployment").unwrap()["spec"]["template"]["spec"];
    assert_eq!(pod["automountServiceAccountToken"], false);
    assert!(pod["initContainers"][0]["volumeMounts"].to_string().contains("redleader-token"));
    assert!(!pod["containers"].to_string().contains("redleader-token"));
}
