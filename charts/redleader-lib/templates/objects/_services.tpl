{{/*
The Service over all replicas, and the headless Service for the peer port. Ingress controllers drop a terminating
endpoint at once, so the leader's Service is empty for them whenever the leader's pod is deleted.
*/}}

{{/* Returns a Service's `ports`. It takes a list in the form of `redleader.internal.ports`. */}}
{{- define "redleader.internal.servicePorts" -}}
  {{- range . }}
- name: {{ .name | quote }}
  port: {{ .servicePort | default .port | int64 }}
  targetPort: {{ .name | quote }}
  protocol: {{ .protocol | default "TCP" }}
  {{- with .appProtocol }}
  appProtocol: {{ . | quote }}
  {{- end }}
  {{- end }}
{{- end -}}

{{/* True if a Service is headless. It takes the Service's spec, which may be null. */}}
{{- define "redleader.internal.isHeadless" -}}
  {{- if contains `"None"` (pick (. | default dict) "clusterIP" "clusterIPs" | toJson) -}}
    true
  {{- end -}}
{{- end -}}

{{/* Returns the name of the Service over all replicas. */}}
{{- define "redleader.internal.replicasServiceName" -}}
  {{- include "redleader.hostName" . }}-replicas
{{- end -}}

{{/*
Returns the Service over all replicas. It outlasts the upgrade that turns the proxy off, so that an ingress controller
can leave it first.
*/}}
{{- define "redleader.replicasService" -}}
  {{- include "redleader.values" . -}}
  {{- $ports := include "redleader.internal.portsToProxy" . | fromJsonArray -}}
  {{- if and $ports (include "redleader.internal.openProxyPorts" . | fromJsonArray) }}
    {{- $service := .Values.replicasService }}
    {{- $spec := $service.spec | default dict }}
    {{- range $field := list "selector" "ports" "type" }}
      {{- if hasKey $spec $field }}
        {{- $message :=
          "replicasService.spec.%s is managed by the chart: use replicasService.type, service.port and app.ports" }}
        {{- fail (printf $message $field) }}
      {{- end }}
    {{- end }}
    {{- if include "redleader.internal.isHeadless" $spec }}
      {{- fail (print
        "replicasService.spec.clusterIP cannot be None, because clients of a headless Service connect to the "
        "app's own port, also on standbys: leave it out") }}
    {{- end }}

    {{- $name := include "redleader.internal.replicasServiceName" . }}
    {{- $ipFamilies := pick ((.Values.service).spec | default dict) "ipFamilies" "ipFamilyPolicy" }}
# Every replica forwards to the leader. On a pod without the proxy, the port's name would lead to a standby's app.
apiVersion: v1
kind: Service
metadata:
  {{- include "redleader.metadata"
    (dict "context" . "name" $name "labels" $service.labels "annotations" $service.annotations) | nindent 2 }}
spec:
  type: {{ $service.type }}
  {{- with include "redleader.internal.overlay" (list $ipFamilies $spec) }}
  {{- . | nindent 2 }}
  {{- end }}
  selector:
    {{- include "redleader.selectorLabels" . | nindent 4 }}
    redleader.dev/proxy: "true"
  ports: {{- include "redleader.internal.servicePorts" $ports | trim | nindent 4 }}
  {{- end }}
{{- end -}}

{{/* Returns the headless Service for the peer port, if new or running pods have the proxy. */}}
{{- define "redleader.peerService" -}}
  {{- if include "redleader.internal.openProxyPorts" . | fromJsonArray }}
    {{- $port := include "redleader.internal.peerPort" . }}
    {{- $name := printf "%s-peers" (include "redleader.hostName" .) }}
# A service mesh with strict mTLS allows connections to a pod's address only on ports that a headless Service lists.
apiVersion: v1
kind: Service
metadata: {{- include "redleader.metadata" (dict "context" . "name" $name) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "redleader.selectorLabels" . | nindent 4 }}
  ports: [{name: redleader-peer, port: {{ $port }}, targetPort: {{ $port }}, protocol: TCP, appProtocol: tcp}]
  {{- end }}
{{- end -}}
