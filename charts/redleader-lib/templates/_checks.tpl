{{/* Rejects incompatible values, with a message that names the remedy. Include it once in your own chart. */}}
{{- define "redleader.checks" -}}
  {{- include "redleader.values" . -}}
  {{- if .Values.lease.enabled -}}
    {{- include "redleader.checkLease" . -}}
  {{- else -}}
    {{- include "redleader.checkNodes" . -}}
  {{- end -}}
  {{- if include "redleader.servesOnAll" . -}}
    {{- include "redleader.checkModeAll" . -}}
  {{- end -}}
  {{- include "redleader.checkApp" . -}}
  {{- if .Values.proxy.enabled -}}
    {{- include "redleader.checkProxy" . -}}
  {{- end -}}
  {{- include "redleader.checkLabels" . -}}
  {{- include "redleader.checkHandover" . -}}

  {{- if include "redleader.onlyLeaderReady" . -}}
    {{- if .Values.pdb.enabled -}}
      {{- $message := print
        "pdb.enabled blocks every drain for ever in mode %s, "
        "where one pod is Ready and it is the one to be drained: leave it out, or use mode label" -}}
      {{- fail (printf $message (include "redleader.mode" .)) -}}
    {{- end -}}
    {{- include "redleader.checkStrategy" . -}}
  {{- end -}}
  {{- with .Values.strategy -}}
    {{- if and .rollingUpdate (eq (toString .type) "Recreate") -}}
      {{- fail "strategy.rollingUpdate cannot be used with the type Recreate: leave it out" -}}
    {{- end -}}
  {{- end -}}

  {{- include "redleader.checkProgram" . -}}
  {{- $_ := include "redleader.terminationGracePeriodSeconds" . -}}
  {{- include "redleader.checkRunning" . -}}
{{- end -}}

{{/* Rejects missing or conflicting settings for the Redis nodes. */}}
{{- define "redleader.checkNodes" -}}
  {{- if and .Values.redis.addresses .Values.nodes.enabled -}}
    {{- fail (print
      "redis.addresses and nodes.enabled are both given: "
      "leave out the addresses to use the chart's own nodes, or set nodes.enabled to false to use yours") -}}
  {{- end -}}
  {{- if and (not .Values.redis.addresses) (not (include "redleader.ownNodes" .)) -}}
    {{- fail
      "there are no nodes: list them in redis.addresses, or leave nodes.enabled unset for three of the chart's own" -}}
  {{- end -}}
  {{- if and (include "redleader.ownNodes" .) (or .Values.redis.username .Values.redis.tls.enabled) -}}
    {{- fail (print
      "redis.username and redis.tls.enabled are for external Redis nodes, and redis.addresses is empty: "
      "the bundled Redis nodes have one user and no TLS") -}}
  {{- end -}}

  {{- $isTls := contains "rediss://" (include "redleader.urls" . | lower) -}}
  {{- if and $isTls .Values.redis.tls.clientCertificate (not .Values.redis.tls.existingSecret) -}}
    {{- fail
      "redis.tls.clientCertificate needs redis.tls.existingSecret: the Secret with tls.crt, tls.key and ca.crt" -}}
  {{- end -}}
{{- end -}}

{{/* Rejects app settings that are incomplete, or that do not suit the wrapper or the sidecar. */}}
{{- define "redleader.checkApp" -}}
  {{- $app := .Values.app -}}
  {{- if and .Values.wrap.enabled (not $app.command) -}}
    {{- fail (print
      "wrap.enabled runs the app under redleader and needs app.command: "
      "the command of the image, which a chart cannot know") -}}
  {{- end -}}
  {{- if and (or $app.port $app.ports $app.command .Values.wrap.enabled) (not $app.image) -}}
    {{- fail (print
      "app.image is missing: app.port, app.ports, app.command and wrap.enabled configure the app's container, "
      "which needs an image") -}}
  {{- end -}}

  {{- if .Values.wrap.enabled -}}
    {{- if $app.lifecycle -}}
      {{- fail (print
        "app.lifecycle cannot be used with wrap.enabled, where a standby has no running app and the container's "
        "hooks are redleader's: leave it out, or use wrap.onElected, wrap.onSteppedDown and wrap.stopSignal") -}}
    {{- end -}}
    {{- include "redleader.checkWrappedProbes" . -}}
  {{- else -}}
    {{- $wrapperKeys := list
      "exitOnFailure" "onLost" "stopSignal" "stopTarget" "onElected" "onSteppedDown" "hookTimeout" -}}
    {{- range $key := $wrapperKeys -}}
      {{- if get $.Values.wrap $key -}}
        {{- fail (printf "wrap.%s is about a command that redleader runs: it needs wrap.enabled" $key) -}}
      {{- end -}}
    {{- end -}}
    {{- if hasPrefix "exec:" (.Values.appReady.check | default "") -}}
      {{- fail (print
        "appReady.check cannot be exec:… in a sidecar, because redleader's image contains no other executable: "
        "use http://127.0.0.1:PORT/PATH or file:PATH, or wrap.enabled") -}}
    {{- end -}}
  {{- end -}}

  {{- include "redleader.checkPodPorts" . -}}
{{- end -}}

{{/* Rejects a listen address that the kubelet cannot reach, and duplicate port numbers or names. */}}
{{- define "redleader.checkPodPorts" -}}
  {{- if regexMatch "^(127\\.|localhost:|\\[::1\\])" .Values.listen -}}
    {{- $message := "listen %s cannot be reached by the kubelet, whose probes come to the pod's address: use :%s" -}}
    {{- fail (printf $message .Values.listen (include "redleader.port" .)) -}}
  {{- end -}}

  {{- $listenPort := include "redleader.port" . | int64 -}}
  {{- $names := list "redleader" -}}
  {{- $usedPorts := list (printf "%d/TCP" $listenPort) -}}
  {{- range include "redleader.ports" . | fromJsonArray -}}
    {{- $port := printf "%d/%s" (int64 .port) (.protocol | default "TCP") -}}
    {{- if eq $port (first $usedPorts) -}}
      {{- $suggestion := 9797 -}}
      {{- if eq $listenPort 9797 -}}
        {{- $suggestion = ternary 9799 9798 $.Values.proxy.enabled -}}
      {{- end -}}
      {{- $message := "the app's port %d is redleader's own: set listen to another one, such as :%d" -}}
      {{- fail (printf $message (int64 .port) $suggestion) -}}
    {{- else if has $port $usedPorts -}}
      {{- fail (printf "app.ports has the port %s twice: leave one out" $port) -}}
    {{- else if has .name $names -}}
      {{- $message := "app.ports cannot have the name %s, which another port of the pod has: choose another one" -}}
      {{- fail (printf $message .name) -}}
    {{- end -}}

    {{- $names = append $names .name -}}
    {{- $usedPorts = append $usedPorts $port -}}
  {{- end -}}
{{- end -}}

{{/* Rejects overrides of the labels that Services select pods by. */}}
{{- define "redleader.checkLabels" -}}
  {{- $reserved := append (include "redleader.selectorLabels" . | fromYaml | keys) "redleader.dev/role" -}}

  {{- /*
  While the proxy is being turned off, this label would put standbys without it into the Service of all replicas.
  */ -}}
  {{- if and (not .Values.proxy.enabled) (include "redleader.openProxyPorts" . | fromJsonArray) -}}
    {{- $reserved = append $reserved "redleader.dev/proxy" -}}
  {{- end -}}

  {{- range $value := list "commonLabels" "podLabels" -}}
    {{- range $key, $_ := get $.Values $value | default dict -}}
      {{- if has $key $reserved -}}
        {{- $message := "%s cannot have %s, by which Services and Deployments find their pods: leave it out" -}}
        {{- fail (printf $message $value $key) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/*
Rejects strategies that deadlock: if only the leader is Ready, a new pod cannot become Ready until the old leader is
gone.
*/}}
{{- define "redleader.checkStrategy" -}}
  {{- with .Values.strategy -}}
    {{- $unavailable := (.rollingUpdate | default dict).maxUnavailable | toString -}}
    {{- if and (ne (toString .type) "Recreate") (ne $unavailable "100%") -}}
      {{- $message := print
        "strategy %s deadlocks in mode %s: a new pod is never Ready while the old one leads, "
        "so the old one is never stopped; use Recreate, or RollingUpdate with maxUnavailable 100%%, or mode label" -}}
      {{- fail (printf $message (toJson .) (include "redleader.mode" $)) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
