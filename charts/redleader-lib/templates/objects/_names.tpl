{{/* The names of the objects and of the lock. */}}

{{/* Truncates a name to 46 characters, which leaves room for suffixes. A hash keeps truncated names distinct. */}}
{{- define "redleader.internal.short" -}}
  {{- if gt (len .) 46 -}}
    {{- printf "%s-%s" (trunc 37 . | trimSuffix "-") (sha256sum . | trunc 8) -}}
  {{- else -}}
    {{- . | trimSuffix "-" -}}
  {{- end -}}
{{- end -}}

{{/* Returns the release and chart name without normalizing it. The lock name is derived from it. */}}
{{- define "redleader.internal.writtenName" -}}
  {{- include "redleader.values" . -}}
  {{- $default := .Release.Name -}}
  {{- if not (contains .Chart.Name .Release.Name) -}}
    {{- $default = printf "%s-%s" .Release.Name .Chart.Name -}}
  {{- end -}}
  {{- .Values.fullnameOverride | default $default | include "redleader.internal.short" -}}
{{- end -}}

{{/* Returns the name of all objects that do not use `redleader.hostName`. */}}
{{- define "redleader.fullname" -}}
  {{- regexReplaceAll "[^a-z0-9.-]+" (include "redleader.internal.writtenName" . | lower) "-" | trimAll "-." -}}
{{- end -}}

{{/*
Returns the name of Services and of the workloads behind them. It is a DNS label: it has no dots and starts with a
letter.
*/}}
{{- define "redleader.hostName" -}}
  {{- $name := include "redleader.fullname" . | replace "." "-" -}}
  {{- include "redleader.internal.short" (ternary $name (printf "r-%s" $name) (regexMatch "^[a-z]" $name)) -}}
{{- end -}}

{{/* Returns the name of the replicas' service account. */}}
{{- define "redleader.serviceAccountName" -}}
  {{- include "redleader.values" . -}}
  {{- $default := ternary (include "redleader.fullname" .) "default" .Values.serviceAccount.create -}}
  {{- .Values.serviceAccount.name | default $default -}}
{{- end -}}

{{/* Returns the lock name of the pods in the release's namespace. */}}
{{- define "redleader.lock" -}}
  {{- $default := include "redleader.internal.defaultLock" (dict "context" . "namespace" .Release.Namespace) -}}
  {{- include "redleader.internal.givenLock" . | default $default -}}
{{- end -}}

{{/* Returns the name of the Lease or the value `lock`, or nothing if the lock has the default name. */}}
{{- define "redleader.internal.givenLock" -}}
  {{- include "redleader.values" . -}}
  {{- include "redleader.internal.lease" . | default .Values.lock | default "" -}}
{{- end -}}

{{/*
Returns the default lock name on Redis nodes. It contains namespace and name, so two apps never share a lock by
accident. (dict "context" CONTEXT "namespace" NAMESPACE)
*/}}
{{- define "redleader.internal.defaultLock" -}}
  {{- printf "redleader:%s/%s" .namespace (include "redleader.internal.writtenName" .context) -}}
{{- end -}}
