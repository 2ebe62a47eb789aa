{{/*
The proxy's ports. A port's name moves from the app's port to its proxy port. Kubernetes resolves a Service's named
targetPort for each pod, so one rollout can turn the proxy on or off.
*/}}

{{/* Returns the port on which the proxies of the replicas connect to each other. */}}
{{- define "redleader.internal.peerPort" -}}
  9798
{{- end -}}

{{/* Returns a JSON array of strings: the ports of redleader, the app, its probes and the pod's other containers. */}}
{{- define "redleader.internal.usedPorts" -}}
  {{- $appPorts := include "redleader.internal.ports" . | fromJsonArray -}}
  {{- $handlers := pick .Values.app "startupProbe" "readinessProbe" "livenessProbe" "lifecycle" -}}
  {{- $declared := list $appPorts .Values.extraContainers .Values.initContainers $handlers -}}

  {{- $used := list (include "redleader.internal.port" . | atoi | toString) -}}
  {{- range regexFindAll `"(port|containerPort)":\d+` (toJson $declared) -1 -}}
    {{- $used = append $used (regexFind `\d+` .) -}}
  {{- end -}}
  {{- toJson $used -}}
{{- end -}}

{{/* Returns `redleader.internal.ports` without those that have `proxy: none`. */}}
{{- define "redleader.internal.portsToProxy" -}}
  {{- $ports := list -}}
  {{- range include "redleader.internal.ports" . | fromJsonArray -}}
    {{- if ne (toString .proxy) "none" -}}
      {{- $ports = append $ports . -}}
    {{- end -}}
  {{- end -}}
  {{- toJson $ports -}}
{{- end -}}

{{/*
Returns `redleader.internal.portsToProxy` with more fields: `proxy` (http, tcp, or empty if the user must still choose),
`proxyPort`, `isFirst`, and `direct`, which is the name of the app's own port. The array is empty without the proxy.
*/}}
{{- define "redleader.internal.proxiedPorts" -}}
  {{- include "redleader.values" . -}}
  {{- $ports := ternary (include "redleader.internal.portsToProxy" . | fromJsonArray) list .Values.proxy.enabled -}}
  {{- $used := include "redleader.internal.usedPorts" . | fromJsonArray -}}

  {{- $free := list -}}
  {{- with .Values.proxy.port -}}
    {{- $free = list . -}}
    {{- $used = append $used (toString .) -}}
  {{- end -}}
  {{- range $offset := until (add (len $ports) (len $used) | int) -}}
    {{- $candidate := add 9080 $offset -}}
    {{- if not (has (toString $candidate) $used) -}}
      {{- $free = append $free $candidate -}}
    {{- end -}}
  {{- end -}}

  {{- range $index, $port := $ports -}}
    {{- $isHttp := has (toString .appProtocol | lower) (list "http" "kubernetes.io/ws") -}}
    {{- $default := ternary "http" "" $isHttp -}}
    {{- if and $.Values.app.port (eq $index 0) -}}
      {{- $default = $.Values.proxy.protocol -}}
    {{- end -}}

    {{- $_ := set $port "proxy" (.proxy | default $default) -}}
    {{- $_ := set $port "proxyPort" (index $free $index) -}}
    {{- $_ := set $port "isFirst" (eq $index 0) -}}
    {{- $_ := set $port "direct" (ternary "app-direct" (printf "direct-%d" (int64 .port)) (eq .name "app")) -}}
  {{- end -}}
  {{- toJson $ports -}}
{{- end -}}

{{/*
Returns the proxy ports of the new and the running pods as a JSON array. Old pods keep serving during the upgrade that
turns the proxy off.
*/}}
{{- define "redleader.internal.openProxyPorts" -}}
  {{- $ports := (include "redleader.internal.running" . | fromJson).proxyPorts | default list -}}
  {{- range include "redleader.internal.proxiedPorts" . | fromJsonArray -}}
    {{- $ports = append $ports (int64 .proxyPort | toString) -}}
  {{- end -}}
  {{- $ports | uniq | sortAlpha | toJson -}}
{{- end -}}
