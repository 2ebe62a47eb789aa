{{/* Grafana dashboards, for the charts redleader and redleader-monitoring. */}}

{{/*
Returns the objects of all dashboards. Takes the `dashboards` values of redleader-monitoring, plus context, name, files,
optionally clusterLabel, and owner if several releases install copies.
*/}}
{{- define "redleader.internal.dashboards" -}}
  {{- /*
  Grafana's sidecar writes the files of all releases to one folder. If the names were the same, uninstalling one release
  would delete the dashboards of the others.
  */}}
  {{- $ending := "" -}}
  {{- with .owner -}}
    {{- $ending = sha256sum . | trunc 8 | printf "-%s" -}}
  {{- end -}}

  {{- $annotations := merge (dict) (.annotations | default dict) -}}
  {{- if and .folder .folderAnnotation -}}
    {{- $annotations = merge $annotations (dict .folderAnnotation .folder) -}}
  {{- end -}}

  {{- $hasOperator := .context.Capabilities.APIVersions.Has "grafana.integreatly.org/v1beta1/GrafanaDashboard" -}}
  {{- $operator := .operator | default dict -}}
  {{- $selector := dict -}}
  {{- with $operator.instanceSelector -}}
    {{- $selector = dict "matchLabels" . -}}
  {{- end -}}

  {{- range $path, $_ := .files.Glob "**dashboards/*.json" }}
    {{- $board := base $path | trimSuffix ".json" }}
    {{- $name := printf "%s-%s" $.name $board }}
    {{- $text := $.files.Get $path }}

    {{- /* In selectors, groupings, functions, legends and columns, but not the variable $cluster. */}}
    {{- range $place := list "{%s=" "(%s, " ", %s)" "\\\"%s\\\"" "{{%s}}" "\"%s\": " }}
      {{- $text = replace (printf $place "cluster") (printf $place ($.clusterLabel | default "cluster")) $text }}
    {{- end }}
    {{- with $.owner }}
      {{- $text = regexReplaceAll "(\"uid\": \"|/d/)redleader-[a-z]+" $text (printf "${0}%s" $ending) }}
      {{- $text = regexReplaceAll "(\"title\": \"redleader / [A-Za-z]+)\"" $text (printf "${1} (%s)\"" .) }}
    {{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "redleader.metadata"
    (dict "context" $.context "name" $name "labels" $.labels "annotations" $annotations) | nindent 2 }}
data:
  redleader-{{ $board }}{{ $ending }}.json: |
    {{- $text | nindent 4 }}

    {{- if ternary $hasOperator $operator.enabled (kindIs "invalid" $operator.enabled) }}
      {{- $object := $name }}
      {{- if and $hasOperator (not $.owner) }}
        {{- $object = include "redleader.internal.nameForSelector"
          (dict "name" $name "namespace" $.context.Release.Namespace "selector" $selector) }}
      {{- end }}
---
apiVersion: grafana.integreatly.org/v1beta1
kind: GrafanaDashboard
metadata:
  {{- include "redleader.metadata"
    (dict "context" $.context "name" $object "labels" $.commonLabels) | nindent 2 }}
spec:
  allowCrossNamespaceImport: true
  {{- with $.folder }}
  folder: {{ . | quote }}
  {{- end }}
  instanceSelector: {{ toJson $selector }}
  configMapRef: {name: {{ $name | quote }}, key: redleader-{{ $board }}{{ $ending }}.json}
    {{- end }}
  {{- end }}
{{- end -}}

{{/* Returns a GrafanaDashboard's name. Its selector is immutable, so a new selector needs a new name. */}}
{{- define "redleader.internal.nameForSelector" -}}
  {{- $other := printf "%s-%s" .name (toJson .selector | sha256sum | trunc 8) -}}
  {{- $found := lookup "grafana.integreatly.org/v1beta1" "GrafanaDashboard" .namespace .name -}}
  {{- $changes := and $found (ne (toJson ($found.spec).instanceSelector) (toJson .selector)) -}}
  {{- if or $changes (lookup "grafana.integreatly.org/v1beta1" "GrafanaDashboard" .namespace $other) -}}
    {{- $other -}}
  {{- else -}}
    {{- .name -}}
  {{- end -}}
{{- end -}}
