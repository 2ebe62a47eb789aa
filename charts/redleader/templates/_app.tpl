{{/* Returns the app's container. It runs alongside the sidecar, or with redleader as its first process. */}}
{{- define "redleader.internal.app" -}}
name: app
  {{- $imageParts := dict "context" . "image" .Values.app.image "digest" .Values.app.imageDigest }}
image: {{ include "redleader.internal.imageOf" $imageParts | quote }}
  {{- range $field := list "imagePullPolicy" "securityContext" "resources" "envFrom" }}
    {{- with get $.Values.app $field }}
{{ dict $field . | toYaml }}
    {{- end }}
  {{- end }}

  {{- if .Values.wrap.enabled }}
command: [{{ include "redleader.binary" . }}, run, --]
args: {{- concat .Values.app.command (.Values.app.args | default list) | toYaml | nindent 2 }}
    {{- $wrapperEnv := include "redleader.env" . | fromYamlArray }}
env: {{- include "redleader.mergedEnv" (list $wrapperEnv .Values.app.env) | trim | nindent 2 }}
{{ include "redleader.probes" . }}
  {{- else }}
    {{- include "redleader.appProbes" . }}
    {{- range $field := list "command" "args" }}
      {{- with get $.Values.app $field }}
{{ dict $field . | toYaml }}
      {{- end }}
    {{- end }}

    {{- /* The sidecar's URL, which serves /readyz, /leader and the fencing token. */}}
    {{- $port := include "redleader.internal.port" . }}
    {{- $url := dict "name" "REDLEADER_URL" "value" (printf "http://127.0.0.1:%s" $port) }}
env: {{- include "redleader.mergedEnv" (list (list $url) .Values.app.env) | trim | nindent 2 }}
    {{- with include "redleader.containerPorts" . | trim }}
ports: {{- . | nindent 2 }}
    {{- end }}
  {{- end }}

  {{- with include "redleader.internal.appMounts" . | trim }}
volumeMounts: {{- . | nindent 2 }}
  {{- end }}
{{- end -}}

{{/* Returns the volume mounts of the app's container. */}}
{{- define "redleader.internal.appMounts" -}}
  {{- if .Values.wrap.enabled }}
    {{- include "redleader.mounts" . }}
  {{- else }}
    {{- include "redleader.leadershipMount" . }}
    {{- if .Values.app.serviceAccountToken }}
{{ include "redleader.internal.tokenMount" . }}
    {{- end }}
  {{- end }}
  {{- with .Values.app.volumeMounts }}
{{ toYaml . }}
  {{- end }}
{{- end -}}
