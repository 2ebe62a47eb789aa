{{/* Kubernetes quantities, such as 100m or 32Mi. */}}

{{/* Converts a Kubernetes quantity to a number. An unknown form, such as a placeholder, gives 0. */}}
{{- define "redleader.internal.quantity" -}}
  {{- $factors := dict
    "m" 1e-3 "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12
    "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
  {{- $unit := regexFind "[A-Za-z]*$" (toString .) -}}
  {{- $number := toString . | trimSuffix $unit | float64 -}}
  {{- mulf $number (get $factors $unit | float64) -}}
{{- end -}}

{{/* True if the first quantity is known and less than the second: (list QUANTITY QUANTITY) */}}
{{- define "redleader.internal.isBelow" -}}
  {{- $amount := first . | include "redleader.internal.quantity" | float64 -}}
  {{- $bound := last . | include "redleader.internal.quantity" | float64 -}}
  {{- if and (gt $amount 0.0) (lt $amount $bound) -}}
    true
  {{- end -}}
{{- end -}}
