{{- include "redleader.internal.access" (dict "context" . "marksAccount" false) }}
