{{/* Durations in the binary's format, such as 500ms, 8s or 1m30s. */}}

{{/* Converts a duration to milliseconds. */}}
{{- define "redleader.internal.milliseconds" -}}
  {{- $factors := dict "ms" 1 "mil" 1 "s" 1000 "m" 60000 "h" 3600000 "d" 86400000 "w" 604800000 -}}
  {{- $total := 0 -}}
  {{- range $part := regexFindAll "[0-9.]{1,15} *(ms|mil|[smhdw])" (lower .) -1 -}}
    {{- $number := regexFind "[0-9.]+" $part -}}
    {{- $unit := regexFind "[a-z]+" $part -}}
    {{- $total = add $total (mulf $number (get $factors $unit)) -}}
  {{- end -}}
  {{- $total -}}
{{- end -}}

{{/* Converts milliseconds to a duration. */}}
{{- define "redleader.internal.duration" -}}
  {{- $millis := int64 . -}}
  {{- if mod $millis 1000 -}}
    {{- $millis }}ms
  {{- else -}}
    {{- div $millis 1000 }}s
  {{- end -}}
{{- end -}}

{{/* Converts milliseconds to whole seconds, and rounds up. */}}
{{- define "redleader.internal.wholeSeconds" -}}
  {{- div (add . 999) 1000 -}}
{{- end -}}

{{/*
Returns both interpretations of an ambiguous duration such as 5M, 10.000ms or 1.30h, or nothing if it is unambiguous.
*/}}
{{- define "redleader.internal.twoReadings" -}}
  {{- $duration := . -}}
  {{- $ambiguities := dict
    `([\d.]+) *M` "${1}min for minutes, or months in days"
    `([1-9]\d*)[.,]000 *(\pL+)` "${1}000${2} or ${1}${2}"
    `([1-9]\d*)[.,](\d[1-9]|[1-9]0)0 *(\pL+)` "${1}${2}0${3} or ${1}.${2}${3}"
    `(\d+)\.(15|30|45) *h` "${1}h${2}m, or the fraction in minutes"
    `(\d+)\.(15|30|45) *(?:m|min)` "${1}m${2}s, or the fraction in seconds" -}}

  {{- $readings := "" -}}
  {{- range $part, $replacement := $ambiguities -}}
    {{- /* Other parts may surround the ambiguous one, as in 1h5M. */ -}}
    {{- $whole := printf `^(?:[\d.]+ *\pL+ *)*%s(?: *[\d.]+ *\pL+)*$` $part -}}
    {{- if regexMatch $whole $duration -}}
      {{- $readings = regexReplaceAll $whole $duration $replacement -}}
    {{- end -}}
  {{- end -}}
  {{- $readings -}}
{{- end -}}
