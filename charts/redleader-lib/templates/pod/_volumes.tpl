{{/* Volumes and their mounts. */}}

{{- define "redleader.volumes" -}}
  {{- include "redleader.values" . -}}
  {{- include "redleader.nodesVolumes" . }}
  {{- if .Values.wrap.enabled }}
- name: redleader-bin
  emptyDir: {sizeLimit: 32Mi}
  {{- end }}
  {{- if .Values.leadershipFile }}
- name: redleader-leadership
  emptyDir: {sizeLimit: 1Mi}
  {{- end }}
  {{- if or (include "redleader.internal.publishes" .) .Values.lease.enabled .Values.app.serviceAccountToken }}
{{ include "redleader.internal.tokenVolume" . }}
  {{- end }}
{{- end -}}

{{/* Returns the volume mounts of the container that runs `redleader run`. */}}
{{- define "redleader.mounts" -}}
  {{- include "redleader.values" . -}}
  {{- include "redleader.nodesMounts" . }}
  {{- $wrappedAppNeedsToken := and .Values.wrap.enabled .Values.app.serviceAccountToken }}
  {{- if or (include "redleader.internal.publishes" .) .Values.lease.enabled $wrappedAppNeedsToken }}
{{ include "redleader.internal.tokenMount" . }}
  {{- end }}
  {{- if .Values.wrap.enabled }}
- {name: redleader-bin, mountPath: /run/redleader/bin, readOnly: true}
  {{- end }}
  {{- include "redleader.leadershipMount" . }}
  {{- with .Values.volumeMounts }}
{{ toYaml . }}
  {{- end }}
{{- end -}}

{{/* Returns the volume mount for the leadership file, for redleader's container and for any that reads the file. */}}
{{- define "redleader.leadershipMount" -}}
  {{- include "redleader.values" . -}}
  {{- with .Values.leadershipFile }}
- {name: redleader-leadership, mountPath: {{ dir . | quote }}}
  {{- end }}
{{- end -}}

{{/*
The equivalent of the automounted token volume, but valid for an hour. The API server extends automounted tokens to a
year.
*/}}
{{- define "redleader.internal.tokenVolume" -}}
- name: redleader-token
  projected:
    defaultMode: 0444
    sources:
      - serviceAccountToken: {path: token, expirationSeconds: 3600}
      - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
      - downwardAPI: {items: [{path: namespace, fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}]}
{{- end -}}

{{- define "redleader.internal.tokenMount" -}}
- {name: redleader-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
{{- end -}}
