{{/* Volumes, their mounts, and the annotation that describes them to Cluster Autoscaler. */}}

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
  {{- if or (include "redleader.publishes" .) .Values.lease.enabled .Values.app.serviceAccountToken }}
{{ include "redleader.tokenVolume" . }}
  {{- end }}
{{- end -}}

{{/* Returns the volume mounts of the container that runs `redleader run`. */}}
{{- define "redleader.mounts" -}}
  {{- include "redleader.values" . -}}
  {{- include "redleader.nodesMounts" . }}
  {{- $wrappedAppNeedsToken := and .Values.wrap.enabled .Values.app.serviceAccountToken }}
  {{- if or (include "redleader.publishes" .) .Values.lease.enabled $wrappedAppNeedsToken }}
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
{{- define "redleader.tokenVolume" -}}
- name: redleader-token
  projected:
    defaultMode: 0444
    sources:
      - serviceAccountToken: {path: token, expirationSeconds: 3600}
      - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
      - downwardAPI: {items: [{path: namespace, fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}]}
{{- end -}}

{{- define "redleader.tokenMount" -}}
- {name: redleader-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
{{- end -}}

{{/* Returns the annotation that keeps the library's emptyDir volumes from blocking Cluster Autoscaler. */}}
{{- define "redleader.podAnnotations" -}}
  {{- include "redleader.values" . -}}
  {{- $names := list -}}
  {{- range $volume := include "redleader.volumes" . | fromYamlArray -}}
    {{- if hasKey $volume "emptyDir" -}}
      {{- $names = append $names $volume.name -}}
    {{- end -}}
  {{- end -}}
  {{- include "redleader.safeToEvict" (dict "context" . "values" .Values "volumes" $names) -}}
{{- end -}}

{{/*
Returns the annotation that lets Cluster Autoscaler evict a pod with these local volumes, and with those that the user
has listed in it. (dict "context" CONTEXT "values" VALUES "volumes" NAMES)
*/}}
{{- define "redleader.safeToEvict" -}}
  {{- $key := "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" -}}
  {{- $layers := list .context.Values.commonAnnotations .values.podAnnotations -}}
  {{- $annotations := include "redleader.overlay" $layers | fromYaml -}}
  {{- if .volumes -}}
    {{- $listed := get $annotations $key | toString | splitList "," -}}
    {{- $names := concat $listed .volumes | compact | uniq -}}
    {{- printf "%s: %q" $key (join "," $names) -}}
  {{- end -}}
{{- end -}}
