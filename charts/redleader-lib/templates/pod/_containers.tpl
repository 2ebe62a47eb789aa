{{/* redleader's containers in a pod spec. examples/chart shows how to use them in your own chart. */}}

{{/*
Returns the initContainers entry. It is the sidecar, which starts before the app and stops after it. With wrap.enabled
it is an init container that copies the binary to a volume shared with the app.
*/}}
{{- define "redleader.sidecar" -}}
  {{- include "redleader.values" . -}}
  {{- if .Values.wrap.enabled }}
- name: redleader-install
  {{- include "redleader.internal.imageLines" (dict "context" . "runsProxy" false) | nindent 2 }}
  args: [install, /run/redleader/bin]
  volumeMounts:
    - {name: redleader-bin, mountPath: /run/redleader/bin}
  {{- else }}
    {{- /* The binary rejects a bare 1 as ambiguous. */}}
    {{- $detect := regexReplaceAll "^1$" (include "redleader.internal.detect" .) "1," }}
    {{- $activity := ternary "the proxy runs" "the lock is extended" .Values.proxy.enabled }}
- {{ include "redleader.internal.runContainer" (dict "context" . "detect" $detect) | nindent 2 | trim }}
  # A native sidecar: the app gets SIGTERM first, and {{ $activity }} until the app has exited.
  restartPolicy: Always
  {{- end }}
{{- end -}}

{{/* Returns redleader as a regular container, which has no app to detect. */}}
{{- define "redleader.container" -}}
  {{- include "redleader.values" . -}}
  {{- include "redleader.internal.runContainer" (dict "context" . "detect" "") -}}
{{- end -}}

{{/*
Returns the container that runs `redleader run`. "detect" is the app detection setting, or empty for none.
(dict "context" CONTEXT "detect" SETTING)
*/}}
{{- define "redleader.internal.runContainer" -}}
name: redleader
{{ include "redleader.internal.imageLines" (dict "context" .context "runsProxy" .context.Values.proxy.enabled) }}
args: [run]
env: {{- include "redleader.internal.runEnv" (dict "context" .context "detect" .detect) | nindent 2 }}
{{ include "redleader.probes" .context }}
  {{- with include "redleader.mounts" .context | trim }}
volumeMounts: {{- . | nindent 2 }}
  {{- end }}
{{- end -}}

{{/*
Returns the fields that all containers with redleader's image have. One that runs the proxy needs more resources.
(dict "context" CONTEXT "runsProxy" BOOLEAN)
*/}}
{{- define "redleader.internal.imageLines" -}}
  {{- $values := .context.Values -}}
image: {{ include "redleader.internal.image" .context | quote }}
  {{- with $values.image.pullPolicy }}
imagePullPolicy: {{ . }}
  {{- end }}
  {{- with $values.securityContext }}
securityContext: {{- toYaml . | nindent 2 }}
  {{- end }}

  {{- $resources := dict }}
  {{- if .runsProxy }}
    {{- $resources = include "redleader.internal.proxyResources" .context | fromJson }}
  {{- else }}
    {{- $resources = include "redleader.internal.resources" (dict "values" $values) | fromJson }}
  {{- end }}
  {{- with $resources }}
resources: {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end -}}

{{/* Returns the ports, probes and preStop hook of the container that runs `redleader run`. */}}
{{- define "redleader.probes" -}}
  {{- include "redleader.values" . -}}
ports:
  - {name: redleader, containerPort: {{ include "redleader.internal.port" . }}, protocol: TCP}
  {{- if .Values.proxy.enabled }}
  - {name: redleader-peer, containerPort: {{ include "redleader.internal.peerPort" . }}, protocol: TCP}
  {{- end }}
  {{- if .Values.wrap.enabled }}
    {{- include "redleader.containerPorts" . | nindent 2 }}
  {{- end }}
startupProbe:
  httpGet: {path: /livez, port: redleader}
  periodSeconds: 1
  timeoutSeconds: 1
  failureThreshold: 60
livenessProbe:
  httpGet: {path: /livez, port: redleader}
  periodSeconds: 5
  timeoutSeconds: 2
  failureThreshold: 3

  {{- if include "redleader.internal.routesToLeader" . }}
    {{- $path := ternary "/routez" "/readyz" (empty (include "redleader.internal.isGated" .)) }}
    {{- if include "redleader.internal.staysReady" . }}
      {{- $path = quote "/readyz?stayReady" }}
    {{- end }}
# Probes every second and fails at once, so that a former leader stops receiving requests quickly.
readinessProbe:
  httpGet: {path: {{ $path }}, port: redleader}
  periodSeconds: 1
  timeoutSeconds: 1
  failureThreshold: 1
  {{- end }}

  {{- $drain := list (include "redleader.binary" .) "drain" }}
  {{- if .Values.proxy.enabled }}
    {{- $drain = append $drain "--handover" }}
# A terminating replica hands over first, and forwards requests until the Service has removed the pod.
  {{- else }}
# A terminating replica stops campaigning, but keeps a lock that it holds until its app has exited.
  {{- end }}
lifecycle:
  preStop:
    exec:
      command: [{{ join ", " $drain }}]
{{- end -}}

{{- define "redleader.binary" -}}
  {{- include "redleader.values" . -}}
  {{- ternary "/run/redleader/bin/redleader" "/redleader" .Values.wrap.enabled -}}
{{- end -}}
