{{/*
Object names and labels. Every template in this library takes a context that holds redleader's values. That is `.` in
charts/redleader, and in another chart:
  (dict "Values" .Values.redleader "Release" .Release "Chart" .Chart "Capabilities" .Capabilities)
A chart whose workload has its own selector adds "SelectorLabels".
*/}}

{{/* Truncates a name to 46 characters, which leaves room for suffixes. A hash keeps truncated names distinct. */}}
{{- define "redleader.short" -}}
  {{- if gt (len .) 46 -}}
    {{- printf "%s-%s" (trunc 37 . | trimSuffix "-") (sha256sum . | trunc 8) -}}
  {{- else -}}
    {{- . | trimSuffix "-" -}}
  {{- end -}}
{{- end -}}

{{/* Returns the release and chart name without normalizing it. The lock name is derived from it. */}}
{{- define "redleader.writtenName" -}}
  {{- include "redleader.values" . -}}
  {{- $default := .Release.Name -}}
  {{- if not (contains .Chart.Name .Release.Name) -}}
    {{- $default = printf "%s-%s" .Release.Name .Chart.Name -}}
  {{- end -}}
  {{- .Values.fullnameOverride | default $default | include "redleader.short" -}}
{{- end -}}

{{/* Returns the name of all objects that do not use `redleader.hostName`. */}}
{{- define "redleader.fullname" -}}
  {{- regexReplaceAll "[^a-z0-9.-]+" (include "redleader.writtenName" . | lower) "-" | trimAll "-." -}}
{{- end -}}

{{/*
Returns the name of Services and of the workloads behind them. It is a DNS label: it has no dots and starts with a
letter.
*/}}
{{- define "redleader.hostName" -}}
  {{- $name := include "redleader.fullname" . | replace "." "-" -}}
  {{- include "redleader.short" (ternary $name (printf "r-%s" $name) (regexMatch "^[a-z]" $name)) -}}
{{- end -}}

{{/* Converts text to a valid label value. */}}
{{- define "redleader.labelValue" -}}
  {{- regexReplaceAll "[^A-Za-z0-9_.-]" (toString .) "_" | trunc 63 | trimAll "-_." -}}
{{- end -}}

{{/* Merges maps into YAML; later maps take precedence: (list MAP…) */}}
{{- define "redleader.overlay" -}}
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
app.kubernetes.io/name: {{ include "redleader.labelValue" .Chart.Name | quote }}
app.kubernetes.io/instance: {{ include "redleader.labelValue" .Release.Name | quote }}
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
      {{- $_ := set $labels $key (include "redleader.labelValue" .) -}}
    {{- end -}}
  {{- end -}}

  {{- include "redleader.overlay" (list .Values.commonLabels $labels) -}}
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
labels: {{- include "redleader.overlay" (list (include "redleader.labels" .context | fromYaml) .labels) | nindent 2 }}
  {{- with include "redleader.overlay" (list .context.Values.commonAnnotations .annotations) }}
annotations: {{- . | nindent 2 }}
  {{- end }}
{{- end -}}

{{/* Returns the name of the replicas' service account. */}}
{{- define "redleader.serviceAccountName" -}}
  {{- include "redleader.values" . -}}
  {{- $default := ternary (include "redleader.fullname" .) "default" .Values.serviceAccount.create -}}
  {{- .Values.serviceAccount.name | default $default -}}
{{- end -}}

{{/* Returns the lock name. The default contains namespace and name, so two apps never share a lock by accident. */}}
{{- define "redleader.lock" -}}
  {{- include "redleader.values" . -}}
  {{- $default := printf "redleader:%s/%s" .Release.Namespace (include "redleader.writtenName" .) -}}
  {{- include "redleader.lease" . | default .Values.lock | default $default -}}
{{- end -}}
