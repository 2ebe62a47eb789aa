{{/*
The Deployment's `replicas`, or nothing. Kubernetes resets the field to 1 when Helm removes it. So under an autoscaler it
repeats the number that runs, unless the last manifest had none, or is applied by the server and has lost the field.
*/}}
{{- define "redleader.replicas" -}}
{{- if kindIs "invalid" .Values.replicas -}}
{{- with lookup "apps/v1" "Deployment" .Release.Namespace (include "redleader.fullname" .) -}}
{{- $isLeft := dig "metadata" "annotations" "redleader.dev/autoscaled" "" . -}}
{{- range .metadata.managedFields -}}
{{- $owned := dig "fieldsV1" "f:spec" dict . -}}
{{- if and (eq .operation "Apply") (hasKey $owned "f:selector") (not (hasKey $owned "f:replicas")) }}{{ $isLeft = true }}{{ end -}}
{{- end -}}
{{- if not $isLeft }}{{ int64 .spec.replicas }}{{ end -}}
{{- end -}}
{{- else }}{{ int64 .Values.replicas }}{{ end -}}
{{- end -}}
