{{/*
The parts of a pod. A chart of your own takes them so:
  spec:
    automountServiceAccountToken: false
    serviceAccountName: {{ include "redleader.serviceAccountName" $ctx }}
    terminationGracePeriodSeconds: {{ include "redleader.terminationGracePeriodSeconds" $ctx }}
    {{- include "redleader.readinessGates" $ctx | nindent 4 }}
    initContainers: {{- include "redleader.sidecar" $ctx | nindent 6 }}
    volumes: {{- include "redleader.volumes" $ctx | nindent 6 }}
*/}}

{{- define "redleader.terminationGracePeriodSeconds" -}}
{{- $needed := include "redleader.terminationNeeded" . | int64 -}}
{{- $given := .Values.terminationGracePeriodSeconds | int64 -}}
{{- if lt $given $needed -}}
{{- fail (printf "terminationGracePeriodSeconds %d is less than %d, which drain, stopTimeout %s (or handoverDelay %s) and the end of an election with ttl %s can take together: raise it to %d, or lower those" $given $needed .Values.stopTimeout (include "redleader.handoverDelay" .) .Values.ttl $needed) -}}
{{- end -}}
{{- $given -}}
{{- end -}}

{{/* Probes, ports and the hook of whichever container runs `redleader run`. */}}
{{- define "redleader.probes" -}}
ports:
  - {name: redleader, containerPort: {{ include "redleader.port" . }}, protocol: TCP}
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
{{- if include "redleader.hasTraffic" . }}
# Once a second, and the first failure counts: a standby must not get requests for longer than that.
readinessProbe:
  httpGet: {path: {{ ternary "/routez" "/readyz" (eq (include "redleader.mode" .) "label") }}, port: redleader}
  periodSeconds: 1
  timeoutSeconds: 1
  failureThreshold: 1
{{- end }}
# A replica that is going wins nothing any more; it keeps what it holds until the app beside it is gone.
lifecycle:
  preStop:
    exec:
      command: [{{ include "redleader.binary" . }}, drain]
{{- end -}}

{{- define "redleader.binary" -}}{{ ternary "/run/redleader/bin/redleader" "/redleader" .Values.wrap.enabled }}{{- end -}}

{{- define "redleader.mounts" -}}
{{- include "redleader.nodesMounts" . }}
{{- if or (include "redleader.publishes" .) (and .Values.wrap.enabled .Values.app.serviceAccountToken) }}
{{ include "redleader.tokenMount" . }}
{{- end }}
{{- if .Values.wrap.enabled }}
- {name: redleader-bin, mountPath: /run/redleader/bin, readOnly: true}
{{- end }}
{{- include "redleader.leadershipMount" . }}
{{- with .Values.volumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/* Where the leadership file is: for redleader's container, and for yours that reads it. */}}
{{- define "redleader.leadershipMount" -}}
{{- with .Values.leadershipFile }}
- {name: redleader-leadership, mountPath: {{ dir . | quote }}}
{{- end }}
{{- end -}}

{{/*
The entry of initContainers: the sidecar, which starts before the app and ends after it, or under wrap.enabled the
container that puts the binary where the app's container finds it.
*/}}
{{- define "redleader.sidecar" -}}
{{- if .Values.wrap.enabled }}
- name: redleader-install
  {{- include "redleader.imageLines" . | nindent 2 }}
  args: [install, /run/redleader/bin]
  volumeMounts:
    - {name: redleader-bin, mountPath: /run/redleader/bin}
{{- else }}
{{- $besideApp := set (omit . "RedleaderDetect") "RedleaderDetect" (include "redleader.detect" .) }}
- {{ include "redleader.container" $besideApp | nindent 2 | trim }}
  # Native: the app gets SIGTERM first, and leadership is extended until it is gone.
  restartPolicy: Always
{{- end }}
{{- end -}}

{{- define "redleader.imageLines" -}}
image: {{ include "redleader.image" . | quote }}
{{- with .Values.image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
{{- with .Values.securityContext }}
securityContext: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.resources }}
resources: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* A container with redleader in it, for the sidecar, or for a pod that has nothing else. */}}
{{- define "redleader.container" -}}
name: redleader
{{ include "redleader.imageLines" . }}
args: [run]
env: {{- include "redleader.env" . | nindent 2 }}
{{ include "redleader.probes" . }}
{{- with include "redleader.mounts" . | trim }}
volumeMounts: {{- . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "redleader.volumes" -}}
{{- include "redleader.nodesVolumes" . }}
{{- if .Values.wrap.enabled }}
- name: redleader-bin
  emptyDir: {sizeLimit: 32Mi}
{{- end }}
{{- if .Values.leadershipFile }}
- name: redleader-leadership
  emptyDir: {sizeLimit: 1Mi}
{{- end }}
{{- if or (include "redleader.publishes" .) .Values.app.serviceAccountToken }}
{{ include "redleader.tokenVolume" . }}
{{- end }}
{{- end -}}

{{/* What an automatic token is made of, for an hour: the API server makes automatic ones last for a year. */}}
{{- define "redleader.tokenVolume" -}}
- name: redleader-token
  projected:
    defaultMode: 0444
    sources:
      - serviceAccountToken: {path: token, expirationSeconds: 3600}
      - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
      - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
{{- end -}}

{{- define "redleader.tokenMount" -}}
- {name: redleader-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
{{- end -}}
