{{/* Looks up the running pods, and reads their mode and features from their specs. */}}

{{/*
Returns JSON about the pods that match a selector: their `count`, the number that are terminating (`ending`), and their
distinct `contenders` and `features`. A workload's status omits terminating pods, although such a pod can lead until its
app exits.
(dict "namespace" NAMESPACE "selector" LABELS)
*/}}
{{- define "redleader.internal.podsOf" -}}
  {{- $contenders := list -}}
  {{- $features := list -}}
  {{- $terminating := 0 -}}
  {{- $pods := lookup "v1" "Pod" .namespace "" | default dict -}}
  {{- range $pod := $pods.items -}}
    {{- $labels := $pod.metadata.labels | default dict -}}
    {{- $isSelected := not (empty $.selector) -}}
    {{- range $key, $value := $.selector -}}
      {{- if ne (get $labels $key | toString) $value -}}
        {{- $isSelected = false -}}
      {{- end -}}
    {{- end -}}

    {{- $isTerminating := not (empty $pod.metadata.deletionTimestamp) -}}
    {{- $phase := $pod.status.phase | default "" -}}
    {{- $isFinished := and (not $isTerminating) (has $phase (list "Succeeded" "Failed")) -}}

    {{- if and $isSelected (not $isFinished) -}}
      {{- $written := include "redleader.internal.contenderOfPod" $pod.spec -}}
      {{- $contender := include "redleader.internal.expandNamespace" (dict "text" $written "namespace" $.namespace) -}}
      {{- $contenders = append $contenders (fromJson $contender) -}}
      {{- $features = append $features (include "redleader.internal.featuresOfPod" $pod.spec | fromJson) -}}
      {{- if $isTerminating -}}
        {{- $terminating = add1 $terminating -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}

  {{- dict
    "contenders" (uniq $contenders)
    "features" (uniq $features)
    "count" (len $contenders)
    "ending" $terminating | toJson -}}
{{- end -}}

{{/* Returns a JSON list with each `redleader.internal.featuresOfPod` that a running pod may have. */}}
{{- define "redleader.internal.runningFeatures" -}}
  {{- $running := include "redleader.internal.running" . | fromJson -}}
  {{- $features := list $running.features -}}

  {{- /* Until a rollout is over, pods may have other settings than their workload. */ -}}
  {{- if $running.rolls -}}
    {{- $arguments := dict "namespace" .Release.Namespace "selector" $running.selector -}}
    {{- $features = concat $features (include "redleader.internal.podsOf" $arguments | fromJson).features -}}
  {{- end -}}
  {{- toJson $features -}}
{{- end -}}

{{/* Returns JSON with the booleans `isWrapped`, `hasProxy` and `publishesLabel` for a pod spec. */}}
{{- define "redleader.internal.featuresOfPod" -}}
  {{- $containers := list -}}
  {{- $variables := list -}}
  {{- range $container := concat (.initContainers | default list) (.containers | default list) -}}
    {{- $containers = append $containers $container.name -}}
    {{- range $variable := $container.env -}}
      {{- $variables = append $variables $variable.name -}}
    {{- end -}}
  {{- end -}}

  {{- dict
    "isWrapped" (has "redleader-install" $containers)
    "hasProxy" (has "REDLEADER_PROXY" $variables)
    "publishesLabel" (has "REDLEADER_KUBE_LABEL" $variables) | toJson -}}
{{- end -}}

{{/* Infers the mode of a workload without the mode annotation. (dict "pod" POD_SPEC "publish" VALUES) */}}
{{- define "redleader.internal.modeOfPod" -}}
  {{- $mode := "" -}}
  {{- range $container := concat (.pod.initContainers | default list) (.pod.containers | default list) -}}
    {{- $names := list -}}
    {{- range $variable := $container.env -}}
      {{- $names = append $names $variable.name -}}
    {{- end -}}

    {{- /* Without a probe, a publisher shows the mode, unless the `publish` values enable it anyway. */ -}}
    {{- if has "REDLEADER_LOCK" $names -}}
      {{- $probePath := (($container.readinessProbe).httpGet).path | default "" -}}
      {{- if eq $probePath "/routez" -}}
        {{- $mode = "label" -}}
      {{- else if $probePath -}}
        {{- $mode = "readiness" -}}
      {{- else if and (eq $container.name "redleader") (eq (toJson $container.args) `["run"]`) -}}
        {{- /* The library's sidecar has a readiness probe in every other mode. */ -}}
        {{- $mode = "all" -}}
      {{- else if and (has "REDLEADER_KUBE_LABEL" $names) (not $.publish.label) -}}
        {{- $mode = "label" -}}
      {{- else if and (has "REDLEADER_KUBE_CONDITION" $names) (not $.publish.condition) -}}
        {{- $mode = "gate" -}}
      {{- else -}}
        {{- $mode = "readiness" -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}

  {{- range $gate := .pod.readinessGates -}}
    {{- if eq $gate.conditionType "redleader.dev/leader" -}}
      {{- $mode = "gate" -}}
    {{- end -}}
  {{- end -}}
  {{- $mode -}}
{{- end -}}
