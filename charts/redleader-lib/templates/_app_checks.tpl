{{/* Rejection of the app's checks and the wrapper's settings that cannot work with the other values or the image. */}}

{{/* Rejects the probes and settings of a wrapped app if they are invalid, or if the image is too old for them. */}}
{{- define "redleader.checkWrapped" -}}
  {{- $wrap := .Values.wrap -}}
  {{- $needs06 := list -}}
  {{- if eq (toString $wrap.stopTarget) "auto" -}}
    {{- $needs06 = append $needs06 "wrap.stopTarget auto" -}}
  {{- end -}}
  {{- range $key := list "livenessProbe" "startupProbe" "readinessProbe" -}}
    {{- if get $.Values.app $key -}}
      {{- /* This also validates a probe that becomes no check. */ -}}
      {{- $_ := include "redleader.wrappedProbe" (dict "context" $ "key" $key) -}}
      {{- $needs06 = append $needs06 (printf "app.%s with wrap.enabled" $key) -}}
    {{- end -}}
  {{- end -}}

  {{- if $needs06 -}}
    {{- include "redleader.requireImage" (dict "context" . "minor" 6 "feature" (first $needs06)) -}}
  {{- end -}}
  {{- if $wrap.exitOnFailure -}}
    {{- $remedy := "remove the tag, or use wrap.onExit instead" -}}
    {{- include "redleader.requireImage"
      (dict "context" . "minor" 7 "feature" "wrap.exitOnFailure" "remedy" $remedy) -}}
  {{- end -}}
  {{- if $wrap.stopTarget -}}
    {{- include "redleader.requireImage" (dict "context" . "minor" 4 "feature" "wrap.stopTarget") -}}
  {{- end -}}
{{- end -}}

{{/*
Rejects checks that the binary would reject or ignore, whichever value sets them. "env" is that of
`redleader.checkProgram`. (dict "context" CONTEXT "env" VARIABLES)
*/}}
{{- define "redleader.checkAppChecks" -}}
  {{- $context := .context -}}
  {{- if eq (get .env "STOP_TARGET") "auto" -}}
    {{- include "redleader.requireImage" (dict "context" $context "minor" 6 "feature" "REDLEADER_STOP_TARGET auto") -}}
  {{- end -}}
  {{- range $variable := list "EXIT_ON_FAILURE" "READINESS_CHECK" "PROXY_FORWARDED_FOR" -}}
    {{- if not (has (get $.env $variable) (list "" "false")) -}}
      {{- $name := print "REDLEADER_" $variable -}}
      {{- include "redleader.requireImage" (dict "context" $context "minor" 7 "feature" $name) -}}
    {{- end -}}
  {{- end -}}

  {{- range $variable, $json := pick .env "APP_READINESS_PROBE" "APP_STARTUP_PROBE" -}}
    {{- include "redleader.checkSidecarProbe" (dict "context" $context "variable" $variable "json" $json) -}}
  {{- end -}}
  {{- range $variable, $check := pick .env "LIVENESS_CHECK" "READINESS_CHECK" "PROXY_STARTUP_CHECK" -}}
    {{- include "redleader.checkAppCheck" (dict "context" $context "variable" $variable "check" $check) -}}
  {{- end -}}
{{- end -}}

{{/* Rejects a probe that a sidecar cannot run. (dict "context" CONTEXT "variable" VARIABLE "json" TEXT) */}}
{{- define "redleader.checkSidecarProbe" -}}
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
    {{- $_ := include "redleader.validProbe" (dict "name" $name "probe" $probe "ports" dict) -}}
  {{- end -}}
{{- end -}}

{{/*
Rejects a liveness, readiness or startup check that cannot work.
(dict "context" CONTEXT "variable" VARIABLE "check" TEXT)
*/}}
{{- define "redleader.checkAppCheck" -}}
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

  {{- $needs06 := "" -}}
  {{- if $isLiveness -}}
    {{- $needs06 = $name -}}
  {{- else if $isJson -}}
    {{- $needs06 = print $name " as JSON" -}}
  {{- else if not $proxy.enabled -}}
    {{- $needs06 = print $name " without proxy.enabled" -}}
  {{- end -}}
  {{- if $needs06 -}}
    {{- include "redleader.requireImage" (dict "context" .context "minor" 6 "feature" $needs06) -}}
  {{- end -}}

  {{- if and (hasPrefix "/" .check) (not $proxy.enabled) -}}
    {{- fail (print $name " can be a path only with proxy.enabled: "
      "write a URL such as http://127.0.0.1:8080/healthz") -}}
  {{- else if $isJson -}}
    {{- $probe := fromJson .check -}}
    {{- if hasKey $probe "Error" -}}
      {{- fail (printf "%s must be valid JSON: put double quotes around names and texts" $name) -}}
    {{- end -}}
    {{- $_ := include "redleader.validProbe" (dict "name" $name "probe" $probe "ports" dict) -}}
    {{- if and $probe.exec (not $isWrapped) -}}
      {{- fail (print $name " cannot be an exec probe in a sidecar, because redleader's image contains no other "
        "executable: use httpGet or tcpSocket, or wrap.enabled") -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/*
Rejects a feature if the image is older than 0.MINOR.0. "remedy" is optional.
(dict "context" CONTEXT "minor" MINOR "feature" TEXT "remedy" TEXT)
*/}}
{{- define "redleader.requireImage" -}}
  {{- if include "redleader.isImageBefore" (dict "context" .context "minor" .minor) -}}
    {{- $tag := .context.Values.image.tag -}}
    {{- $remedy := .remedy | default "remove the tag or the value" -}}
    {{- fail (printf "%s needs redleader 0.%d.0 or newer, and image.tag is %v: %s" .feature .minor $tag $remedy) -}}
  {{- end -}}
{{- end -}}
