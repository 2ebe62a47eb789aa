{{/* Where pods run, and what else the cluster asks of them. */}}

{{/* What every pod of the chart takes from the values: (dict "context" CONTEXT "values" VALUES), of replicas or nodes. */}}
{{- define "redleader.podSettings" -}}
{{- $fields := pick .values "nodeSelector" "tolerations" "priorityClassName" -}}
enableServiceLinks: false
{{- range $field, $value := merge $fields (dict "imagePullSecrets" .context.Values.imagePullSecrets "securityContext" .values.podSecurityContext) }}
{{- with $value }}
{{ dict $field . | toYaml }}
{{- end }}
{{- end }}
{{- with .context.Values.podSpec }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{- define "redleader.nodeSelectorLabels" -}}
app.kubernetes.io/name: {{ include "redleader.labelValue" .Chart.Name | quote }}
app.kubernetes.io/instance: {{ include "redleader.labelValue" .Release.Name | quote }}
app.kubernetes.io/component: node
{{- end -}}

{{/* A pod's metadata: (dict "context" CONTEXT "values" VALUES "selector" LABELS) */}}
{{- define "redleader.podMetadata" -}}
labels: {{- include "redleader.overlay" (list .context.Values.commonLabels .values.podLabels .selector) | nindent 2 }}
{{- with include "redleader.overlay" (list .context.Values.commonAnnotations .values.podAnnotations) }}
annotations: {{- . | nindent 2 }}
{{- end }}
{{- end -}}

{{/*
Pods that fail together are no help to each other, so they are spread over hosts and zones, if possible. Zones are an
affinity: of two constraints, the scheduler drops both on machines without the label of one, and small clusters have no
zones. (dict "values" VALUES "selector" LABELS "hosts" POLICY)
*/}}
{{- define "redleader.spread" -}}
{{- $isDefault := kindIs "invalid" .values.topologySpreadConstraints -}}
{{- $selector := dict "matchLabels" .selector -}}
{{- $affinity := .values.affinity | default dict -}}
{{- if and $isDefault (not (hasKey $affinity "podAntiAffinity")) -}}
{{- $term := dict "topologyKey" "topology.kubernetes.io/zone" "labelSelector" $selector -}}
{{- $zones := dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $term)) -}}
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
    labelSelector: {{- toYaml $selector | nindent 6 }}
{{- else if .values.topologySpreadConstraints }}
topologySpreadConstraints:
  {{- range .values.topologySpreadConstraints }}
  - {{ merge (dict) . (dict "labelSelector" $selector) | toYaml | nindent 4 | trim }}
  {{- end }}
{{- end }}
{{- end -}}
