{{- $running := include "redleader.running" . | fromJson -}}
{{- $isLabel := and (eq (include "redleader.mode" .) "label") (ne (toString $running.mode) "label") (gt (len (include "redleader.ports" . | fromJsonArray)) 0) -}}
{{- /* That policy keeps the pods' own account from giving another pod a role. */}}
{{- $isKept := and .Values.admissionPolicy.enabled (not .Values.serviceAccount.create) -}}
{{- if and .Values.labelLeader.enabled $isLabel (not $isKept) (include "redleader.asksForWorkload" .) }}
{{- $errand := dict "context" . "name" (printf "%s-label" (include "redleader.fullname" .)) "hook" "pre-upgrade" "isApart" true -}}
{{- $selector := list -}}
{{- range $key, $value := include "redleader.selectorLabels" . | fromYaml }}{{ $selector = append $selector (printf "%s=%s" $key $value) }}{{ end }}
{{- include "redleader.errandAccess" (set $errand "rules" "- {apiGroups: [\"\"], resources: [pods], verbs: [list, patch]}") }}
---
# The Service is about to select the leader by its label, which pods of another mode do not have. So the leader of now gets
# it, and keeps its requests until the rollout replaces it. Rendered without access to the cluster, it may find nothing to do.
{{ include "redleader.errandJob" (set $errand "seconds" 180) }}
      containers:
        - name: redleader
          {{- include "redleader.imageLines" . | nindent 10 }}
          args: {{- list "label-leader" "--selector" (join "," $selector) | toJson | nindent 12 }}
          volumeMounts: {{- include "redleader.tokenMount" . | nindent 12 }}
{{- end }}
