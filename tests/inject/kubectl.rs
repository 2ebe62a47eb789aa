//! Compares the reading and writing of YAML with kubectl's.

use proptest::strategy::Strategy as _;
use serde_json::Value;

use crate::app::App;
use crate::input::inject;
use crate::properties::{assert_fields_kept, config, runner, with_unknown_fields, yaml_value};
use crate::tools::tool;

fn read_by_kubectl(manifests: &str) -> App {
    let json = tool("kubectl", &["patch", "--local", "--type=merge", "-p", "{}", "-o", "json", "-f", "-"], manifests);
    let objects = serde_json::Deserializer::from_str(&json).into_iter().map(Result::unwrap).collect();
    App { objects, summary: String::new() }
}

#[test]
#[ignore = "needs kubectl"]
fn changed_documents_mean_the_same_to_kubectl() {
    let many = proptest::collection::vec(yaml_value(), 100).no_shrink();
    let result = runner("kubectl", 5).run(&many, |values| {
        let input = with_unknown_fields(&format!("[{}]", values.join(", ")));
        let output = redleader::internals::inject::inject(&input, &config()).unwrap().manifests;
        assert_fields_kept(&read_by_kubectl(&input), &read_by_kubectl(&output));
        Ok(())
    });
    result.unwrap();
}

#[test]
#[ignore = "needs kubectl"]
fn text_of_several_lines_may_begin_with_a_tab() {
    let input = with_unknown_fields(r#"["\ta\nb", "\n\ta\n", " \n\ta", "\t\n", "a\n\tb"]"#);
    assert_fields_kept(&read_by_kubectl(&input), &read_by_kubectl(&inject(input.as_bytes())));
}

/// These differences are the only reason for `src/program/inject/yaml`.
#[test]
#[ignore = "needs kubectl"]
fn the_crate_alone_reads_some_values_otherwise_than_kubectl() {
    let mut options = serde_saphyr::Options::default();
    options.legacy_octal_numbers = true;
    options.strict_booleans = false;
    let agreeing = ["0644", "on", "1_000", "0X1F", "2026-01-02"].map(|value| (value, true));
    let differing = ["{on: 1}", "{a: 1, <<: {a: 2}}", "1_0.5", "oN"].map(|value| (value, false));
    for (value, agrees) in agreeing.into_iter().chain(differing) {
        let document = format!("apiVersion: v1\nkind: Other\nmetadata: {{name: a}}\nvalue: {value}\n");
        let by_kubectl = read_by_kubectl(&document).objects;
        let by_crate: Value = serde_saphyr::from_str_with_options(&document, options.clone()).unwrap();
        assert_eq!(by_kubectl == [by_crate], agrees, "{value}");
        assert_eq!(App::parse(&document).objects, by_kubectl, "{value}");
    }
}
