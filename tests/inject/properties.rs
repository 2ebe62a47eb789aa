//! Seeded property tests. `tools` compares the same random values with kubectl's reading of them.

use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed, TestRunner};
use serde_json::{Value, json};

use crate::app::{App, IMAGE, MANIFESTS};
use redleader::internals::config::InjectConfig;
use redleader::internals::inject::{inject, objects};
use test_support::{Rng, scale};

pub fn runner(name: &str, cases: u32) -> TestRunner {
    let rng_seed = RngSeed::Fixed(Rng::seeded(name).next_u64());
    let cases = scale().pick(cases, cases * 50);
    TestRunner::new(Config { cases, failure_persistence: None, rng_seed, ..Config::default() })
}

pub fn config() -> InjectConfig {
    InjectConfig { image: IMAGE.to_owned(), ..InjectConfig::default() }
}

/// Generates a scalar without quotes, mostly one that YAML 1.1 and 1.2 may read differently.
fn plain_scalar() -> impl Strategy<Value = String> {
    prop_oneof![
        "y|N|yes|No|oN|on|OFF|true|tRUE|~|null|=|1:30|2026-1-2|2026-01-02T03:04:05Z|inf|nan",
        "[-+]?(0|0x|0o|0b|0X)?[0-9_]{1,5}",
        "[-+]?[0-9_]{0,2}\\.[0-9_]{0,3}(e[-+]?[0-9])?",
        "[0-9]{18,21}|0x[0-9a-fA-F]{1,4}|[0-9]e[0-9]",
        "[a-z/][a-z0-9./=@-]{0,6}( [a-z]{1,3})?",
    ]
}

/// Generates any text, mostly with the characters that matter to YAML.
fn text() -> impl Strategy<Value = String> {
    let special = "[-a:#'\"\\\\ \n\n\t\r|>&*!%@`{}\\[\\],?<=\u{85}\u{a0}\u{2028}\u{feff}\u{7f}é😀]{0,8}";
    prop_oneof![plain_scalar(), special, "(([a-z#-]{1,3}|---| a|\\.\\.\\.)?\n){1,4}a?", "k{1100}"]
}

fn quoted(text: &str) -> String {
    let escaped: String = text.chars().map(|ch| format!("\\U{:08x}", u32::from(ch))).collect();
    format!("\"{escaped}\"")
}

/// Generates a value in flow style, as it could be written in a manifest.
pub fn yaml_value() -> impl Strategy<Value = String> {
    let tagged = plain_scalar().prop_map(|text| format!("!!str {text}"));
    let scalar = prop_oneof![4 => plain_scalar(), 4 => text().prop_map(|text| quoted(&text)), 1 => tagged];
    scalar.prop_recursive(3, 24, 5, |value| {
        // Keys of different types can collide in JSON, and kubectl then picks one at random.
        let key = prop_oneof![text().prop_map(|text| format!("? {} ", quoted(&text))), "[a-c]"];
        let entries = prop::collection::vec((key, value.clone()), 0..4);
        let entries =
            entries.prop_map(|all| all.iter().map(|(key, value)| format!("{key}: {value}, ")).collect::<String>());
        prop_oneof![
            prop::collection::vec(value, 0..5).prop_map(|items| format!("[{}]", items.join(", "))),
            entries.clone().prop_map(|entries| format!("{{{entries}}}")),
            (entries.clone(), entries).prop_map(|(own, base)| format!("{{a: 1, <<: &m {{{base}}}, {own}z: *m }}")),
        ]
    })
}

/// Returns the sample with a value in unknown fields of the documents that change.
pub fn with_unknown_fields(value: &str) -> String {
    MANIFESTS
        .replace("targetPort: app}", &format!("targetPort: 8080, unknown: {value}}}"))
        .replace("      serviceAccountName:", &format!("      unknown: {value}\n      serviceAccountName:"))
}

/// Checks that the output has the input's objects with only the changes of the design, and the copied unknown field.
pub fn assert_fields_kept(input: &App, output: &App) {
    let expected = input.clone().patch("Deployment", json!({"spec": {"replicas": 0}}));
    let expected = expected.with_service_ports(json!({"0": {"targetPort": "app"}}));
    let originals: Vec<Value> =
        output.objects.iter().filter(|it| it["metadata"]["name"] != "wiki-ha").cloned().collect();
    assert_eq!(originals, expected.objects);
    assert_eq!(output.pod()["unknown"], input.get("Deployment", "wiki")["spec"]["template"]["spec"]["unknown"]);
}

/// Generates a document that `inject` has no reason to change.
fn bystander() -> impl Strategy<Value = String> {
    let hook = "apiVersion: apps/v1\nkind: Deployment\nmetadata:\n    annotations: {helm.sh/hook: test}";
    let heading = prop_oneof![Just("apiVersion:   v1\nkind: 'ConfigMap'"), Just(hook)];
    let parts = (
        "---( |  # é)?\n(#[ -~]{0,9}\n|\n){0,2}",
        heading,
        yaml_value(),
        "(s: \\|\\+\n  a\n\n|\\.\\.\\.\n| \n)?",
        any::<bool>(),
    );
    let document = parts.prop_map(|(start, heading, value, end, is_crlf)| {
        format!("{start}{heading}\ndata: {value} # note\n{end}").replace('\n', if is_crlf { "\r\n" } else { "\n" })
    });
    prop_oneof![5 => document, 1 => "---\n(# only a comment\n)?"]
}

#[test]
fn other_documents_keep_their_bytes_and_changed_ones_their_fields() {
    let bystanders = || prop::collection::vec(bystander(), 0..3).prop_map(|documents| documents.concat());
    let result = runner("streams", 150).run(&(bystanders(), yaml_value(), bystanders()), |(before, value, after)| {
        let input = format!("{before}---\n{}{after}", with_unknown_fields(&value));
        let output = inject(&input, &config()).unwrap().manifests;
        prop_assert!(output.starts_with(&before) && output.ends_with(&after), "{output}");
        let own = |text: &str| App::parse(&text[before.len()..text.len() - after.len()]);
        assert_fields_kept(&own(&input), &own(&output));
        Ok(())
    });
    result.unwrap();
}

/// Returns the JSON pointer of every value inside this one.
fn pointers(value: &Value, prefix: &str) -> Vec<String> {
    let fields = value.as_object().into_iter().flatten().map(|(key, value)| (key.replace('/', "~1"), value));
    let items = value.as_array().into_iter().flatten().enumerate().map(|(at, value)| (at.to_string(), value));
    let children = fields.chain(items).map(|(key, value)| (format!("{prefix}/{key}"), value));
    children.flat_map(|(path, value)| [pointers(value, &path), vec![path]].concat()).collect()
}

#[test]
fn a_value_of_any_type_in_any_field_gives_manifests_or_an_error() {
    let policy =
        json!({"spec": {"podSelector": {}, "ingress": [{"ports": [{"port": 8080}]}], "egress": [{"to": [{}]}]}});
    let container = json!({"lifecycle": {"preStop": {"sleep": {"seconds": 1}}},
        "startupProbe": {"exec": {"command": ["a"]}},
        "securityContext": {"capabilities": {"drop": ["ALL"], "add": ["SETUID"]}}});
    let app = App::new().with_container(container).with_pod(json!({"terminationGracePeriodSeconds": 30}));
    let app = app.with_service_ports(json!([{"port": 8080}])).add("networking.k8s.io/v1", "NetworkPolicy", policy);
    let samples = [app.clone(), app.without("Service").stateful(json!({}))]
        .map(|app| json!({"kind": "List", "items": app.objects}));
    let wrong = [json!(null), json!("$("), json!(u64::MAX), json!([]), json!([1]), json!({}), json!({"a": []})];
    for sample in samples {
        for pointer in pointers(&sample, "") {
            for value in &wrong {
                let mut input = sample.clone();
                *input.pointer_mut(&pointer).unwrap() = value.clone();
                match inject(&input.to_string(), &config()) {
                    Ok(injected) => assert!(objects(&injected.manifests).is_ok(), "{pointer}: {value}"),
                    Err(problems) => assert!(!problems.is_empty(), "{pointer}: {value}"),
                }
            }
        }
    }
}
