{{- $redleader := pick . "Values" "Release" "Chart" "Capabilities" -}}
{{- include "my-app.redleader" $redleader -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "my-app.fullname" . }}
  labels: {{- include "my-app.labels" . | nindent 4 }}
  annotations: {{- include "redleader.listAnnotations" $redleader | nindent 4 }}
spec:
  replicas: {{ .Values.replicaCount }}
  {{- include "redleader.rollout" $redleader | nindent 2 }}
  selector:
    matchLabels: {{- include "my-app.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "my-app.labels" . | nindent 8 }}
        # The monitoring chart scrapes pods with this label.
        app.kubernetes.io/component: replica
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "redleader.serviceAccountName" $redleader }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: {{ include "redleader.terminationGracePeriodSeconds" $redleader }}
      {{- include "redleader.readinessGates" $redleader | nindent 6 }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      initContainers: {{- include "redleader.sidecar" $redleader | nindent 8 }}
      containers:
        - name: {{ .Chart.Name }}
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          ports: {{- include "redleader.containerPorts" $redleader | nindent 12 }}
          {{- include "redleader.appProbes" $redleader | nindent 10 }}
      volumes: {{- include "redleader.volumes" $redleader | nindent 8 }}
