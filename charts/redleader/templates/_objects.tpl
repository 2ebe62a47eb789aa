{{/*
An object of the user's: an object whose texts may be templates, as JSON, or the text of one. In an object, each text is
evaluated for itself, so that it stays text whatever comes out. (dict "context" CONTEXT "value" VALUE)
*/}}
{{- define "redleader.evaluated" -}}
{{- $text := include "redleader.evaluatedJson" . -}}
{{- if kindIs "string" .value }}{{ $text = printf "[%s]" $text | fromJsonArray | first }}{{ end -}}
{{- if (fromYaml $text).Error }}{{ fail "extraObjects must list objects of Kubernetes, or their YAML as text" }}{{ end -}}
{{- $text -}}
{{- end -}}

{{- define "redleader.evaluatedJson" -}}
{{- $context := .context -}}
{{- if kindIs "map" .value -}}
{{- $members := list -}}
{{- range $key, $value := .value -}}
{{- $members = append $members (printf "%s: %s" (toJson (tpl $key $context)) (include "redleader.evaluatedJson" (dict "context" $context "value" $value))) -}}
{{- end -}}
{ {{- join ", " $members -}} }
{{- else if kindIs "slice" .value -}}
{{- $items := list -}}
{{- range .value }}{{ $items = append $items (include "redleader.evaluatedJson" (dict "context" $context "value" .)) }}{{ end -}}
[ {{- join ", " $items -}} ]
{{- else if kindIs "string" .value -}}
{{- tpl .value $context | toJson -}}
{{- else -}}
{{- toJson .value -}}
{{- end -}}
{{- end -}}
