{{/*
Converts a YAML value to a CEL expression. {cel: EXPRESSION} is inserted unchanged. The members of a CEL literal must
have one type, so each is wrapped in `dyn`.
*/}}
{{- define "redleader-injector.cel" -}}
  {{- if hasKey (ternary . dict (kindIs "map" .)) "cel" -}}
    {{- .cel -}}
  {{- else if kindIs "map" . -}}
    {{- $members := list -}}
    {{- range $key, $value := . -}}
      {{- $members = append $members (printf "%s: dyn(%s)" (toJson $key) (include "redleader-injector.cel" $value)) -}}
    {{- end -}}
    {{- printf "{%s}" (join ", " $members) -}}
  {{- else if kindIs "slice" . -}}
    {{- $items := list -}}
    {{- range . -}}
      {{- $items = append $items (printf "dyn(%s)" (include "redleader-injector.cel" .)) -}}
    {{- end -}}
    {{- printf "[%s]" (join ", " $items) -}}
  {{- else -}}
    {{- toJson . -}}
  {{- end -}}
{{- end -}}
