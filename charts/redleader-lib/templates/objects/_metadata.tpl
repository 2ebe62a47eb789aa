{{/* The objects' labels and annotations. */}}

{{/* Converts text to a valid label value. */}}
{{- define "redleader.internal.labelValue" -}}
  {{- regexReplaceAll "[^A-Za-z0-9_.-]" (toString .) "_" | trunc 63 | trimAll "-_." -}}
{{- end -}}

{{/* Merges maps into YAML; later maps take precedence: (list MAP…) */}}
{{- define "redleader.internal.overlay" -}}
  {{- $all := dict -}}
  {{- range $map := . -}}
    {{- range $key, $value := $map -}}
      {{- $_ := set $all $key $value -}}
    {{- end -}}
  {{- end -}}

  {{- if $all -}}
    {{- toYaml $all -}}
  {{- end -}}
{{- end -}}

{{/*
Returns the labels that select the workload's pods. A workload's selector is immutable, so an existing chart passes its
own in the context, as a map or as YAML text.
*/}}
{{- define "redleader.selectorLabels" -}}
  {{- if hasKey . "SelectorLabels" -}}
    {{- $isText := kindIs "string" .SelectorLabels -}}
    {{- $text := ternary (toString .SelectorLabels) (toYaml .SelectorLabels) $isText | trim -}}
    {{- $labels := fromYaml $text -}}
    {{- if or (not $labels) (hasKey $labels "Error") (hasKey $labels "matchLabels") -}}
      {{- fail (print
        "SelectorLabels in redleader's context must be the labels under your workload's "
        "spec.selector.matchLabels, as a map or as YAML text") -}}
    {{- end -}}
    {{- $text -}}
  {{- else -}}
app.kubernetes.io/name: {{ include "redleader.internal.labelValue" .Chart.Name | quote }}
app.kubernetes.io/instance: {{ include "redleader.internal.labelValue" .Release.Name | quote }}
app.kubernetes.io/component: replica
  {{- end -}}
{{- end -}}

{{/* Returns the labels of every object. */}}
{{- define "redleader.labels" -}}
  {{- $labels := dict "app.kubernetes.io/managed-by" .Release.Service -}}
  {{- $texts := dict
    "app.kubernetes.io/name" .Chart.Name
    "app.kubernetes.io/instance" .Release.Name
    "app.kubernetes.io/version" .Chart.AppVersion
    "helm.sh/chart" (printf "%s-%s" .Chart.Name .Chart.Version) -}}
  {{- range $key, $text := $texts -}}
    {{- with $text -}}
      {{- $_ := set $labels $key (include "redleader.internal.labelValue" .) -}}
    {{- end -}}
  {{- end -}}

  {{- include "redleader.internal.overlay" (list .Values.commonLabels $labels) -}}
{{- end -}}

{{/*
Returns an object's metadata: (dict "context" CONTEXT "name" NAME). Optional keys are "labels", "annotations", and
"global" for a cluster-scoped object.
*/}}
{{- define "redleader.metadata" -}}
name: {{ .name | quote }}
  {{- if not .global }}
namespace: {{ .context.Release.Namespace | quote }}
  {{- end }}
  {{- $commonLabels := include "redleader.labels" .context | fromYaml }}
labels: {{- include "redleader.internal.overlay" (list $commonLabels .labels) | nindent 2 }}
  {{- with include "redleader.internal.overlay" (list .context.Values.commonAnnotations .annotations) }}
annotations: {{- . | nindent 2 }}
  {{- end }}
{{- end -}}
