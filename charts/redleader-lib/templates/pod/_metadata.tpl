{{/* The pod's labels and annotations. */}}

{{/* Returns the labels that the pod template needs in addition to its selector. */}}
{{- define "redleader.podLabels" -}}
  {{- include "redleader.values" . -}}
  {{- if .Values.proxy.enabled -}}
    redleader.dev/proxy: "true"
  {{- end -}}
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
  {{- include "redleader.internal.safeToEvict" (dict "context" . "values" .Values "volumes" $names) -}}
{{- end -}}

{{/*
Returns the annotation that lets Cluster Autoscaler evict a pod with these local volumes, and with those that the user
has listed in it. (dict "context" CONTEXT "values" VALUES "volumes" NAMES)
*/}}
{{- define "redleader.internal.safeToEvict" -}}
  {{- $key := "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" -}}
  {{- $layers := list .context.Values.commonAnnotations .values.podAnnotations -}}
  {{- $annotations := include "redleader.internal.overlay" $layers | fromYaml -}}
  {{- if .volumes -}}
    {{- $listed := get $annotations $key | toString | splitList "," -}}
    {{- $names := concat $listed .volumes | compact | uniq -}}
    {{- printf "%s: %q" $key (join "," $names) -}}
  {{- end -}}
{{- end -}}
