{{/* Returns the name of the chart's objects. A long name is shortened, and ends in a hash to remain unique. */}}
{{- define "redleader-monitoring.fullname" -}}
  {{- $name := printf "%s-%s" .Release.Name .Chart.Name -}}
  {{- if .Values.fullnameOverride -}}
    {{- $name = .Values.fullnameOverride -}}
  {{- else if contains .Chart.Name .Release.Name -}}
    {{- $name = .Release.Name -}}
  {{- end -}}

  {{- if gt (len $name) 52 -}}
    {{- printf "%s-%s" (trunc 43 $name | trimSuffix "-") (sha256sum $name | trunc 8) -}}
  {{- else -}}
    {{- $name | trimSuffix "-" -}}
  {{- end -}}
{{- end -}}

{{/*
Adds the keys that the library's templates need to a values section: (dict "context" CONTEXT "section" SECTION)
*/}}
{{- define "redleader-monitoring.complete" -}}
  {{- $namespace := .section.namespace | default .context.Release.Namespace -}}
  {{- $release := set (deepCopy .context.Release) "Namespace" $namespace -}}
  {{- $_ := set .section "context" (set (omit .context "Release") "Release" $release) -}}

  {{- $_ := set .section "name" (include "redleader-monitoring.fullname" .context) -}}
  {{- $_ := set .section "clusterLabel" .context.Values.clusterLabel -}}
  {{- $_ := set .section "commonLabels" .context.Values.commonLabels -}}
  {{- $labels := include "redleader.internal.overlay" (list .section.commonLabels .section.labels) | fromYaml -}}
  {{- $_ := set .section "labels" $labels -}}
{{- end -}}
