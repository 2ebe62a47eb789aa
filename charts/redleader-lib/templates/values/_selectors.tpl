{{/* Matches the selectors of other objects against the replicas' pods. */}}

{{/*
Returns a JSON array with the labels of a new pod in each role. In your own chart, the library knows only those of the
selector and of `podLabels`.
*/}}
{{- define "redleader.internal.podLabelSets" -}}
  {{- $selector := include "redleader.selectorLabels" . | fromYaml -}}
  {{- $ownLabels := include "redleader.podLabels" . | fromYaml -}}
  {{- $layers := list .Values.commonLabels .Values.podLabels $selector $ownLabels -}}
  {{- $labels := include "redleader.internal.overlay" $layers | fromYaml -}}

  {{- if include "redleader.internal.publishesLabel" . -}}
    {{- $leader := merge (dict "redleader.dev/role" "leader") $labels -}}
    {{- $standby := merge (dict "redleader.dev/role" "standby") $labels -}}
    {{- list $leader $standby | toJson -}}
  {{- else -}}
    {{- list $labels | toJson -}}
  {{- end -}}
{{- end -}}

{{/* True if a LabelSelector matches labels. An empty one matches all. (dict "selector" SELECTOR "labels" LABELS) */}}
{{- define "redleader.internal.selects" -}}
  {{- $selector := .selector | default dict -}}
  {{- $expressions := $selector.matchExpressions | default list -}}
  {{- range $key, $value := $selector.matchLabels -}}
    {{- $expressions = append $expressions (dict "key" $key "operator" "In" "values" (list $value)) -}}
  {{- end -}}

  {{- $matches := true -}}
  {{- range $expression := $expressions -}}
    {{- $exists := hasKey $.labels $expression.key -}}
    {{- $isIn := and $exists (has (get $.labels $expression.key | toString) ($expression.values | default list)) -}}
    {{- $results := dict "In" $isIn "NotIn" (not $isIn) "Exists" $exists "DoesNotExist" (not $exists) -}}
    {{- $matches = and $matches (get $results $expression.operator) -}}
  {{- end -}}

  {{- if $matches -}}
    true
  {{- end -}}
{{- end -}}

{{/* True if a LabelSelector matches a replica in any role. (dict "context" CONTEXT "selector" SELECTOR) */}}
{{- define "redleader.internal.selectsReplica" -}}
  {{- $matches := false -}}
  {{- range $labels := include "redleader.internal.podLabelSets" .context | fromJsonArray -}}
    {{- if include "redleader.internal.selects" (dict "selector" $.selector "labels" $labels) -}}
      {{- $matches = true -}}
    {{- end -}}
  {{- end -}}

  {{- if $matches -}}
    true
  {{- end -}}
{{- end -}}
