{{- $metadata := include "redleader-injector.kept" (list . "redleader-injected") -}}
{{- $selector := "matchExpressions: [{key: redleader.dev/inject, operator: Exists}]" -}}

# Rejects labelled pods without the sidecar, which would run alongside the leader. An uninstall keeps this policy.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {{- $metadata | nindent 2 }}
spec:
  {{- include "redleader.internal.matching" (list "CREATE" "pods" $selector) | nindent 2 }}
  validations:
    - expression: "object.spec.?initContainers.orValue([]).exists(c, c.name == 'redleader')"
      messageExpression: >-
        'the pod has the label redleader.dev/inject and gets no redleader: '
        + object.metadata.?annotations[?'redleader.dev/fault'].orValue(
        'install the chart redleader-injector, or remove the label; if a policy or webhook adds the label, list the namespace in the value namespaces')
{{- include "redleader.internal.binding" (dict "metadata" $metadata "policy" "redleader-injected") }}
