{{/* Returns the workload annotations that the next upgrade reads. */}}
{{- define "redleader.listAnnotations" -}}
  {{- $nodes := include "redleader.internal.list" . -}}
  {{- $running := include "redleader.internal.running" . | fromJson -}}
  {{- $stages := include "redleader.internal.stages" . | fromJson -}}

  {{- /* An upgrade that keeps the node list also keeps the record of the previous one. */ -}}
  {{- $runningNodes := ($running.contender).list | default "" -}}
  {{- $previousNodes := ternary $running.before $runningNodes (eq $runningNodes $nodes) -}}

redleader.dev/mode: {{ include "redleader.internal.mode" . | quote }}
redleader.dev/stages: {{ join "," $stages.last | quote }}
  {{- with $previousNodes }}
redleader.dev/nodes-before: {{ . | quote }}
  {{- end }}
{{- end -}}
