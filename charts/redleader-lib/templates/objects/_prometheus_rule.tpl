{{/* Alerts and recording rules, for the charts redleader and redleader-monitoring. */}}

{{/*
Returns the names of the rules to leave out, as a JSON list. The recording rules that end in `:bool` are parts of one
alert, and are left out with it. (dict "file" RULES_YAML "exclude" NAMES)
*/}}
{{- define "redleader.internal.excludedRules" -}}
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
{{- define "redleader.internal.prometheusRule" -}}
  {{- $thresholds := .thresholds | default dict -}}
  {{- $limits := dict
    "RedleaderFlapping" $thresholds.elections
    "RedleaderExtendMarginLow" $thresholds.lateExtends
    "RedleaderNodeQuarantined" $thresholds.quarantined
    "RedleaderClockRateSuspicious" $thresholds.clockRate -}}

  {{- /* Each of these labels tells the alerts of one rule apart, so no additional label may replace it there. */}}
  {{- $ownLabels := dict "RedleaderNodesColocated" "statefulset" "RedleaderWorkStalled" "work" -}}

  {{- $excluded := include "redleader.internal.excludedRules" . | fromJsonArray -}}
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
          {{- with get $ownLabels $name -}}
            {{- $_ := unset $labels . -}}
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
