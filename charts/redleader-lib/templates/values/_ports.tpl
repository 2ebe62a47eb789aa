{{/* The ports of redleader and of the app. */}}

{{- define "redleader.internal.port" -}}
  {{- regexFind "[0-9]+$" .Values.listen -}}
{{- end -}}

{{/*
Returns the app's ports as a JSON array of `name`, `port`, `servicePort`, `protocol` and `appProtocol`. It contains
`app.port`, named `app`, and the entries of `app.ports`.
*/}}
{{- define "redleader.internal.ports" -}}
  {{- $ports := list -}}
  {{- $servicePort := (.Values.service).port -}}
  {{- with .Values.app.port -}}
    {{- $ports = append $ports (dict "name" "app" "port" . "servicePort" $servicePort) -}}
  {{- end -}}
  {{- range .Values.app.ports -}}
    {{- $ports = append $ports . -}}
  {{- end -}}
  {{- toJson $ports -}}
{{- end -}}
