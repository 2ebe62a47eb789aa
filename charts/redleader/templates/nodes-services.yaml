{{- include "redleader.values" . -}}
{{- if include "redleader.internal.ownNodes" . }}
  {{- $name := include "redleader.internal.nodesName" . }}
  {{- $selector := include "redleader.internal.nodeSelectorLabels" . | fromYaml }}
# The StatefulSet's headless Service.
apiVersion: v1
kind: Service
metadata: {{- include "redleader.metadata" (dict "context" . "name" $name) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- toYaml $selector | nindent 4 }}
  ports: [{name: redis, port: 6379, targetPort: redis}]

  {{- range $index := until (int .Values.nodes.count) }}
    {{- $serviceName := printf "%s-node-%d" (include "redleader.hostName" $) $index }}
---
# One Service per Redis node. Its IP survives rescheduling, so a stale DNS cache cannot cost a vote.
apiVersion: v1
kind: Service
metadata: {{- include "redleader.metadata" (dict "context" $ "name" $serviceName) | nindent 2 }}
spec:
  publishNotReadyAddresses: true
  selector:
    {{- toYaml $selector | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $index }}
  ports: [{name: redis, port: 6379, targetPort: redis}]
  {{- end }}
{{- end }}
