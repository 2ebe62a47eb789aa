{{/*
Turns a copy of this chart's context into the context of redleader's templates, in place. It renders nothing.
The library cannot read your templates, so this tells it about your names, your container and your Service.
*/}}
{{- define "my-app.redleader" -}}
  {{- $values := deepCopy .Values.redleader -}}
  {{- $_ := set $values "fullnameOverride" (include "my-app.fullname" .) -}}
  {{- $_ := set $values "serviceAccount" (pick .Values.serviceAccount "create" "name" "annotations") -}}

  {{- $app := pick .Values "resources" "startupProbe" "readinessProbe" "livenessProbe" -}}
  {{- $_ := set $app "image" .Values.image.repository -}}
  {{- $_ := set $app "ports" (list (dict "name" "http" "port" .Values.service.port "proxy" "http")) -}}
  {{- $_ := set $values "app" $app -}}

  {{- /* The label lets a replica read its pod. */ -}}
  {{- $_ := set $values "publish" (merge (dict "label" true) ($values.publish | default dict)) -}}
  {{- $_ := required "set redleader.mode to label or readiness" $values.mode -}}

  {{- $labels := include "my-app.selectorLabels" . | fromYaml -}}
  {{- $_ := set . "SelectorLabels" $labels -}}
  {{- $_ := set . "Values" $values -}}
  {{- /* This applies the defaults and normalizes spellings, so read .Values only from here on. */ -}}
  {{- include "redleader.values" . -}}

  {{- /* With the Service's selector, a leader that gets no traffic hands over. That needs app detection. */ -}}
  {{- if .Values.appReady.detect -}}
    {{- $selectsRole := eq .Values.mode "label" -}}
    {{- $selector := include "redleader.serviceSelectorEnv" (dict "labels" $labels "selectsRole" $selectsRole) -}}
    {{- $_ := set .Values "extraEnv" (concat (fromYamlArray $selector) (.Values.extraEnv | default list)) -}}
  {{- end -}}

  {{- include "redleader.checks" . -}}
{{- end -}}
