{{/* Rejection of the app's probes and checks that cannot work with the other values. */}}

{{/* Rejects the invalid probes of a wrapped app, including one that becomes no check. */}}
{{- define "redleader.internal.checkWrappedProbes" -}}
  {{- range $key := list "livenessProbe" "startupProbe" "readinessProbe" -}}
    {{- if get $.Values.app $key -}}
      {{- $probe := include "redleader.internal.wrappedProbe" (dict "context" $ "key" $key) | fromJson -}}
      {{- if not (include "redleader.internal.unusedProbeNote" (dict "context" $ "key" $key)) -}}
        {{- include "redleader.internal.rejectGrpcProbe" (dict "name" (print "app." $key) "probe" $probe) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/*
Rejects a `grpc` probe. A TCP connect in its place would pass for a server that is frozen or not serving.
(dict "name" NAME "probe" PROBE)
*/}}
{{- define "redleader.internal.rejectGrpcProbe" -}}
  {{- if .probe.grpc -}}
    {{- fail (print .name " is a grpc probe, which redleader cannot run: "
      "use exec with grpc_health_probe, or tcpSocket to check only that the port is open") -}}
  {{- end -}}
{{- end -}}

{{/*
Rejects checks that the binary would reject or ignore, whichever value sets them. "env" is that of
`redleader.internal.checkProgram`. (dict "context" CONTEXT "env" VARIABLES)
*/}}
{{- define "redleader.internal.checkAppChecks" -}}
  {{- $context := .context -}}
  {{- range $variable, $json := pick .env "APP_READINESS_PROBE" "APP_STARTUP_PROBE" -}}
    {{- include "redleader.internal.checkSidecarProbe" (dict "context" $context "variable" $variable "json" $json) -}}
  {{- end -}}
  {{- range $variable, $check := pick .env "LIVENESS_CHECK" "READINESS_CHECK" "PROXY_STARTUP_CHECK" -}}
    {{- include "redleader.internal.checkAppCheck" (dict "context" $context "variable" $variable "check" $check) -}}
  {{- end -}}
{{- end -}}

{{/* Rejects a probe that a sidecar cannot run. (dict "context" CONTEXT "variable" VARIABLE "json" TEXT) */}}
{{- define "redleader.internal.checkSidecarProbe" -}}
  {{- $name := print "REDLEADER_" .variable -}}
  {{- if .context.Values.wrap.enabled -}}
    {{- fail (printf "%s is for a sidecar: with wrap.enabled, use app.readinessProbe and app.startupProbe" $name) -}}
  {{- end -}}

  {{- /* A question mark stands for a value that is not known at render time. */ -}}
  {{- if ne .json "?" -}}
    {{- $probe := fromJson .json -}}
    {{- if not (or $probe.httpGet $probe.tcpSocket) -}}
      {{- fail (printf "%s must be an httpGet or tcpSocket probe as JSON" $name) -}}
    {{- end -}}
    {{- $_ := include "redleader.internal.validProbe" (dict "name" $name "probe" $probe "ports" dict) -}}
  {{- end -}}
{{- end -}}

{{/*
Rejects a liveness, readiness or startup check that cannot work.
(dict "context" CONTEXT "variable" VARIABLE "check" TEXT)
*/}}
{{- define "redleader.internal.checkAppCheck" -}}
  {{- $isWrapped := .context.Values.wrap.enabled -}}
  {{- $proxy := .context.Values.proxy -}}
  {{- $isLiveness := eq .variable "LIVENESS_CHECK" -}}
  {{- $isStartup := eq .variable "PROXY_STARTUP_CHECK" -}}
  {{- $isJson := hasPrefix "{" .check -}}

  {{- /* An error names the setting that the user wrote. */ -}}
  {{- $name := print "REDLEADER_" .variable -}}
  {{- if and $isStartup (eq .check (toString $proxy.startupCheck)) -}}
    {{- $name = "proxy.startupCheck" -}}
  {{- end -}}

  {{- if not (or $isWrapped $isStartup) -}}
    {{- $message := "%s is about a command that redleader runs: it needs wrap.enabled; with a sidecar, use app.%s" -}}
    {{- fail (printf $message $name (ternary "livenessProbe" "readinessProbe" $isLiveness)) -}}
  {{- else if not (or $isWrapped $proxy.enabled) -}}
    {{- fail (print $name " has no effect in a sidecar without the proxy: it needs proxy.enabled or wrap.enabled") -}}
  {{- end -}}

  {{- if and (hasPrefix "/" .check) (not $proxy.enabled) -}}
    {{- fail (print $name " can be a path only with proxy.enabled: "
      "write a URL such as http://127.0.0.1:8080/healthz") -}}
  {{- else if $isJson -}}
    {{- $probe := fromJson .check -}}
    {{- if hasKey $probe "Error" -}}
      {{- fail (printf "%s must be valid JSON: put double quotes around names and texts" $name) -}}
    {{- end -}}
    {{- $_ := include "redleader.internal.validProbe" (dict "name" $name "probe" $probe "ports" dict) -}}
    {{- include "redleader.internal.rejectGrpcProbe" (dict "name" $name "probe" $probe) -}}
    {{- if and $probe.exec (not $isWrapped) -}}
      {{- fail (print $name " cannot be an exec probe in a sidecar, because redleader's image contains no other "
        "executable: use httpGet or tcpSocket, or wrap.enabled") -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
