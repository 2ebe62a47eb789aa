{{/*
Looks up the running workload. An upgrade keeps its mode and must not let two replicas lead. The settings are read from
the pods' environment, which works for releases of every version.
*/}}

{{/*
Returns the running workload as JSON, or {} if there is none. The result is cached in the context. Fields:
  kind, name, uid, mode, replicas
  stages     see _rollback.tpl
  contender  see `redleader.contender`
  before     the previous node list
  rolls      true if some pods may still have the previous settings
  selector   the pods' labels
  ordered    true if a StatefulSet starts its pods one at a time
  others     the candidates, if the workload is ambiguous
  images     the images of the pod template
  proxyPorts its proxy ports, as strings
  hasRevision  true if its leader hands over during a rollout
*/}}
{{- define "redleader.running" -}}{{- include "redleader.values" . -}}
{{- if not (hasKey . "RedleaderRunning") -}}
{{- $found := include "redleader.findRunning" . | fromJson -}}
{{- $facts := dict -}}
{{- if $found.others -}}
{{- $facts = $found -}}
{{- else if $found.workload -}}
{{- $facts = include "redleader.factsOf" (dict "workload" $found.workload "publish" .Values.publish) | fromJson -}}
{{- $_ := set $facts "searched" $found.searched -}}
{{- end -}}
{{- $_ := set . "RedleaderRunning" (toJson $facts | replace "$(POD_NAMESPACE)" .Release.Namespace) -}}
{{- end -}}
{{- .RedleaderRunning -}}
{{- end -}}

{{/*
Finds the workload that has the release's name, or the one that `workload` names. Your own chart may use any name, so
the fallback is the release's workload that runs redleader. If there are several, the one with the same lock is used.
*/}}
{{- define "redleader.findRunning" -}}
{{- $given := .Values.workload | default dict -}}
{{- $name := $given.name | default (include "redleader.fullname" .) -}}
{{- $workload := lookup "apps/v1" ($given.kind | default "Deployment") .Release.Namespace $name | default dict -}}
{{- if or $workload $given.name (not .Release.IsUpgrade) -}}
{{- dict "workload" $workload | toJson -}}
{{- else -}}
{{- $selector := include "redleader.selectorLabels" . | fromYaml -}}
{{- $lock := include "redleader.lock" . -}}
{{- $same := list -}}{{- $ours := list -}}
{{- /* The redleader chart always selects by these labels, and has no `workload` value. */}}
{{- $isLibraryUser := hasKey .Values "workload" -}}
{{- range $kind := ternary (list "Deployment" "StatefulSet") (list "Deployment") $isLibraryUser -}}
{{- range (lookup "apps/v1" $kind $.Release.Namespace "" | default dict).items -}}
{{- $annotations := .metadata.annotations | default dict -}}
{{- $isRelease := eq (get $annotations "meta.helm.sh/release-name" | toString) $.Release.Name -}}
{{- $contender := include "redleader.contenderOfPod" .spec.template.spec | fromJson -}}
{{- if and $isRelease $contender.lock (or $isLibraryUser (eq (toJson .spec.selector.matchLabels) (toJson $selector))) -}}
{{- $found := merge (dict "kind" $kind) . -}}
{{- $ours = append $ours $found -}}
{{- if eq $contender.lock $lock }}{{ $same = append $same $found }}{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if or $same (le (len $ours) 1) -}}
{{- dict "workload" (concat $same $ours | first) "searched" $isLibraryUser | toJson -}}
{{- else -}}
{{- $names := list -}}
{{- range $ours }}{{ $names = append $names (printf "%s %s" .kind .metadata.name) }}{{ end -}}
{{- dict "others" $names | toJson -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "redleader.factsOf" -}}
{{- $workload := .workload -}}
{{- $annotations := $workload.metadata.annotations | default dict -}}
{{- $status := $workload.status | default dict -}}
{{- $replicas := $status.replicas | default 0 | int64 -}}
{{- $isUnobserved := lt ($status.observedGeneration | default 0 | int64) ($workload.metadata.generation | default 0 | int64) -}}
{{- $pod := $workload.spec.template.spec -}}
{{- $mode := get $annotations "redleader.dev/mode" | default (include "redleader.modeOfPod" (dict "pod" $pod "publish" .publish)) -}}
{{- $facts := dict "kind" ($workload.kind | default "Deployment") "name" $workload.metadata.name "mode" $mode -}}
{{- $_ := set $facts "uid" $workload.metadata.uid -}}
{{- $_ := set $facts "stages" (get $annotations "redleader.dev/stages" | splitList "," | compact) -}}
{{- $_ := set $facts "replicas" $replicas -}}
{{- $_ := set $facts "wanted" ($workload.spec.replicas | default 0 | int64) -}}
{{- $_ := set $facts "contender" (include "redleader.contenderOfPod" $pod | fromJson) -}}
{{- $images := list -}}{{- $proxyPorts := list -}}
{{- range concat ($pod.initContainers | default list) $pod.containers -}}
{{- $images = append $images .image -}}
{{- range .env -}}
  {{- if eq .name "REDLEADER_REVISION" -}}
    {{- $_ := set $facts "hasRevision" true -}}
  {{- end -}}
{{- end -}}
{{- range .env }}{{ if eq .name "REDLEADER_PROXY" }}{{ range regexFindAll "[0-9]+=" (get . "value") -1 }}{{ $proxyPorts = append $proxyPorts (trimSuffix "=" .) }}{{ end }}{{ end }}{{ end -}}
{{- end -}}
{{- $_ := set $facts "images" $images -}}
{{- $_ := set $facts "proxyPorts" $proxyPorts -}}
{{- $_ := set $facts "before" (get $annotations "redleader.dev/nodes-before") -}}
{{- $_ := set $facts "rolls" (or $isUnobserved (lt ($status.updatedReplicas | default 0 | int64) $replicas)) -}}
{{- $_ := set $facts "selector" $workload.spec.selector.matchLabels -}}
{{- $_ := set $facts "ordered" (eq ($workload.spec.podManagementPolicy | default "") "OrderedReady") -}}
{{- $facts | toJson -}}
{{- end -}}

{{/* Infers the mode from the pod spec, for workloads without the mode annotation. */}}
{{- define "redleader.modeOfPod" -}}
{{- $mode := "" -}}
{{- range concat (.pod.initContainers | default list) (.pod.containers | default list) -}}
{{- $names := list -}}
{{- range .env }}{{ $names = append $names .name }}{{ end -}}
{{- if has "REDLEADER_LOCK" $names -}}
{{- $path := ((.readinessProbe).httpGet).path | default "" -}}
{{- if eq $path "/routez" }}{{ $mode = "label" -}}
{{- else if $path }}{{ $mode = "readiness" -}}
{{- else if and (has "REDLEADER_KUBE_LABEL" $names) (not $.publish.label) }}{{ $mode = "label" -}}
{{- else if and (has "REDLEADER_KUBE_CONDITION" $names) (not $.publish.condition) }}{{ $mode = "gate" -}}
{{- else }}{{ $mode = "readiness" -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- range .pod.readinessGates }}{{ if eq .conditionType "redleader.dev/leader" }}{{ $mode = "gate" }}{{ end }}{{ end -}}
{{- $mode -}}
{{- end -}}

{{/*
Returns, as JSON, the settings that all replicas must agree on, read from a container's environment: lock, node list or
Lease, TTL and quarantine in milliseconds, and clock margin in percent. Values that are only known in the cluster, such
as those from a Secret, are omitted.
*/}}
{{- define "redleader.contender" -}}
{{- $env := dict "REDLEADER_TTL" "8s" "REDLEADER_CLOCK_MARGIN" "10%" "REDLEADER_QUARANTINE" "" -}}
{{- range . }}{{ $_ := set $env .name (ternary "?" (.value | default "" | toString) (hasKey . "valueFrom")) }}{{ end -}}
{{- $known := dict -}}
{{- range $variable, $key := dict "REDLEADER_LOCK" "lock" "REDLEADER_REDIS" "list" "REDLEADER_LEASE" "lease" -}}
{{- $value := get $env $variable -}}
{{- if and $value (ne $value "?") }}{{ $_ := set $known $key $value }}{{ end -}}
{{- end -}}
{{- with $known.list }}{{ $_ := set $known "list" (include "redleader.listOf" .) }}{{ end -}}
{{- if not (has "?" (list $env.REDLEADER_TTL $env.REDLEADER_CLOCK_MARGIN $env.REDLEADER_QUARANTINE)) -}}
{{- $ttl := include "redleader.milliseconds" $env.REDLEADER_TTL | int64 -}}
{{- $margin := trimSuffix "%" $env.REDLEADER_CLOCK_MARGIN | float64 -}}
{{- $quarantine := include "redleader.covering" (dict "ttl" $ttl "margin" $margin) | int64 -}}
{{- with $env.REDLEADER_QUARANTINE }}{{ $quarantine = include "redleader.milliseconds" . | int64 }}{{ end -}}
{{- $_ := set $known "ttl" $ttl -}}{{- $_ := set $known "margin" $margin -}}{{- $_ := set $known "quarantine" $quarantine -}}
{{- end -}}
{{- $known | toJson -}}
{{- end -}}

{{/* Returns `redleader.contender` for the pod's redleader container, or {} if it has none. */}}
{{- define "redleader.contenderOfPod" -}}
{{- $env := list -}}
{{- range concat (.initContainers | default list) (.containers | default list) -}}
{{- $all := .env -}}
{{- range .env }}{{ if eq .name "REDLEADER_LOCK" }}{{ $env = $all }}{{ end }}{{ end -}}
{{- end -}}
{{- if $env }}{{ include "redleader.contender" $env }}{{ else }}{}{{ end -}}
{{- end -}}

{{/* Returns the minimum quarantine for a TTL and clock margin, in milliseconds. */}}
{{- define "redleader.covering" -}}
{{- mulf .ttl (addf 1.0 (divf .margin 100.0)) | ceil | int64 -}}
{{- end -}}
