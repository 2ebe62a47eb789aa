{{/*
Turns a copy of this chart's context into the context of redleader's templates, in place. It renders nothing.
The library cannot read your templates, so this tells it about your names, your container and your Service.
*/}}
{{- define "my-app.redleader" -}}
  {{- $values := deepCopy .Values.redleader -}}
  {{- $_ := set $values "fullnameOverride" (include "my-app.fullname" .) -}}
  {{- $_ := set $values "serviceAccount" (pick .Values.serviceAccount "create" "name" "annotations") -}}
  {{- $podLabels := merge (dict "app.kubernetes.io/component" "replica") (.Values.podLabels | default dict) -}}
  {{- $_ := set $values "podLabels" $podLabels -}}

  {{- $app := pick .Values "resources" "startupProbe" "readinessProbe" "livenessProbe" "lifecycle" -}}
  {{- $_ := set $app "image" .Values.image.repository -}}
  {{- $port := dict "name" "http" "port" .Values.service.port "proxy" (($values.proxy).protocol | default "http") -}}
  {{- $_ := set $app "ports" (list $port) -}}
  {{- $_ := set $values "app" $app -}}

  {{- $labels := include "my-app.selectorLabels" . | fromYaml -}}
  {{- $_ := set . "SelectorLabels" $labels -}}
  {{- $_ := set . "Values" $values -}}
  {{- /* This applies the defaults and normalizes spellings, so read .Values only from here on. */ -}}
  {{- include "redleader.values" . -}}

  {{- /*
  A leader that gets no traffic hands over, unless every replica serves. That needs app detection, the Service's
  selector, and the label, which lets a replica read its pod.
  */ -}}
  {{- if not (include "redleader.servesOnAll" .) -}}
    {{- $_ := set .Values.publish "label" true -}}
    {{- if .Values.appReady.detect -}}
      {{- $selectsRole := eq .Values.mode "label" -}}
      {{- $selector := include "redleader.serviceSelectorEnv" (dict "labels" $labels "selectsRole" $selectsRole) -}}
      {{- $_ := set .Values "extraEnv" (concat (fromYamlArray $selector) (.Values.extraEnv | default list)) -}}
    {{- end -}}
  {{- end -}}

  {{- include "redleader.checks" . -}}
{{- end -}}
