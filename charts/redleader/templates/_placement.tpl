{{/* Scheduling constraints and other pod-level settings. */}}

{{/*
Returns the settings common to all pods: (dict "context" CONTEXT "values" VALUES). VALUES are those of the replicas or
of the Redis nodes.
*/}}
{{- define "redleader.internal.podSettings" -}}
  {{- $scheduling := pick .values "nodeSelector" "tolerations" "priorityClassName" -}}
  {{- $fields := merge $scheduling
    (dict "imagePullSecrets" .context.Values.imagePullSecrets "securityContext" .values.podSecurityContext) -}}
enableServiceLinks: false
  {{- range $field, $value := $fields }}
    {{- with $value }}
{{ dict $field . | toYaml }}
    {{- end }}
  {{- end }}
  {{- with .context.Values.podSpec }}
{{ toYaml . }}
  {{- end }}
{{- end -}}

{{/* Returns a pod's metadata: (dict "context" CONTEXT "values" VALUES "labels" LABELS "annotations" ANNOTATIONS) */}}
{{- define "redleader.internal.podMetadata" -}}
  {{- $labelLayers := list .context.Values.commonLabels .values.podLabels .labels -}}
  {{- $annotationLayers := list .context.Values.commonAnnotations .values.podAnnotations .annotations -}}
labels: {{- include "redleader.internal.overlay" $labelLayers | nindent 2 }}
  {{- with include "redleader.internal.overlay" $annotationLayers }}
annotations: {{- . | nindent 2 }}
  {{- end }}
{{- end -}}

{{/*
Spreads pods over Kubernetes nodes and zones where possible, so that they do not fail together. Zones use anti-affinity
instead of a second spread constraint: the scheduler ignores both constraints on a Kubernetes node that lacks either
label, and small clusters have no zones. (dict "values" VALUES "selector" LABELS "hosts" POLICY "minDomains" NUMBER)
*/}}
{{- define "redleader.internal.spread" -}}
  {{- $isDefault := kindIs "invalid" .values.topologySpreadConstraints -}}
  {{- $selector := dict "matchLabels" .selector -}}

  {{- $affinity := .values.affinity | default dict -}}
  {{- if and $isDefault (not (hasKey $affinity "podAntiAffinity")) -}}
    {{- $term := dict "topologyKey" "topology.kubernetes.io/zone" "labelSelector" $selector -}}
    {{- $preference := dict "weight" 100 "podAffinityTerm" $term -}}
    {{- $zones := dict "preferredDuringSchedulingIgnoredDuringExecution" (list $preference) -}}
    {{- $affinity = merge (dict "podAntiAffinity" $zones) $affinity -}}
  {{- end -}}
  {{- with $affinity }}
affinity: {{- toYaml . | nindent 2 }}
  {{- end }}

  {{- if $isDefault }}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: {{ .hosts }}
    {{- with .minDomains }}
    minDomains: {{ int64 . }}
    {{- end }}
    labelSelector: {{- toYaml $selector | nindent 6 }}
  {{- else if .values.topologySpreadConstraints }}
topologySpreadConstraints:
    {{- range .values.topologySpreadConstraints }}
  - {{ merge (dict) . (dict "labelSelector" $selector) | toYaml | nindent 4 | trim }}
    {{- end }}
  {{- end }}
{{- end -}}
