{{/* The entry point of all checks, and the checks of the labels and the update strategy. */}}

{{/* Rejects incompatible values, with a message that names the remedy. Include it once in your own chart. */}}
{{- define "redleader.checks" -}}
  {{- include "redleader.values" . -}}
  {{- if .Values.lease.enabled -}}
    {{- include "redleader.internal.checkLease" . -}}
  {{- else -}}
    {{- include "redleader.internal.checkNodes" . -}}
  {{- end -}}
  {{- if include "redleader.servesOnAll" . -}}
    {{- include "redleader.internal.checkModeAll" . -}}
  {{- end -}}
  {{- include "redleader.internal.checkApp" . -}}
  {{- if .Values.proxy.enabled -}}
    {{- include "redleader.internal.checkProxy" . -}}
  {{- end -}}
  {{- include "redleader.internal.checkLabels" . -}}
  {{- include "redleader.internal.checkHandover" . -}}

  {{- if include "redleader.internal.onlyLeaderReady" . -}}
    {{- if .Values.pdb.enabled -}}
      {{- $message := print
        "pdb.enabled blocks every drain for ever in mode %s, "
        "where one pod is Ready and it is the one to be drained: leave it out, or use mode label" -}}
      {{- fail (printf $message (include "redleader.internal.mode" .)) -}}
    {{- end -}}
    {{- include "redleader.internal.checkStrategy" . -}}
  {{- end -}}
  {{- with .Values.strategy -}}
    {{- if and .rollingUpdate (eq (toString .type) "Recreate") -}}
      {{- fail "strategy.rollingUpdate cannot be used with the type Recreate: leave it out" -}}
    {{- end -}}
  {{- end -}}

  {{- include "redleader.internal.checkProgram" . -}}
  {{- $_ := include "redleader.terminationGracePeriodSeconds" . -}}
  {{- include "redleader.internal.checkRunning" . -}}
  {{- include "redleader.internal.checkProxyChoice" . -}}
{{- end -}}

{{/* Rejects overrides of the labels that Services select pods by. */}}
{{- define "redleader.internal.checkLabels" -}}
  {{- $reserved := append (include "redleader.selectorLabels" . | fromYaml | keys) "redleader.dev/role" -}}

  {{- /*
  While the proxy is being turned off, this label would put standbys without it into the Service of all replicas.
  */ -}}
  {{- if and (not .Values.proxy.enabled) (include "redleader.internal.openProxyPorts" . | fromJsonArray) -}}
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
{{- define "redleader.internal.checkStrategy" -}}
  {{- with .Values.strategy -}}
    {{- $unavailable := (.rollingUpdate | default dict).maxUnavailable | toString -}}
    {{- if and (ne (toString .type) "Recreate") (ne $unavailable "100%") -}}
      {{- $message := print
        "strategy %s deadlocks in mode %s: a new pod is never Ready while the old one leads, "
        "so the old one is never stopped; use Recreate, or RollingUpdate with maxUnavailable 100%%, or mode label" -}}
      {{- fail (printf $message (toJson .) (include "redleader.internal.mode" $)) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
