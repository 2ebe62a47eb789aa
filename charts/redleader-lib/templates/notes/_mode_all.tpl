{{/* Returns text for NOTES.txt on the limits of mode `all`, or nothing in another mode. */}}
{{- define "redleader.modeAllNotes" -}}
  {{- if include "redleader.servesOnAll" . -}}
    {{- $app := .Values.app -}}
Pods are Ready without a leader, so a wrong password or address passes a rollout and stops the background work.
Install the alerts, which report that: see docs/guides/modes.md#serving-on-all-replicas.

    {{- $hasPorts := include "redleader.internal.ports" . | fromJsonArray -}}
    {{- if and $hasPorts (not $app.readinessProbe) }}

WARNING: The app has no readiness probe, so a pod can get requests that its app cannot serve. Set app.readinessProbe.
    {{- end }}
    {{- if and $hasPorts (not ($app.lifecycle).preStop) }}

WARNING: The app has no preStop hook, so a terminating pod can stop before it has left the Service, and fail requests.
From Kubernetes 1.30, set app.lifecycle.preStop.sleep.seconds=5.
    {{- end }}

    {{- $readsReadiness := and $app.readinessProbe (include "redleader.internal.readsPod" .) -}}
    {{- $noticesHang := or $app.livenessProbe .Values.appReady.check $readsReadiness -}}
    {{- if and .Values.lease.enabled $app.image (not $noticesHang) }}

WARNING: On a Lease, a leader whose app hangs keeps the lock, and the background work stops.
Set app.livenessProbe or appReady.check, or publish.label with a readiness probe.
    {{- end }}
  {{- end -}}
{{- end -}}
