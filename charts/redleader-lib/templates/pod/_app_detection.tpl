{{/*
App detection, and the probes of a sidecar's app. In the modes `readiness` and `all`, the sidecar may be unable to read
their results from its pod's status, so it runs them too. Nothing here rejects a probe, because the kubelet may accept
one that the sidecar cannot run.
*/}}

{{/* Returns the sidecar's app detection setting: the first port if one is known, otherwise `on`. */}}
{{- define "redleader.internal.detect" -}}
  {{- if .Values.appReady.detect -}}
    {{- $first := include "redleader.internal.ports" . | fromJsonArray | first | default dict -}}
    {{- if and $first.port (ne ($first.protocol | default "TCP") "SCTP") -}}
      {{- int64 $first.port -}}
    {{- else -}}
      on
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/*
Returns JSON with `checks`, which maps environment variables to the probes that the sidecar runs, and `unsupported`,
which lists the values whose results it can neither get that way nor read from its pod.
*/}}
{{- define "redleader.internal.sidecarProbes" -}}
  {{- $checks := dict -}}
  {{- $unsupported := list -}}
  {{- $detects := and (include "redleader.internal.detect" .) (not .Values.wrap.enabled) -}}
  {{- if and $detects (not (include "redleader.internal.modeReadsPod" .)) -}}
    {{- range $key, $variable := dict "startupProbe" "APP_STARTUP_PROBE" "readinessProbe" "APP_READINESS_PROBE" -}}
      {{- with get $.Values.app $key -}}
        {{- $probe := include "redleader.internal.sidecarProbe" (dict "context" $ "probe" .) -}}
        {{- if $probe -}}
          {{- $_ := set $checks $variable (fromJson $probe) -}}
        {{- else if not (include "redleader.internal.readsPod" $) -}}
          {{- $unsupported = append $unsupported (print "app." $key) -}}
        {{- end -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
  {{- dict "checks" $checks "unsupported" $unsupported | toJson -}}
{{- end -}}

{{/*
Returns a probe as JSON with the pod's IP and a port number, or nothing if the sidecar cannot run it like the kubelet.
(dict "context" CONTEXT "probe" PROBE)
*/}}
{{- define "redleader.internal.sidecarProbe" -}}
  {{- $probe := dict -}}
  {{- $isSupported := not (regexMatch (include "redleader.internal.placeholder" .) (toRawJson .probe)) -}}
  {{- $numbers := list "initialDelaySeconds" "timeoutSeconds" "periodSeconds" "failureThreshold" "successThreshold" -}}
  {{- range $field, $value := omit .probe "terminationGracePeriodSeconds" -}}
    {{- if not $value -}}
      {{- /* Null and zero select the default. */ -}}
    {{- else if and (has $field $numbers) (regexMatch `^\d{1,10}$` (toJson $value)) -}}
      {{- $_ := set $probe $field $value -}}
    {{- else if and (has $field (list "httpGet" "tcpSocket")) (kindIs "map" $value) -}}
      {{- $arguments := dict "context" $.context "kind" $field "handler" $value -}}
      {{- $_ := set $probe $field (include "redleader.internal.sidecarProbeHandler" $arguments | fromJson) -}}
    {{- else -}}
      {{- $isSupported = false -}}
    {{- end -}}
  {{- end -}}
  {{- if and $isSupported (or $probe.httpGet $probe.tcpSocket) -}}
    {{- toJson $probe -}}
  {{- end -}}
{{- end -}}

{{/*
Returns the handler of such a probe as JSON, which is empty if the sidecar cannot run it.
(dict "context" CONTEXT "kind" KIND "handler" HANDLER)
*/}}
{{- define "redleader.internal.sidecarProbeHandler" -}}
  {{- $port := toString .handler.port -}}
  {{- range include "redleader.internal.ports" .context | fromJsonArray -}}
    {{- if eq .name $port -}}
      {{- $port = toString .port -}}
    {{- end -}}
  {{- end -}}
  {{- /* A probe of redleader's own port says nothing about the app. */ -}}
  {{- $ownPort := include "redleader.internal.port" .context -}}
  {{- $isSupported := and (regexMatch `^[1-9]\d{0,4}$` $port) (ne $port $ownPort) -}}

  {{- /* The JSON of each further field. `host` is omitted, because the kubelet resolves it outside the pod. */ -}}
  {{- $forms := dict -}}
  {{- if eq .kind "httpGet" -}}
    {{- $line := `"([^"\\\p{Cc}]|\\["\\])*"` -}}
    {{- $headers := printf `\[(\{"name":"[\w-]+"(,"value":%s)?\},?)*\]` $line -}}
    {{- $forms = dict "path" $line "scheme" `"HTTPS?"` "httpHeaders" $headers -}}
  {{- end -}}

  {{- $handler := dict "host" "$(POD_PROBE_IP)" "port" (atoi $port) -}}
  {{- range $field, $value := omit .handler "port" -}}
    {{- if regexMatch (printf "^%s$" (get $forms $field)) (toRawJson $value) -}}
      {{- $_ := set $handler $field $value -}}
    {{- else if $value -}}
      {{- $isSupported = false -}}
    {{- end -}}
  {{- end -}}
  {{- ternary $handler dict $isSupported | toJson -}}
{{- end -}}
