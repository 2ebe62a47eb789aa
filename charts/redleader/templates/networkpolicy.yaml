{{- include "redleader.values" . -}}
{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "redleader.metadata" (dict "context" . "name" (include "redleader.fullname" .)) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "redleader.selectorLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    {{- with include "redleader.internal.ports" . | fromJsonArray }}
    - ports:
        {{- range . }}
        - {port: {{ int64 .port }}, protocol: {{ .protocol | default "TCP" }}}
        {{- end }}
    {{- end }}
    {{- with include "redleader.internal.openProxyPorts" . | fromJsonArray }}
    - ports:
        {{- range . }}
        - {port: {{ . }}, protocol: TCP}
        {{- end }}
    # The peer port has no authentication.
    - ports: [{port: {{ include "redleader.internal.peerPort" $ }}, protocol: TCP}]
      from:
        - podSelector:
            matchLabels: {{- include "redleader.selectorLabels" $ | nindent 14 }}
    {{- end }}
    # By number: some network plugins do not resolve the names of a native sidecar's ports.
    - ports: [{port: {{ include "redleader.internal.port" . }}, protocol: TCP}]
      {{- with .Values.networkPolicy.from }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}

  {{- if include "redleader.internal.ownNodes" . }}
---
# Restricts access to the Redis nodes, because any client that can write the lock's keys controls the election.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
    {{- $name := include "redleader.internal.nodesName" . }}
metadata: {{- include "redleader.metadata" (dict "context" . "name" $name) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "redleader.internal.nodeSelectorLabels" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: redis, protocol: TCP}]
      from:
        - podSelector:
            matchLabels: {{- include "redleader.selectorLabels" . | nindent 14 }}
        - podSelector:
            matchLabels: {{- include "redleader.internal.hookPodLabels" . | nindent 14 }}
        {{- with .Values.networkPolicy.nodesFrom }}
          {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- end }}
{{- end }}
