{{/*
Returns the Deployment's `replicas`, or nothing. Kubernetes resets the field to 1 when Helm removes it. With an
autoscaler this therefore returns the current count, unless the last manifest already omitted the field, or uses
server-side apply and no longer owns it.
*/}}
{{- define "redleader.internal.replicas" -}}
  {{- if kindIs "invalid" .Values.replicas -}}
    {{- with $running := lookup "apps/v1" "Deployment" .Release.Namespace (include "redleader.fullname" .) -}}
      {{- $isOmitted := dig "metadata" "annotations" "redleader.dev/autoscaled" "" $running -}}
      {{- range $manager := $running.metadata.managedFields -}}
        {{- /* A manager's name depends on the tool, but whichever applies the manifest owns the selector. */ -}}
        {{- $owned := dig "fieldsV1" "f:spec" dict $manager -}}
        {{- $appliesManifest := and (eq $manager.operation "Apply") (hasKey $owned "f:selector") -}}
        {{- if and $appliesManifest (not (hasKey $owned "f:replicas")) -}}
          {{- $isOmitted = true -}}
        {{- end -}}
      {{- end -}}

      {{- if not $isOmitted -}}
        {{- int64 $running.spec.replicas -}}
      {{- end -}}
    {{- end -}}
  {{- else -}}
    {{- int64 .Values.replicas -}}
  {{- end -}}
{{- end -}}
