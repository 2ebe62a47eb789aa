{{- /* Helm names this file when it refuses a rollback. */ -}}
{{ include "redleader.rollbackGuard" . }}
