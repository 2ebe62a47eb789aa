{{- include "redleader.values" . -}}
{{- $selector := include "redleader.selectorLabels" . | fromYaml -}}
{{- $podLabels := merge (include "redleader.podLabels" . | fromYaml) $selector -}}
{{- $annotations := include "redleader.overlay" (list .Values.deploymentAnnotations (include "redleader.listAnnotations" . | fromYaml)) | fromYaml -}}
{{- $replicas := include "redleader.replicas" . -}}
{{- if not $replicas }}{{ $_ := set $annotations "redleader.dev/autoscaled" "true" }}{{ end -}}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "redleader.metadata" (dict "context" . "name" (include "redleader.fullname" .) "annotations" $annotations) | nindent 2 }}
spec:
  {{- with $replicas }}
  replicas: {{ . }}
  {{- end }}
  {{- if not (kindIs "invalid" .Values.revisionHistoryLimit) }}
  revisionHistoryLimit: {{ int64 .Values.revisionHistoryLimit }}
  {{- end }}
  {{- with include "redleader.rollout" . | trim }}
  {{- . | nindent 2 }}
  {{- end }}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata: {{- include "redleader.podMetadata" (dict "context" . "values" .Values "labels" $podLabels "annotations" (include "redleader.podAnnotations" . | fromYaml)) | nindent 6 }}
    spec:
      serviceAccountName: {{ include "redleader.serviceAccountName" . | quote }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: {{ include "redleader.terminationGracePeriodSeconds" . }}
      {{- with include "redleader.readinessGates" . | trim }}
      {{- . | nindent 6 }}
      {{- end }}
      {{- include "redleader.podSettings" (dict "context" . "values" .Values) | nindent 6 }}
      {{- include "redleader.spread" (dict "values" .Values "selector" $selector "hosts" "ScheduleAnyway") | trim | nindent 6 }}
      {{- if or .Values.app.image .Values.initContainers }}
      initContainers:
        {{- /* The user's init containers run first, so the replica cannot lead until they finish. */}}
        {{- with .Values.initContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- if .Values.app.image }}
        {{- include "redleader.sidecar" . | trim | nindent 8 }}
        {{- end }}
      {{- end }}
      containers:
        - {{ include (ternary "redleader.container" "redleader.app" (empty .Values.app.image)) . | nindent 10 | trim }}
        {{- with .Values.extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with printf "%s\n%s" (include "redleader.volumes" .) (empty .Values.volumes | ternary "" (toYaml .Values.volumes)) | trim }}
      volumes: {{- . | nindent 8 }}
      {{- end }}
