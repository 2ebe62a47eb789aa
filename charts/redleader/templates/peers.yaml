{{- include "redleader.peerService" . }}
