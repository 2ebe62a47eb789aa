{{/* The ingress rules of the redleader chart's NetworkPolicy. Policies add up, so each rule names its clients. */}}

{{/* Returns the rules as a JSON array. */}}
{{- define "redleader.internal.ownIngressRules" -}}
  {{- $policy := .Values.networkPolicy -}}
  {{- $appPorts := list -}}
  {{- range include "redleader.internal.ports" . | fromJsonArray -}}
    {{- $appPorts = append $appPorts (dict "port" .port "protocol" (.protocol | default "TCP")) -}}
  {{- end -}}
  {{- $proxyPorts := include "redleader.internal.openProxyPorts" . | fromJsonArray -}}
  {{- range $proxyPorts -}}
    {{- $appPorts = append $appPorts (dict "port" (atoi .) "protocol" "TCP") -}}
  {{- end -}}

  {{- /* By number: some network plugins do not resolve the names of a native sidecar's ports. */ -}}
  {{- $ownPort := dict "port" (include "redleader.internal.port" . | atoi) "protocol" "TCP" -}}
  {{- $grants := list (list (list $ownPort) ($policy.from | default $policy.appFrom)) -}}
  {{- if $appPorts -}}
    {{- $grants = prepend $grants (list $appPorts $policy.appFrom) -}}
  {{- end -}}
  {{- if $proxyPorts -}}
    {{- /* The peer port has no authentication. */ -}}
    {{- $peerPort := dict "port" (include "redleader.internal.peerPort" . | atoi) "protocol" "TCP" -}}
    {{- $replicas := dict "podSelector" (dict "matchLabels" (include "redleader.selectorLabels" . | fromYaml)) -}}
    {{- $grants = append $grants (list (list $peerPort) (list $replicas)) -}}
  {{- end -}}

  {{- $rules := list -}}
  {{- range $grant := $grants -}}
    {{- $clients := last $grant -}}
    {{- $word := toString $clients | trim | lower -}}
    {{- if and $clients (kindIs "slice" $clients) -}}
      {{- $rules = append $rules (dict "ports" (first $grant) "from" $clients) -}}
    {{- else if eq $word "all" -}}
      {{- $rules = append $rules (dict "ports" (first $grant)) -}}
    {{- else if ne $word "none" -}}
      {{- fail (print
        "networkPolicy.enabled needs networkPolicy.appFrom, because it would add to your own policies: "
        "list the app's clients as in a NetworkPolicy's `from`, set it to none if your policies admit them, or to all. "
        "These clients may also read the metrics, unless networkPolicy.from lists others, such as Prometheus") -}}
    {{- end -}}
  {{- end -}}
  {{- toJson $rules -}}
{{- end -}}
