{{/* Container environment variables and ports. */}}

{{/*
Merges lists of environment variables into YAML; for a repeated name the last entry wins. Server-side apply rejects
duplicate names. (list VARIABLES…)
*/}}
{{- define "redleader.mergedEnv" -}}
{{- $all := list -}}{{- $last := dict -}}
{{- range . }}{{ range . }}{{ $all = append $all . }}{{ end }}{{ end -}}
{{- range $at, $variable := $all }}{{ $_ := set $last (toString .name) $at }}{{ end -}}
{{- range $at, $variable := $all -}}
{{- if eq (get $last (toString .name)) $at }}
{{- if and (eq (len .) 2) (kindIs "string" .value) }}
- name: {{ toYaml .name }}
  value: {{ .value | quote }}
{{- else }}
{{ toYaml (list .) }}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{/* Returns the environment of `redleader run`, including `extraEnv`. */}}
{{- define "redleader.env" -}}{{- include "redleader.values" . -}}
{{- include "redleader.mergedEnv" (list (include "redleader.ownEnv" . | fromYamlArray) .Values.extraEnv) | trim -}}
{{- end -}}

{{- define "redleader.ownEnv" -}}
- name: POD_NAME
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
- name: POD_NAMESPACE
  valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
- name: POD_UID
  valueFrom: {fieldRef: {fieldPath: metadata.uid}}
{{ include "redleader.nodesEnv" . }}
{{- $app := .Values.appReady -}}
{{- $wrap := ternary .Values.wrap dict .Values.wrap.enabled -}}
{{- range $variable, $value := dict "RENEW_EVERY" .Values.renewEvery "GRACE" (include "redleader.grace" .) "HANDOVER_DELAY" (include "redleader.handoverDelay" .)
  "STOP_TIMEOUT" .Values.stopTimeout "MAX_FAILED_EXTENDS" .Values.maxFailedExtends "LISTEN" (include "redleader.listen" .) "LOG_LEVEL" .Values.logLevel
  "APP_DETECT" .RedleaderDetect "APP_READY" $app.check "APP_READY_EVERY" $app.every "APP_READY_FAILURES" $app.failures "APP_GRACE" $app.grace "LEADERSHIP_FILE" .Values.leadershipFile
  "EXIT_ON_FAILURE" (and $wrap.exitOnFailure "on") "ON_EXIT" $wrap.onExit "ON_LOST" $wrap.onLost "STOP_SIGNAL" $wrap.stopSignal "STOP_TARGET" $wrap.stopTarget "ON_ELECTED" $wrap.onElected "ON_STEPPED_DOWN" $wrap.onSteppedDown "HOOK_TIMEOUT" $wrap.hookTimeout }}
{{- if $value }}
- name: REDLEADER_{{ $variable }}
  value: {{ $value | quote }}
{{- end }}
{{- end }}
{{- with .Values.preferZones }}
- name: REDLEADER_PREFER_ZONE
  value: {{ join "," . | quote }}
- name: REDLEADER_ZONE
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
{{- end }}
{{- include "redleader.publishEnv" . }}
{{- include "redleader.proxyEnv" . }}
{{- include "redleader.probeEnv" . }}
{{- include "redleader.revisionEnv" . }}
{{- end -}}

{{/* An address without a host means all IPv4 and IPv6 addresses. Older images do not support that form. */}}
{{- define "redleader.listen" -}}
{{- if and (hasPrefix ":" .Values.listen) (include "redleader.isImageBefore" (dict "context" . "minor" 3)) }}0.0.0.0{{ end }}{{ .Values.listen -}}
{{- end -}}

{{- define "redleader.port" -}}{{ regexFind "[0-9]+$" .Values.listen }}{{- end -}}

{{/*
Returns the app's ports as a JSON array of `name`, `port`, `servicePort`, `protocol` and `appProtocol`. It contains
`app.port`, named `app`, and the entries of `app.ports`.
*/}}
{{- define "redleader.ports" -}}
{{- $ports := list -}}
{{- $servicePort := (.Values.service).port -}}
{{- with .Values.app.port }}{{ $ports = append $ports (dict "name" "app" "port" . "servicePort" $servicePort) }}{{ end -}}
{{- range .Values.app.ports }}{{ $ports = append $ports . }}{{ end -}}
{{- toJson $ports -}}
{{- end -}}

{{/*
Returns the ports of the app's container. They include the proxy ports, because before Kubernetes 1.33 a Service cannot
resolve the name of a native sidecar's port.
*/}}
{{- define "redleader.containerPorts" -}}
{{- range include "redleader.proxiedPorts" . | fromJsonArray }}
- {name: {{ toYaml .name }}, containerPort: {{ int64 .proxyPort }}, protocol: TCP}
- {name: {{ .direct }}, containerPort: {{ int64 .port }}, protocol: TCP}
{{- end }}
{{- range include "redleader.ports" . | fromJsonArray }}
{{- if or (not $.Values.proxy.enabled) (eq (toString .proxy) "none") }}
- {name: {{ toYaml .name }}, containerPort: {{ int64 .port }}, protocol: {{ .protocol | default "TCP" }}}
{{- end }}
{{- end }}
{{- end -}}
