{{/*
The probes of a wrapped app. The kubelet cannot run them, because a standby has no running app. The leader's wrapper
therefore gets them as its startup check, readiness check and liveness check.
*/}}

{{/* Returns JSON that maps environment variables, without REDLEADER_, to the probes that the wrapper runs. */}}
{{- define "redleader.wrappedChecks" -}}
  {{- $checks := dict -}}
  {{- $liveness := dict -}}
  {{- if .Values.app.livenessProbe -}}
    {{- $liveness = include "redleader.wrappedProbe" (dict "context" . "key" "livenessProbe") | fromJson -}}
    {{- $_ := set $checks "LIVENESS_CHECK" $liveness -}}
  {{- end -}}

  {{- if and .Values.app.readinessProbe (not (include "redleader.isImageBefore" (dict "context" . "minor" 7))) -}}
    {{- $readiness := include "redleader.wrappedProbe" (dict "context" . "key" "readinessProbe") | fromJson -}}
    {{- $_ := set $checks "READINESS_CHECK" $readiness -}}
  {{- end -}}

  {{- $startupKey := include "redleader.startupProbeKey" . -}}
  {{- if $startupKey -}}
    {{- $startup := include "redleader.wrappedProbe" (dict "context" . "key" $startupKey) | fromJson -}}
    {{- /* A readiness probe never makes the kubelet kill an app, so it must not shorten the start budget. */ -}}
    {{- if and (eq $startupKey "readinessProbe") $liveness -}}
      {{- $livenessBudget := include "redleader.startBudget" $liveness | int64 -}}
      {{- $readinessBudget := include "redleader.startBudget" $startup | int64 -}}
      {{- if gt $livenessBudget $readinessBudget -}}
        {{- $startup = merge
          (omit $startup "initialDelaySeconds" "periodSeconds" "failureThreshold")
          (pick $liveness "initialDelaySeconds" "periodSeconds" "failureThreshold") -}}
      {{- end -}}
    {{- end -}}
    {{- $_ := set $checks "PROXY_STARTUP_CHECK" $startup -}}
  {{- end -}}
  {{- toJson $checks -}}
{{- end -}}

{{/* Returns the key of the probe that becomes the startup check, if any. */}}
{{- define "redleader.startupProbeKey" -}}
  {{- if and .Values.proxy.enabled .Values.proxy.startupCheck -}}
    {{- /* An explicit startup check takes precedence over the probes. */ -}}
  {{- else if .Values.app.startupProbe -}}
    startupProbe
  {{- else if and .Values.proxy.enabled .Values.app.readinessProbe -}}
    {{- /* An image without the readiness check needs its startup check to hold requests. */ -}}
    {{- if include "redleader.isImageBefore" (dict "context" . "minor" 7) -}}
      readinessProbe
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/* Returns the seconds after which the kubelet would kill a container that never passes this probe. */}}
{{- define "redleader.startBudget" -}}
  {{- $period := int64 .periodSeconds | default 10 -}}
  {{- $failures := int64 .failureThreshold | default 3 -}}
  {{- add (int64 .initialDelaySeconds) (mul $period $failures) -}}
{{- end -}}

{{/*
Returns one of the app's probes as JSON, with its port name, default host and command resolved as the kubelet does.
(dict "context" CONTEXT "key" KEY)
*/}}
{{- define "redleader.wrappedProbe" -}}
  {{- $values := .context.Values -}}
  {{- $ports := dict -}}
  {{- range include "redleader.ports" .context | fromJsonArray -}}
    {{- $_ := set $ports .name .port -}}
  {{- end -}}
  {{- range include "redleader.proxiedPorts" .context | fromJsonArray -}}
    {{- $_ := set $ports .direct .port -}}
  {{- end -}}

  {{- $arguments := dict "name" (print "app." .key) "probe" (get $values.app .key) "ports" $ports -}}
  {{- $probe := include "redleader.validProbe" $arguments | fromJson -}}

  {{- /* With the proxy, the binary's default host is already the pod's address. */ -}}
  {{- if not $values.proxy.enabled -}}
    {{- /* The binary treats both handlers alike, and only tcpSocket has a host. */ -}}
    {{- if $probe.grpc -}}
      {{- $_ := set $probe "tcpSocket" (pick $probe.grpc "port") -}}
      {{- $_ := unset $probe "grpc" -}}
    {{- end -}}
    {{- with $handler := or $probe.httpGet $probe.tcpSocket -}}
      {{- $_ := set $handler "host" ($handler.host | default "$(POD_PROBE_IP)") -}}
    {{- end -}}
  {{- end -}}

  {{- if $probe.exec -}}
    {{- $command := list -}}
    {{- range $word := $probe.exec.command -}}
      {{- $command = append $command (include "redleader.expandStatic" (dict "text" $word "env" $values.app.env)) -}}
    {{- end -}}
    {{- $_ := set $probe.exec "command" $command -}}
  {{- end -}}
  {{- toJson $probe -}}
{{- end -}}

{{/*
Expands `$(NAME)` and `$$` as the kubelet does in a probe's command. An environment variable with `valueFrom` is empty,
and a reference to an unknown one stays. (dict "text" TEXT "env" VARIABLES)
*/}}
{{- define "redleader.expandStatic" -}}
  {{- $replacements := dict "$$" "$" -}}
  {{- range $variable := .env -}}
    {{- $_ := set $replacements (printf "$(%s)" $variable.name) (get $variable "value") -}}
  {{- end -}}

  {{- /* A single pass keeps a replacement from being expanded again. */ -}}
  {{- range $token := regexFindAll `\$\$|\$\([^)]*\)|\$|[^$]+` .text -1 -}}
    {{- ternary (get $replacements $token) $token (hasKey $replacements $token) -}}
  {{- end -}}
{{- end -}}
