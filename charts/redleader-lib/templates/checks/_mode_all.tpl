{{/* Checks of mode `all`, in which every replica serves requests. */}}

{{/* Rejects the values that keep requests from a standby's app. */}}
{{- define "redleader.internal.checkModeAll" -}}
  {{- if .Values.proxy.enabled -}}
    {{- fail (print
      "proxy.enabled cannot be used in mode all, because the proxy passes requests only to the leader's app: "
      "leave it out, or use mode label") -}}
  {{- end -}}
  {{- if .Values.wrap.enabled -}}
    {{- fail (print
      "wrap.enabled cannot be used in mode all, because a standby would have no running app to serve requests: "
      "leave it out and let the app check for leadership, or use mode label") -}}
  {{- end -}}
{{- end -}}

{{/*
Rejects a switch to or from mode `all` that the running pods cannot serve. The Service changes at once, and a rollout
replaces the pods only afterwards.
*/}}
{{- define "redleader.internal.checkModeSwitch" -}}
  {{- $running := include "redleader.internal.running" . | fromJson -}}
  {{- $from := toString $running.mode -}}
  {{- $to := include "redleader.internal.mode" . -}}

  {{- /* The library cannot see your Service, so it assumes one unless you describe an app without ports. */ -}}
  {{- $isDescribed := or .Values.app.image (not (hasKey .Values "workload")) -}}
  {{- $hasService := or (include "redleader.internal.ports" . | fromJsonArray) (not $isDescribed) -}}

  {{- if not $running.replicas -}}
    {{- /* No pod can get a request that it is unfit for. */ -}}
  {{- else if and (eq $to "all") (ne $from "all") -}}
    {{- $message := print
      "mode all would send requests to the running standbys, which %s: "
      "upgrade with mode=%s and %s=false first, wait until the rollout is over, and then set mode=all" -}}
    {{- range include "redleader.internal.runningFeatures" . | fromJsonArray -}}
      {{- if .isWrapped -}}
        {{- fail (printf $message "run no app under the process wrapper" $from "wrap.enabled") -}}
      {{- else if .hasProxy -}}
        {{- fail (printf $message "forward them to the leader's proxy" $from "proxy.enabled") -}}
      {{- end -}}
    {{- end -}}
  {{- else if and (eq $from "all") (eq $to "label") $hasService -}}
    {{- range include "redleader.internal.runningFeatures" . | fromJsonArray -}}
      {{- if not .publishesLabel -}}
        {{- fail (print
          "mode label would leave the Service without an endpoint, because the running pods publish no role label: "
          "upgrade with mode=all and publish.label=true first, wait until the rollout is over, "
          "and then set mode=label") -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
