{{/* The checks and notes of mode `all`, in which every replica serves requests. */}}

{{/* Rejects the values that keep requests from a standby's app. */}}
{{- define "redleader.checkModeAll" -}}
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
{{- define "redleader.checkModeSwitch" -}}
  {{- $running := include "redleader.running" . | fromJson -}}
  {{- $from := toString $running.mode -}}
  {{- $to := include "redleader.mode" . -}}

  {{- /* The library cannot see your Service, so it assumes one unless you describe an app without ports. */ -}}
  {{- $isDescribed := or .Values.app.image (not (hasKey .Values "workload")) -}}
  {{- $hasService := or (include "redleader.ports" . | fromJsonArray) (not $isDescribed) -}}

  {{- if not $running.replicas -}}
    {{- /* No pod can get a request that it is unfit for. */ -}}
  {{- else if and (eq $to "all") (ne $from "all") -}}
    {{- $message := print
      "mode all would send requests to the running standbys, which %s: "
      "upgrade with mode=%s and %s=false first, wait until the rollout is over, and then set mode=all" -}}
    {{- range include "redleader.runningFeatures" . | fromJsonArray -}}
      {{- if .isWrapped -}}
        {{- fail (printf $message "run no app under the process wrapper" $from "wrap.enabled") -}}
      {{- else if .hasProxy -}}
        {{- fail (printf $message "forward them to the leader's proxy" $from "proxy.enabled") -}}
      {{- end -}}
    {{- end -}}
  {{- else if and (eq $from "all") (eq $to "label") $hasService -}}
    {{- range include "redleader.runningFeatures" . | fromJsonArray -}}
      {{- if not .publishesLabel -}}
        {{- fail (print
          "mode label would leave the Service without an endpoint, because the running pods publish no role label: "
          "upgrade with mode=all and publish.label=true first, wait until the rollout is over, "
          "and then set mode=label") -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/* Returns a JSON list with each `redleader.featuresOfPod` that a running pod may have. */}}
{{- define "redleader.runningFeatures" -}}
  {{- $running := include "redleader.running" . | fromJson -}}
  {{- $features := list $running.features -}}

  {{- /* Until a rollout is over, pods may have other settings than their workload. */ -}}
  {{- if $running.rolls -}}
    {{- $arguments := dict "namespace" .Release.Namespace "selector" $running.selector -}}
    {{- $features = concat $features (include "redleader.podsOf" $arguments | fromJson).features -}}
  {{- end -}}
  {{- toJson $features -}}
{{- end -}}

{{/* Returns text for NOTES.txt on the limits of mode `all`, or nothing in another mode. */}}
{{- define "redleader.modeAllNotes" -}}
  {{- if include "redleader.servesOnAll" . -}}
    {{- $app := .Values.app -}}
Pods are Ready without a leader, so a wrong password or address passes a rollout and stops the background work.
Install the alerts, which report that: see docs/guides/modes.md#serving-on-all-replicas.

    {{- $hasPorts := include "redleader.ports" . | fromJsonArray -}}
    {{- if and $hasPorts (not $app.readinessProbe) }}

WARNING: The app has no readiness probe, so a pod can get requests that its app cannot serve. Set app.readinessProbe.
    {{- end }}
    {{- if and $hasPorts (not ($app.lifecycle).preStop) }}

WARNING: The app has no preStop hook, so a terminating pod can stop before it has left the Service, and fail requests.
From Kubernetes 1.30, set app.lifecycle.preStop.sleep.seconds=5.
    {{- end }}

    {{- $readsReadiness := and $app.readinessProbe (include "redleader.readsPod" .) -}}
    {{- $noticesHang := or $app.livenessProbe .Values.appReady.check $readsReadiness -}}
    {{- if and .Values.lease.enabled $app.image (not $noticesHang) }}

WARNING: On a Lease, a leader whose app hangs keeps the lock, and the background work stops.
Set app.livenessProbe or appReady.check, or publish.label with a readiness probe.
    {{- end }}
  {{- end -}}
{{- end -}}
