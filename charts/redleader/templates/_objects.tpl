{{/*
Renders an item of `extraObjects`, which is an object or its YAML text. In an object, each string is evaluated as a
separate template, so that the result remains a string. (dict "context" CONTEXT "value" VALUE)
*/}}
{{- define "redleader.internal.evaluated" -}}
  {{- $text := include "redleader.internal.evaluatedJson" . -}}
  {{- if kindIs "string" .value -}}
    {{- /* Helm decodes a JSON string only inside an array or an object. */ -}}
    {{- $text = printf "[%s]" $text | fromJsonArray | first -}}
  {{- end -}}

  {{- if (fromYaml $text).Error -}}
    {{- fail "extraObjects must list objects of Kubernetes, or their YAML as text" -}}
  {{- end -}}
  {{- $text -}}
{{- end -}}

{{/* Returns a value as JSON, with its keys and strings evaluated. (dict "context" CONTEXT "value" VALUE) */}}
{{- define "redleader.internal.evaluatedJson" -}}
  {{- $context := .context -}}
  {{- if kindIs "map" .value -}}
    {{- $members := list -}}
    {{- range $key, $value := .value -}}
      {{- $keyJson := tpl $key $context | toJson -}}
      {{- $valueJson := include "redleader.internal.evaluatedJson" (dict "context" $context "value" $value) -}}
      {{- $members = append $members (printf "%s: %s" $keyJson $valueJson) -}}
    {{- end -}}
    {{- printf "{%s}" (join ", " $members) -}}
  {{- else if kindIs "slice" .value -}}
    {{- $items := list -}}
    {{- range $item := .value -}}
      {{- $itemJson := include "redleader.internal.evaluatedJson" (dict "context" $context "value" $item) -}}
      {{- $items = append $items $itemJson -}}
    {{- end -}}
    {{- printf "[%s]" (join ", " $items) -}}
  {{- else if kindIs "string" .value -}}
    {{- tpl .value $context | toJson -}}
  {{- else -}}
    {{- toJson .value -}}
  {{- end -}}
{{- end -}}
