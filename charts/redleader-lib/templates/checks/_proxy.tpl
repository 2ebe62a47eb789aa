{{/* Checks of the proxy's values. */}}

{{/*
Requires a choice wherever a former leader could keep its clients and the proxy could prevent that. Neither answer is a
safe default, because the proxy changes the app's ports and the client addresses that it sees.
*/}}
{{- define "redleader.internal.checkProxyChoice" -}}
  {{- $hasTcpPort := false -}}
  {{- range include "redleader.internal.portsToProxy" . | fromJsonArray -}}
    {{- if eq (.protocol | default "TCP") "TCP" -}}
      {{- $hasTcpPort = true -}}
    {{- end -}}
  {{- end -}}

  {{- /* A wrapped app's connections end when the wrapper stops it. */ -}}
  {{- $keepsClients := not (or .Values.wrap.enabled (include "redleader.servesOnAll" .)) -}}
  {{- $isHeadless := include "redleader.internal.isHeadless" (.Values.service).spec -}}
  {{- if and .Values.proxy.isUnset $keepsClients $hasTcpPort (not $isHeadless) -}}
    {{- fail (print
      "proxy.enabled must be set, because open connections stay with a former leader without the proxy.\n"
      "Set proxy.enabled=true to make every client follow the leader: see docs/guides/proxy.md. "
      "If app.port is not plain HTTP/1, add proxy.protocol=tcp; the app then sees its own pod as every client.\n"
      "Set proxy.enabled=false if the app closes its connections when it stops leading.") -}}
  {{- end -}}
{{- end -}}

{{/* Rejects values that cannot work with the proxy. */}}
{{- define "redleader.internal.checkProxy" -}}
  {{- $ports := include "redleader.internal.proxiedPorts" . | fromJsonArray -}}
  {{- $peer := include "redleader.internal.peerPort" . -}}
  {{- $preStop := (.Values.app.lifecycle).preStop -}}

  {{- if not $ports -}}
    {{- fail (print
      "proxy.enabled needs a port to forward requests to: "
      "set app.port or app.ports, with at least one port that does not have proxy: none") -}}
  {{- else if eq (include "redleader.internal.port" . | atoi | toString) $peer -}}
    {{- $message :=
      "listen uses port %s, which is the peer port with proxy.enabled: set listen to another one, such as :9799" -}}
    {{- fail (printf $message $peer) -}}
  {{- else if has $peer (include "redleader.internal.usedPorts" . | fromJsonArray) -}}
    {{- $message := print
      "port %s is the peer port with proxy.enabled: "
      "use another one in app.port, app.ports, the app's probes and the pod's other containers" -}}
    {{- fail (printf $message $peer) -}}
  {{- else if and $preStop (not (contains "/drained" (toJson $preStop))) -}}
    {{- fail (print
      "app.lifecycle.preStop would replace the hook that keeps the app running during a handover with "
      "proxy.enabled: remove it, or begin its command with a request to /drained, such as: "
      "http_proxy= wget -qO- $REDLEADER_URL/drained") -}}
  {{- else if include "redleader.internal.isHeadless" (.Values.service).spec -}}
    {{- fail (print
      "service.spec.clusterIP None cannot be used with proxy.enabled, "
      "because clients of a headless Service connect to the app's own port: leave it out") -}}
  {{- end -}}

  {{- if and (hasPrefix "exec:" (.Values.proxy.startupCheck | default "" | lower)) (not .Values.wrap.enabled) -}}
    {{- fail (print
      "proxy.startupCheck cannot be exec:… in a sidecar, because redleader's image contains no other executable: "
      "use a path such as /healthz, or wrap.enabled") -}}
  {{- end -}}

  {{- $reserved := list "redleader-peer" -}}
  {{- range $ports -}}
    {{- $reserved = append $reserved .direct -}}
  {{- end -}}
  {{- range include "redleader.internal.ports" . | fromJsonArray -}}
    {{- if has .name $reserved -}}
      {{- $message :=
        "app.ports cannot have the name %s, which proxy.enabled gives to another port: choose another one" -}}
      {{- fail (printf $message .name) -}}
    {{- end -}}
  {{- end -}}

  {{- $notPlainHttp := `^(?i:https|http2|grpc|tls|kubernetes\.io/(h2c|wss))$` -}}
  {{- range $ports -}}
    {{- if ne (.protocol | default "TCP") "TCP" -}}
      {{- $message := print
        "app.ports has the %s port %s, and proxy.enabled supports only TCP: give the port proxy: "
        "none, or turn the proxy off" -}}
      {{- fail (printf $message .protocol .name) -}}
    {{- else if and (eq .proxy "http") (regexMatch $notPlainHttp (toString .appProtocol)) -}}
      {{- $message :=
        "app.ports has proxy: http for the port %s, but its appProtocol %s is not plain HTTP/1.1: use proxy: tcp" -}}
      {{- fail (printf $message .name .appProtocol) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
