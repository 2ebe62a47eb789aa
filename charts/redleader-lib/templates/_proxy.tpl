{{/*
The proxy. A port's name moves from the app's port to its proxy port. Kubernetes resolves a Service's named targetPort
for each pod, so one rollout can turn the proxy on or off.
*/}}

{{- define "redleader.peerPort" -}}9798{{- end -}}

{{/* Returns, as a JSON array of strings, the ports of redleader, the app, its probes and the pod's other containers. */}}
{{- define "redleader.usedPorts" -}}
{{- $declared := list (include "redleader.ports" . | fromJsonArray) .Values.extraContainers .Values.initContainers (pick .Values.app "startupProbe" "readinessProbe" "livenessProbe" "lifecycle") -}}
{{- $used := list (include "redleader.port" . | atoi | toString) -}}
{{- range regexFindAll `"(port|containerPort)":\d+` (toJson $declared) -1 }}{{ $used = append $used (regexFind `\d+` .) }}{{ end -}}
{{- toJson $used -}}
{{- end -}}

{{/* Returns `redleader.ports` without those that have `proxy: none`. */}}
{{- define "redleader.portsToProxy" -}}
{{- $ports := list -}}
{{- range include "redleader.ports" . | fromJsonArray }}{{ if ne (toString .proxy) "none" }}{{ $ports = append $ports . }}{{ end }}{{ end -}}
{{- toJson $ports -}}
{{- end -}}

{{/*
Returns `redleader.portsToProxy` with three more fields: `proxy` (http or tcp), `proxyPort`, and `direct`, which is the
name of the app's own port. The array is empty without the proxy.
*/}}
{{- define "redleader.proxiedPorts" -}}{{- include "redleader.values" . -}}
{{- $ports := ternary (include "redleader.portsToProxy" . | fromJsonArray) list .Values.proxy.enabled -}}
{{- $used := include "redleader.usedPorts" . | fromJsonArray -}}
{{- $free := list -}}
{{- range until (add (len $ports) (len $used) | int) }}{{ if not (has (add 9080 . | toString) $used) }}{{ $free = append $free (add 9080 .) }}{{ end }}{{ end -}}
{{- range $at, $port := $ports -}}
{{- $default := ternary "http" "tcp" (has (toString .appProtocol | lower) (list "http" "kubernetes.io/ws")) -}}
{{- if and $.Values.app.port (eq $at 0) }}{{ $default = $.Values.proxy.protocol }}{{ end -}}
{{- $_ := set . "proxy" (.proxy | default $default) -}}
{{- $_ := set . "proxyPort" (index $free $at) -}}
{{- $_ := set . "direct" (ternary "app-direct" (printf "direct-%d" (int64 .port)) (eq .name "app")) -}}
{{- end -}}
{{- toJson $ports -}}
{{- end -}}

{{/*
The pod's address is not named POD_IP: a user's own POD_IP would replace it further down the list, where the reference
is not expanded. The binary accepts brackets around an IPv4 address too.
*/}}
{{- define "redleader.proxyEnv" -}}
{{- $routes := list -}}
{{- range include "redleader.proxiedPorts" . | fromJsonArray }}{{ $routes = append $routes (printf "%s:%d=%d" .proxy (int64 .proxyPort) (int64 .port)) }}{{ end -}}
{{- if $routes }}
- name: POD_PEER_IP
  valueFrom: {fieldRef: {fieldPath: status.podIP}}
- {name: REDLEADER_PEER_ADDRESS, value: "[$(POD_PEER_IP)]:{{ include "redleader.peerPort" . }}"}
- {name: REDLEADER_PROXY, value: {{ join "," $routes | quote }}}
{{- $proxy := .Values.proxy }}
{{- range $variable, $value := dict "PROXY_MAX_CONNECTIONS" $proxy.maxConnections "PROXY_DRAIN_TIMEOUT" $proxy.drainTimeout "PROXY_STARTUP_CHECK" $proxy.startupCheck "ROUTING_DELAY" $proxy.routingDelay }}
{{- if $value }}
- {name: REDLEADER_{{ $variable }}, value: {{ quote $value }}}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{/*
Returns the app's probes and lifecycle hooks. With the proxy, their named ports become the app's own ports, and a preStop
hook delays the app's SIGTERM until the handover has ended. With wrap.enabled it returns nothing, because the container
has those of `redleader.probes`, and the app's probes are in `redleader.env`.
*/}}
{{- define "redleader.appProbes" -}}{{- include "redleader.values" . -}}
{{- $app := deepCopy .Values.app -}}
{{- if .Values.proxy.enabled -}}
{{- $hooks := $app.lifecycle | default dict -}}
{{- range $handler := list $app.startupProbe $app.readinessProbe $app.livenessProbe $hooks.postStart $hooks.preStop | compact -}}
{{- range $action := list .httpGet .tcpSocket | compact -}}
{{- range include "redleader.ports" $ | fromJsonArray }}{{ if eq .name (toString $action.port) }}{{ $_ := set $action "port" (int64 .port) }}{{ end }}{{ end -}}
{{- end -}}
{{- end -}}
{{- /* By number: a hook cannot refer to another container's port by name. */ -}}
{{- $drained := dict "httpGet" (dict "path" "/drained" "port" (include "redleader.port" . | atoi)) -}}
{{- $_ := set $app "lifecycle" (set $hooks "preStop" ($hooks.preStop | default $drained)) -}}
{{- end -}}
{{- range $field := ternary list (list "startupProbe" "readinessProbe" "livenessProbe" "lifecycle") .Values.wrap.enabled }}
{{- with get $app $field }}
{{ dict $field . | toYaml }}
{{- end }}
{{- end }}
{{- end -}}

{{/*
Returns `redleader.resources` with the proxy's defaults. A template cannot tell whether the memory limit of 32Mi comes
from values.yaml, from an older release's values or from the user, so it always counts as the default.
*/}}
{{- define "redleader.proxyResources" -}}
{{- $requests := dict "cpu" "100m" "memory" "32Mi" -}}
{{- $limits := dict "cpu" "500m" "memory" "512Mi" -}}
{{- $own := deepCopy (.Values.resources | default dict) -}}
{{- if eq (toString ($own.limits).memory) "32Mi" }}{{ $_ := set $own.limits "memory" $limits.memory }}{{ end -}}
{{- range $key := .Values.defaultRequests -}}
{{- $limit := get ($own.limits | default dict) $key -}}
{{- $_ := set $own.requests $key (ternary $limit (get $requests $key) (include "redleader.isBelow" (list $limit (get $requests $key)) | eq "true")) -}}
{{- end -}}
{{- /* The CPU limit, if one is needed, follows a small app's limit down to the default request. */ -}}
{{- $appCpu := ((.Values.app.resources).limits).cpu -}}
{{- if include "redleader.isBelow" (list $appCpu $limits.cpu) -}}
{{- $_ := set $limits "cpu" (ternary $requests.cpu $appCpu (include "redleader.isBelow" (list $appCpu $requests.cpu) | eq "true")) -}}
{{- end -}}
{{- $values := set (omit .Values "resources") "resources" $own -}}
{{- /* Only a Guaranteed pod gains from requests as high as the limits. */ -}}
{{- if not (include "redleader.isGuaranteed" (.Values.app.resources | default dict)) }}{{ $_ := set $values "defaultRequests" list }}{{ end -}}
{{- include "redleader.resources" (dict "values" $values "defaultLimits" $limits) -}}
{{- end -}}

{{/* True if a container's resources allow the QoS class Guaranteed. */}}
{{- define "redleader.isGuaranteed" -}}
{{- $isGuaranteed := true -}}
{{- range $key := list "cpu" "memory" -}}
{{- $limit := get ($.limits | default dict) $key -}}
{{- if or (not $limit) (include "redleader.isBelow" (list (get ($.requests | default dict) $key) $limit)) }}{{ $isGuaranteed = false }}{{ end -}}
{{- end -}}
{{- if $isGuaranteed }}true{{ end -}}
{{- end -}}

{{/* True if the first quantity is known and less than the second: (list QUANTITY QUANTITY) */}}
{{- define "redleader.isBelow" -}}
{{- $amount := first . | include "redleader.quantity" | float64 -}}
{{- if and (gt $amount 0.0) (lt $amount (last . | include "redleader.quantity" | float64)) }}true{{ end -}}
{{- end -}}

{{/*
Returns the proxy ports of the new and the running pods as a JSON array. Old pods keep serving during the upgrade that
turns the proxy off.
*/}}
{{- define "redleader.openProxyPorts" -}}
{{- $ports := (include "redleader.running" . | fromJson).proxyPorts | default list -}}
{{- range include "redleader.proxiedPorts" . | fromJsonArray }}{{ $ports = append $ports (int64 .proxyPort | toString) }}{{ end -}}
{{- $ports | uniq | sortAlpha | toJson -}}
{{- end -}}

{{- define "redleader.peerService" -}}
{{- if include "redleader.openProxyPorts" . | fromJsonArray }}
{{- $port := include "redleader.peerPort" . }}
# A service mesh with strict mTLS allows connections to a pod's address only on ports that a headless Service lists.
apiVersion: v1
kind: Service
metadata: {{- include "redleader.metadata" (dict "context" . "name" (printf "%s-peers" (include "redleader.hostName" .))) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "redleader.selectorLabels" . | nindent 4 }}
  ports: [{name: redleader-peer, port: {{ $port }}, targetPort: {{ $port }}, protocol: TCP, appProtocol: tcp}]
{{- end }}
{{- end -}}

{{- define "redleader.checkProxy" -}}
{{- $ports := include "redleader.proxiedPorts" . | fromJsonArray -}}
{{- $peer := include "redleader.peerPort" . -}}
{{- $preStop := (.Values.app.lifecycle).preStop -}}
{{- if not $ports -}}
{{- fail "proxy.enabled needs a port to forward requests to: set app.port or app.ports, with at least one port that does not have proxy: none" -}}
{{- else if ne (include "redleader.mode" .) "label" -}}
{{- fail (printf "proxy.enabled cannot be used in mode %s, where the Service has no endpoint during a handover: set mode=label" (include "redleader.mode" .)) -}}
{{- else if include "redleader.mayLackLeaseOrProxy" . -}}
{{- fail (printf "proxy.enabled needs redleader 0.4.0 or newer, and image.tag is %s: remove the tag, or set image.digest if this image has --proxy" .Values.image.tag) -}}
{{- else if eq (include "redleader.port" . | atoi | toString) $peer -}}
{{- fail (printf "listen uses port %s, which is the peer port with proxy.enabled: set listen to another one, such as :9799" $peer) -}}
{{- else if has $peer (include "redleader.usedPorts" . | fromJsonArray) -}}
{{- fail (printf "port %s is the peer port with proxy.enabled: use another one in app.port, app.ports, the app's probes and the pod's other containers" $peer) -}}
{{- else if and $preStop (not (contains "/drained" (toJson $preStop))) -}}
{{- fail "app.lifecycle.preStop would replace the hook that keeps the app running during a handover with proxy.enabled: remove it, or begin its command with a request to /drained, such as: wget -qO- $REDLEADER_URL/drained" -}}
{{- else if eq (toString ((.Values.service).spec).clusterIP) "None" -}}
{{- fail "service.spec.clusterIP None cannot be used with proxy.enabled, because clients of a headless Service connect to the app's own port: leave it out" -}}
{{- end -}}
{{- range $key := list "drainTimeout" "routingDelay" "startupCheck" -}}
{{- if and (get $.Values.proxy $key) (include "redleader.isImageBefore" (dict "context" $ "minor" 5)) -}}
{{- fail (printf "proxy.%s needs redleader 0.5.0 or newer, and image.tag is %s: remove the tag or the value" $key $.Values.image.tag) -}}
{{- end -}}
{{- end -}}
{{- if and (hasPrefix "exec:" (.Values.proxy.startupCheck | default "" | lower)) (not .Values.wrap.enabled) -}}
{{- fail "proxy.startupCheck cannot be exec:… in a sidecar, because redleader's image contains no other executable: use a path such as /healthz, or wrap.enabled" -}}
{{- end -}}
{{- $reserved := list "redleader-peer" -}}
{{- range $ports }}{{ $reserved = append $reserved .direct }}{{ end -}}
{{- range include "redleader.ports" . | fromJsonArray -}}
{{- if has .name $reserved -}}
{{- fail (printf "app.ports cannot have the name %s, which proxy.enabled gives to another port: choose another one" .name) -}}
{{- end -}}
{{- end -}}
{{- range $ports -}}
{{- if ne (.protocol | default "TCP") "TCP" -}}
{{- fail (printf "app.ports has the %s port %s, and proxy.enabled supports only TCP: give the port proxy: none, or turn the proxy off" .protocol .name) -}}
{{- else if and (eq .proxy "http") (regexMatch `^(?i:https|http2|grpc|tls|kubernetes\.io/(h2c|wss))$` (toString .appProtocol)) -}}
{{- fail (printf "app.ports has proxy: http for the port %s, but its appProtocol %s is not plain HTTP/1.1: use proxy: tcp" .name .appProtocol) -}}
{{- end -}}
{{- end -}}
{{- end -}}
