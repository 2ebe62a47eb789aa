{{/* Short forms of the helpers that `helm create` generates. Yours need no change. */}}

{{- define "my-app.fullname" -}}
  {{- .Values.fullnameOverride | default .Release.Name -}}
{{- end -}}

{{- define "my-app.selectorLabels" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "my-app.labels" -}}
{{ include "my-app.selectorLabels" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}
