//! The annotations of the chart's hooks.

use crate::compatibility::{main_chart_with, render};

/// Renders a hook's metadata as a Helm with the given Git commit does, because no flag overrides that capability.
const PROBE: &str = r#"
{{- $capabilities := dict "HelmVersion" (dict "GitCommit" .Values.podAnnotations.commit) -}}
{{- $context := dict "Capabilities" $capabilities "Chart" .Chart "Release" .Release "Values" .Values -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "redleader.internal.hookMetadata"
    (dict "context" $context "name" "probe" "hook" "post-install") | nindent 2 }}
"#;

#[test]
#[ignore = "needs helm"]
fn only_helms_command_is_asked_to_print_the_log_of_a_failed_hook() {
    let chart = main_chart_with("probe.yaml", PROBE);

    for (commit, is_annotated) in [("3e5ed4b", true), ("", false)] {
        let values = format!("app.image=web,podAnnotations.commit={commit}");
        let output = render(chart.path().to_str().unwrap(), &[&values]).unwrap();
        let probe = output.split("--- ").find(|document| document.contains("templates/probe.yaml")).unwrap();
        assert_eq!(probe.contains("helm.sh/hook-output-log-policy"), is_annotated, "{probe}");
    }
}
