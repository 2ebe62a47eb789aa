{{- /* Validates the values, and renders no object. */ -}}
{{- include "redleader.checks" . -}}
{{- include "redleader.internal.checkClaims" . -}}

{{- if .Values.nodes.minDomains -}}
  {{- if not (kindIs "invalid" .Values.nodes.topologySpreadConstraints) -}}
    {{- fail "nodes.minDomains has no effect with nodes.topologySpreadConstraints: set minDomains in that list" -}}
  {{- else if ne .Values.nodes.spread "DoNotSchedule" -}}
    {{- fail "nodes.minDomains needs nodes.spread=DoNotSchedule: set that too, or leave it out" -}}
  {{- end -}}
{{- end -}}

{{- /* The pod spec fields that the chart sets, each with the value that controls it. */ -}}
{{- $managedFields := dict
  "serviceAccountName" "serviceAccount.name"
  "automountServiceAccountToken" "app.serviceAccountToken"
  "securityContext" "podSecurityContext"
  "volumes" "volumes"
  "containers" "extraContainers"
  "initContainers" "initContainers"
  "affinity" "affinity"
  "nodeSelector" "nodeSelector"
  "tolerations" "tolerations"
  "priorityClassName" "priorityClassName"
  "topologySpreadConstraints" "topologySpreadConstraints"
  "imagePullSecrets" "imagePullSecrets"
  "terminationGracePeriodSeconds" "terminationGracePeriodSeconds"
  "readinessGates" "mode" -}}
{{- range $field, $_ := .Values.podSpec -}}
  {{- with $value := get $managedFields $field -}}
    {{- fail (printf "podSpec.%s is managed by the chart: use the value %s" $field $value) -}}
  {{- end -}}
  {{- if has $field (list "enableServiceLinks" "restartPolicy") -}}
    {{- fail (printf "podSpec.%s is managed by the chart: leave it out" $field) -}}
  {{- end -}}
{{- end -}}

{{- $serviceSpec := .Values.service.spec | default dict -}}
{{- range $field := list "selector" "ports" "type" -}}
  {{- if hasKey $serviceSpec $field -}}
    {{- fail (printf "service.spec.%s is managed by the chart: use service.type, service.port and app.ports" $field) -}}
  {{- end -}}
{{- end -}}
