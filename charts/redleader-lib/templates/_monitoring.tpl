{{/* Alerts and dashboards, for the charts redleader and redleader-monitoring. */}}

{{/*
Returns the names of the rules to leave out, as a JSON list. The recording rules that end in `:bool` are parts of one
alert, and are left out with it. (dict "file" RULES_YAML "exclude" NAMES)
*/}}
{{- define "redleader.excludedRules" -}}
  {{- $excluded := .exclude | default list -}}
  {{- range (fromYaml .file).groups -}}
    {{- range .rules -}}
      {{- if has (.alert | default "") $excluded -}}
        {{- $parts := regexFindAll "\\w+:\\w+:bool" .expr -1 -}}
        {{- $excluded = concat $excluded $parts -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
  {{- toJson $excluded -}}
{{- end -}}

{{/*
Returns a PrometheusRule. Takes the `rules` values of redleader-monitoring, plus context, name, file (the text of
rules.yaml) and optionally clusterLabel.
*/}}
{{- define "redleader.prometheusRule" -}}
  {{- $thresholds := .thresholds | default dict -}}
  {{- $limits := dict
    "RedleaderFlapping" $thresholds.elections
    "RedleaderExtendMarginLow" $thresholds.lateExtends
    "RedleaderNodeQuarantined" $thresholds.quarantined
    "RedleaderClockRateSuspicious" $thresholds.clockRate -}}

  {{- $excluded := include "redleader.excludedRules" . | fromJsonArray -}}
  {{- $groups := list -}}
  {{- range (fromYaml .file).groups -}}
    {{- $rules := list -}}
    {{- range .rules -}}
      {{- $name := .alert | default .record -}}
      {{- if not (has $name $excluded) -}}
        {{- $expr := .expr -}}
        {{- with $.clusterLabel -}}
          {{- $expr = $expr | replace "(cluster, " (printf "(%s, " .) | replace "(cluster)" (printf "(%s)" .) -}}
        {{- end -}}

        {{- /* Each of these expressions ends with its threshold. */}}
        {{- range $alert, $limit := $limits -}}
          {{- if and (eq $alert $name) (not (kindIs "invalid" $limit)) -}}
            {{- $expr = regexReplaceAll "> [0-9.]+\\s*$" $expr (printf "> %v\n" $limit) -}}
          {{- end -}}
        {{- end -}}
        {{- with $thresholds.missedHours -}}
          {{- $expr = $expr | replace "time() - 86400" (printf "time() - %d" (mul . 3600)) -}}
        {{- end -}}

        {{- $rule := set . "expr" $expr -}}
        {{- if .alert -}}
          {{- with get ($.for | default dict) $name -}}
            {{- $_ := set $rule "for" . -}}
          {{- end -}}
          {{- $labels := merge (dict) ($.additionalRuleLabels | default dict) .labels -}}
          {{- if eq $name "RedleaderNodesColocated" -}}
            {{- /* This label tells the alerts of two releases apart. */ -}}
            {{- $_ := unset $labels "statefulset" -}}
          {{- end -}}
          {{- with get ($.severity | default dict) $name -}}
            {{- $_ := set $labels "severity" . -}}
          {{- end -}}

          {{- $annotations := merge (dict) ($.additionalRuleAnnotations | default dict) .annotations -}}
          {{- with $.runbookUrl -}}
            {{- $_ := set $annotations "runbook_url" (printf "%s/docs/runbooks/%s.md" (trimSuffix "/" .) $name) -}}
          {{- end -}}
          {{- $rule = merge (dict "labels" $labels "annotations" $annotations) $rule -}}
        {{- end -}}
        {{- $rules = append $rules $rule -}}
      {{- end -}}
    {{- end -}}
    {{- $groups = append $groups (dict "name" .name "interval" .interval "rules" $rules) -}}
  {{- end -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "redleader.metadata" . | nindent 2 }}
spec:
  groups: {{- toYaml $groups | nindent 4 }}
{{- end -}}

{{/*
Returns the objects of all dashboards. Takes the `dashboards` values of redleader-monitoring, plus context, name, files,
optionally clusterLabel, and owner if several releases install copies.
*/}}
{{- define "redleader.dashboards" -}}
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
        {{- $object = include "redleader.nameForSelector"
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
{{- define "redleader.nameForSelector" -}}
  {{- $other := printf "%s-%s" .name (toJson .selector | sha256sum | trunc 8) -}}
  {{- $found := lookup "grafana.integreatly.org/v1beta1" "GrafanaDashboard" .namespace .name -}}
  {{- $changes := and $found (ne (toJson ($found.spec).instanceSelector) (toJson .selector)) -}}
  {{- if or $changes (lookup "grafana.integreatly.org/v1beta1" "GrafanaDashboard" .namespace $other) -}}
    {{- $other -}}
  {{- else -}}
    {{- .name -}}
  {{- end -}}
{{- end -}}
