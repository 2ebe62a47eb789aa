{{/*
The proxy. A port's name moves from the app's port to its proxy port. Kubernetes resolves a Service's named targetPort
for each pod, so one rollout can turn the proxy on or off.
*/}}

{{/* Returns the port on which the proxies of the replicas connect to each other. */}}
{{- define "redleader.peerPort" -}}
  9798
{{- end -}}

{{/* Returns a JSON array of strings: the ports of redleader, the app, its probes and the pod's other containers. */}}
{{- define "redleader.usedPorts" -}}
  {{- $appPorts := include "redleader.ports" . | fromJsonArray -}}
  {{- $handlers := pick .Values.app "startupProbe" "readinessProbe" "livenessProbe" "lifecycle" -}}
  {{- $declared := list $appPorts .Values.extraContainers .Values.initContainers $handlers -}}

  {{- $used := list (include "redleader.port" . | atoi | toString) -}}
  {{- range regexFindAll `"(port|containerPort)":\d+` (toJson $declared) -1 -}}
    {{- $used = append $used (regexFind `\d+` .) -}}
  {{- end -}}
  {{- toJson $used -}}
{{- end -}}

{{/* Returns `redleader.ports` without those that have `proxy: none`. */}}
{{- define "redleader.portsToProxy" -}}
  {{- $ports := list -}}
  {{- range include "redleader.ports" . | fromJsonArray -}}
    {{- if ne (toString .proxy) "none" -}}
      {{- $ports = append $ports . -}}
    {{- end -}}
  {{- end -}}
  {{- toJson $ports -}}
{{- end -}}

{{/*
Returns `redleader.portsToProxy` with three more fields: `proxy` (http or tcp), `proxyPort`, and `direct`, which is the
name of the app's own port. The array is empty without the proxy.
*/}}
{{- define "redleader.proxiedPorts" -}}
  {{- include "redleader.values" . -}}
  {{- $ports := ternary (include "redleader.portsToProxy" . | fromJsonArray) list .Values.proxy.enabled -}}
  {{- $used := include "redleader.usedPorts" . | fromJsonArray -}}

  {{- $free := list -}}
  {{- range $offset := until (add (len $ports) (len $used) | int) -}}
    {{- $candidate := add 9080 $offset -}}
    {{- if not (has (toString $candidate) $used) -}}
      {{- $free = append $free $candidate -}}
    {{- end -}}
  {{- end -}}

  {{- range $index, $port := $ports -}}
    {{- $isHttp := has (toString .appProtocol | lower) (list "http" "kubernetes.io/ws") -}}
    {{- $default := ternary "http" "tcp" $isHttp -}}
    {{- if and $.Values.app.port (eq $index 0) -}}
      {{- $default = $.Values.proxy.protocol -}}
    {{- end -}}

    {{- $_ := set $port "proxy" (.proxy | default $default) -}}
    {{- $_ := set $port "proxyPort" (index $free $index) -}}
    {{- $_ := set $port "direct" (ternary "app-direct" (printf "direct-%d" (int64 .port)) (eq .name "app")) -}}
  {{- end -}}
  {{- toJson $ports -}}
{{- end -}}

{{/*
Returns the proxy's environment variables.
The pod's address is not named POD_IP: a user's own POD_IP would replace it further down the list, where the reference
is not expanded. The binary accepts brackets around an IPv4 address too.
*/}}
{{- define "redleader.proxyEnv" -}}
  {{- $routes := list -}}
  {{- range include "redleader.proxiedPorts" . | fromJsonArray -}}
    {{- $routes = append $routes (printf "%s:%d=%d" .proxy (int64 .proxyPort) (int64 .port)) -}}
  {{- end -}}

  {{- if $routes }}
- name: POD_PEER_IP
  valueFrom: {fieldRef: {fieldPath: status.podIP}}
- {name: REDLEADER_PEER_ADDRESS, value: "[$(POD_PEER_IP)]:{{ include "redleader.peerPort" . }}"}
- {name: REDLEADER_PROXY, value: {{ join "," $routes | quote }}}

    {{- $proxy := .Values.proxy }}
    {{- $optional := dict
      "PROXY_MAX_CONNECTIONS" $proxy.maxConnections
      "PROXY_DRAIN_TIMEOUT" $proxy.drainTimeout
      "PROXY_STARTUP_CHECK" $proxy.startupCheck
      "ROUTING_DELAY" $proxy.routingDelay }}
    {{- range $variable, $value := $optional }}
      {{- if $value }}
- {name: REDLEADER_{{ $variable }}, value: {{ quote $value }}}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end -}}

{{/*
Returns the app's probes and lifecycle hooks. With the proxy, their named ports become the app's own ports, and a
preStop hook delays the app's SIGTERM until the handover has ended. With wrap.enabled it returns nothing, because the
container has those of `redleader.probes`, and the app's probes are in `redleader.env`.
*/}}
{{- define "redleader.appProbes" -}}
  {{- include "redleader.values" . -}}
  {{- $app := deepCopy .Values.app -}}
  {{- if .Values.proxy.enabled -}}
    {{- $hooks := $app.lifecycle | default dict -}}
    {{- $handlers := list $app.startupProbe $app.readinessProbe $app.livenessProbe $hooks.postStart $hooks.preStop -}}
    {{- range $handler := compact $handlers -}}
      {{- range $action := list $handler.httpGet $handler.tcpSocket | compact -}}
        {{- range include "redleader.ports" $ | fromJsonArray -}}
          {{- if eq .name (toString $action.port) -}}
            {{- $_ := set $action "port" (int64 .port) -}}
          {{- end -}}
        {{- end -}}
      {{- end -}}
    {{- end -}}

    {{- /* By number: a hook cannot refer to another container's port by name. */ -}}
    {{- $drained := dict "httpGet" (dict "path" "/drained" "port" (include "redleader.port" . | atoi)) -}}
    {{- $_ := set $app "lifecycle" (set $hooks "preStop" ($hooks.preStop | default $drained)) -}}
  {{- end -}}

  {{- if not .Values.wrap.enabled }}
    {{- range $field := list "startupProbe" "readinessProbe" "livenessProbe" "lifecycle" }}
      {{- with get $app $field }}
{{ dict $field . | toYaml }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end -}}

{{/*
Returns the proxy ports of the new and the running pods as a JSON array. Old pods keep serving during the upgrade that
turns the proxy off.
*/}}
{{- define "redleader.openProxyPorts" -}}
  {{- $ports := (include "redleader.running" . | fromJson).proxyPorts | default list -}}
  {{- range include "redleader.proxiedPorts" . | fromJsonArray -}}
    {{- $ports = append $ports (int64 .proxyPort | toString) -}}
  {{- end -}}
  {{- $ports | uniq | sortAlpha | toJson -}}
{{- end -}}

{{/* Returns the headless Service for the peer port, if new or running pods have the proxy. */}}
{{- define "redleader.peerService" -}}
  {{- if include "redleader.openProxyPorts" . | fromJsonArray }}
    {{- $port := include "redleader.peerPort" . }}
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
