{{- $running := include "redleader.internal.running" . | fromJson -}}
{{- /* The hook finds the leader as the only Ready pod. Pods in mode `all` must publish their label themselves. */ -}}
{{- $mayRunGated := has ($running.mode | default "") (list "" "readiness" "gate") -}}
{{- $switchesToLabel := and (eq (include "redleader.internal.mode" .) "label") $mayRunGated -}}
{{- $isNeeded := and $switchesToLabel (include "redleader.internal.ports" . | fromJsonArray) -}}
{{- /* The admission policy forbids the pods' own service account to give another pod the leader role. */}}
{{- $isForbidden := and .Values.admissionPolicy.enabled (not .Values.serviceAccount.create) -}}

{{- if and .Values.labelLeader.enabled $isNeeded (not $isForbidden) .Values.rbac.create }}
  {{- $selector := list -}}
  {{- range $key, $value := include "redleader.selectorLabels" . | fromYaml -}}
    {{- $selector = append $selector (printf "%s=%s" $key $value) -}}
  {{- end -}}

  {{- $hookPod := dict
    "context" .
    "name" (print (include "redleader.fullname" .) "-label")
    "hook" "pre-upgrade"
    "rules" `- {apiGroups: [""], resources: [pods], verbs: [list, patch]}`
    "seconds" 180
    "withoutRedis" true -}}
  {{- include "redleader.internal.hookAccess" $hookPod }}
---
# The Service is about to select the leader by a label that pods in other modes lack. This Job labels the current leader,
# so that it receives requests until the rollout replaces it. If rendered without cluster access, it may do nothing.
{{ include "redleader.internal.hookJob" $hookPod }}
      containers:
        - name: redleader
          {{- include "redleader.internal.imageLines" (dict "context" . "runsProxy" false) | nindent 10 }}
          args: {{- list "label-leader" "--selector" (join "," $selector) | toJson | nindent 12 }}
          volumeMounts: {{- include "redleader.internal.tokenMount" . | nindent 12 }}
{{- end }}
