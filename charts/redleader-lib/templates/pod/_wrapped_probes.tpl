{{/*
The probes of a wrapped app. The kubelet cannot run them, because a standby has no running app. The leader's wrapper
therefore gets them as its startup check, readiness check and liveness check.
*/}}

{{/* Returns JSON that maps environment variables, without REDLEADER_, to the probes that the wrapper runs. */}}
{{- define "redleader.internal.wrappedChecks" -}}
  {{- $variables := dict "livenessProbe" "LIVENESS_CHECK" "readinessProbe" "READINESS_CHECK" -}}
  {{- if not (include "redleader.internal.hasStartupCheck" .) -}}
    {{- $_ := set $variables "startupProbe" "PROXY_STARTUP_CHECK" -}}
  {{- end -}}

  {{- $checks := dict -}}
  {{- range $key, $variable := $variables -}}
    {{- if get $.Values.app $key -}}
      {{- $probe := include "redleader.internal.wrappedProbe" (dict "context" $ "key" $key) | fromJson -}}
      {{- $_ := set $checks $variable $probe -}}
    {{- end -}}
  {{- end -}}
  {{- toJson $checks -}}
{{- end -}}

{{/* True if `proxy.startupCheck` applies, which takes precedence over the startup probe. */}}
{{- define "redleader.internal.hasStartupCheck" -}}
  {{- if and .Values.proxy.enabled .Values.proxy.startupCheck -}}
    true
  {{- end -}}
{{- end -}}

{{/*
Returns one of the app's probes as JSON, with its port name, default host and command resolved as the kubelet does.
(dict "context" CONTEXT "key" KEY)
*/}}
{{- define "redleader.internal.wrappedProbe" -}}
  {{- $values := .context.Values -}}
  {{- $ports := dict -}}
  {{- range include "redleader.internal.ports" .context | fromJsonArray -}}
    {{- $_ := set $ports .name .port -}}
  {{- end -}}
  {{- range include "redleader.internal.proxiedPorts" .context | fromJsonArray -}}
    {{- $_ := set $ports .direct .port -}}
  {{- end -}}

  {{- $arguments := dict "name" (print "app." .key) "probe" (get $values.app .key) "ports" $ports -}}
  {{- $probe := include "redleader.internal.validProbe" $arguments | fromJson -}}

  {{- /* With the proxy, the binary's default host is already the pod's address. */ -}}
  {{- if not $values.proxy.enabled -}}
    {{- with $handler := or $probe.httpGet $probe.tcpSocket -}}
      {{- $_ := set $handler "host" ($handler.host | default "$(POD_PROBE_IP)") -}}
    {{- end -}}
  {{- end -}}

  {{- if $probe.exec -}}
    {{- $command := list -}}
    {{- range $word := $probe.exec.command -}}
      {{- $expanded := include "redleader.internal.expandStatic" (dict "text" $word "env" $values.app.env) -}}
      {{- $command = append $command $expanded -}}
    {{- end -}}
    {{- $_ := set $probe.exec "command" $command -}}
  {{- end -}}
  {{- toJson $probe -}}
{{- end -}}

{{/*
Expands `$(NAME)` and `$$` as the kubelet does in a probe's command. An environment variable with `valueFrom` is empty,
and a reference to an unknown one stays. (dict "text" TEXT "env" VARIABLES)
*/}}
{{- define "redleader.internal.expandStatic" -}}
  {{- $replacements := dict "$$" "$" -}}
  {{- range $variable := .env -}}
    {{- $_ := set $replacements (printf "$(%s)" $variable.name) (get $variable "value") -}}
  {{- end -}}

  {{- /* A single pass keeps a replacement from being expanded again. */ -}}
  {{- range $token := regexFindAll `\$\$|\$\([^)]*\)|\$|[^$]+` .text -1 -}}
    {{- ternary (get $replacements $token) $token (hasKey $replacements $token) -}}
  {{- end -}}
{{- end -}}
