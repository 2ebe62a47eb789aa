{{/* Rejects `rules` values that would have no effect or would suppress an alert without anyone noticing. */}}
{{- define "redleader-monitoring.checkRules" -}}
  {{- $names := list -}}
  {{- $alerts := list -}}
  {{- $excluded := include "redleader.internal.excludedRules" . | fromJsonArray -}}
  {{- range (fromYaml .file).groups -}}
    {{- range $rule := .rules -}}
      {{- $name := .alert | default .record -}}
      {{- $names = append $names $name -}}
      {{- with .alert -}}
        {{- $alerts = append $alerts . -}}
      {{- end -}}
      {{- range $excluded -}}
        {{- $usedRecords := regexFindAll "\\w+:[\\w:]+" $rule.expr -1 -}}
        {{- if and (has . $usedRecords) (not (has $name $excluded)) -}}
          {{- fail (printf "rules.exclude: %s needs %s; leave out both or none" $name .) -}}
        {{- end -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}

  {{- range $excluded -}}
    {{- if not (has . $names) -}}
      {{- fail (printf "rules.exclude: there is no rule %s; the rules are %s" . (join ", " $names)) -}}
    {{- end -}}
  {{- end -}}

  {{- range $key := list "severity" "for" -}}
    {{- range $name, $_ := get $ $key | default dict -}}
      {{- if not (has $name $alerts) -}}
        {{- fail (printf "rules.%s: there is no alert %s; the alerts are %s" $key $name (join ", " $alerts)) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}

  {{- $groupings := regexFindAll "by \\([^)]*\\)" .file -1 | join "" | replace "by (cluster" .clusterLabel -}}
  {{- /* `statefulset` and `work` are allowed, because the one alert that needs each keeps its own value. */ -}}
  {{- range $label := without (regexFindAll "\\w+" $groupings -1) "statefulset" "work" -}}
    {{- if hasKey ($.additionalRuleLabels | default dict) $label -}}
      {{- fail (print "rules.additionalRuleLabels." $label ": the rules tell alerts apart by this label, "
        "and Prometheus drops all alerts of a rule if two have the same labels; "
        "route by a label of your own, such as team, and name a cluster in externalLabels of Prometheus") -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
