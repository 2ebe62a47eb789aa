{{- $metadata := include "redleader-injector.kept" (list . "redleader-route") -}}
{{- $selector := "matchLabels: {redleader.dev/route: leader}" -}}

# Makes a labelled Service select only the leader, regardless of its chart. This policy is kept after an uninstall.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata: {{- $metadata | nindent 2 }}
spec:
  {{- include "redleader.internal.matching" (list "CREATE, UPDATE" "services" $selector) | nindent 2 }}
  reinvocationPolicy: IfNeeded
  matchConditions:
    - {name: has-a-selector, expression: has(object.spec.selector)}
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: "[JSONPatch{op: 'add', path: '/spec/selector/redleader.dev~1role', value: 'leader'}]"
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata: {{- $metadata | nindent 2 }}
spec: {policyName: redleader-route}
