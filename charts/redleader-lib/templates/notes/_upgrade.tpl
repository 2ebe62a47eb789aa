{{/* Warnings about upgrades. */}}

{{/* Returns text for NOTES.txt on whether an upgrade to an app that fails to start can drop requests. */}}
{{- define "redleader.brokenUpgrade" -}}
  {{- $cannot := "cannot promise zero downtime in an upgrade to an app that crashes or starts slowly" -}}
  {{- if include "redleader.internal.awaitsHandover" . -}}
A rollout keeps the old leader until a new pod's app is ready, and then hands over: see docs/guides/modes.md#rollouts.
  {{- else if include "redleader.internal.handsOver" . -}}
This upgrade replaces all pods at once, because the old ones cannot hand over.
The protection of rolloutHandover begins with the next `helm upgrade`, even if that changes no value.
  {{- else if include "redleader.internal.onlyLeaderReady" . -}}
    {{- $mode := include "redleader.internal.mode" . -}}
Mode {{ $mode }} {{ $cannot }}, or to a missing image: a rollout stops all old pods at once.
    {{- with include "redleader.internal.handoverObstacle" . }}
The value rolloutHandover would keep the old leader, but it {{ . }}.
    {{- else }}
Recommended: with `--set rolloutHandover=true`, the old leader serves until a new pod's app is ready.
    {{- end -}}
  {{- else if eq (toString (.Values.strategy).type) "Recreate" -}}
The strategy Recreate {{ $cannot }}, or to a missing image: it stops all old pods first.
  {{- else if .Values.wrap.enabled -}}
wrap.enabled {{ $cannot }}: the command runs only on the leader, so a rollout cannot try it first.
  {{- else if or .Values.app.readinessProbe .Values.app.startupProbe -}}
    {{- /* The rollout waits for the app's probe, so no warning is needed. */ -}}
  {{- else if include "redleader.servesOnAll" . -}}
This release {{ $cannot }}: in mode all, a rollout waits for the app only if it has a readiness probe.
  {{- else if has (include "redleader.internal.detect" .) (list "" "on") -}}
This release {{ $cannot }}: a rollout waits for the app only if it has a readiness probe, or a port and appReady.detect.
  {{- else -}}
    {{- $message := print
      "A new pod is Ready when its app has opened port %s, or has run for %v. "
      "If only a leader opens it, set appReady.detect=false." -}}
    {{- printf $message (include "redleader.internal.detect" .) (.Values.appReady.grace | default "1m") -}}
  {{- end -}}
{{- end -}}

{{/* Returns a warning for NOTES.txt if an upgrade found no running workload to compare with. */}}
{{- define "redleader.unchecked" -}}
  {{- $running := include "redleader.internal.running" . | fromJson -}}
  {{- if and .Release.IsUpgrade (not ($running.contender).lock) -}}
    {{- print
      "Lock, ttl and list of nodes were not compared with the replicas that run, because no workload of this release "
      "shows them. If any of these has changed, two replicas could lead until the rollout is over." -}}
  {{- end -}}
{{- end -}}
