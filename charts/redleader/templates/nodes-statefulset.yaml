{{- include "redleader.values" . -}}
{{- if include "redleader.internal.ownNodes" . }}
  {{- $name := include "redleader.internal.nodesName" . }}
  {{- $selector := include "redleader.internal.nodeSelectorLabels" . | fromYaml }}

  {{- /* With fewer than three Redis nodes, a restart or an eviction ends the leadership. */}}
  {{- $toleratesRestart := ge (int .Values.nodes.count) 3 }}

  {{- /*
  A Redis node's quarantine begins only once its Service routes to the new pod. That takes up to kube-proxy's sync
  period, which is 10 s on some managed clusters, and the replicas then have to reconnect. minReadySeconds would not
  protect a drain, because a PodDisruptionBudget counts Ready pods.
  */}}
  {{- $routingSeconds := ternary 12 0 $toleratesRestart }}
  {{- $secondsToReady := include "redleader.internal.secondsToVote" . | int64 | add $routingSeconds }}

  {{- $podAnnotations := dict }}
  {{- if and (not .Values.nodes.persistence.enabled) $toleratesRestart }}
    {{- $podAnnotations = include "redleader.internal.safeToEvict"
      (dict "context" . "values" .Values.nodes "volumes" (list "data")) | fromYaml }}
  {{- end }}

  {{- /* CRI-O can reject an image that names no registry. A user's own image may rely on a search list, and stays. */}}
  {{- $image := .Values.nodes.image }}
  {{- $defaultImage := (.Files.Get "values.rules.yaml" | fromYaml).defaults.nodes.image }}
  {{- if and (eq $image $defaultImage) (not .Values.global.imageRegistry) }}
    {{- $image = print "docker.io/" $image }}
  {{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "redleader.metadata" (dict "context" . "name" $name) | nindent 2 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ int64 .Values.nodes.count }}
  # The nodes start independently. A rolling update still waits until each one is Ready, which means that it can vote.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    {{- $pod := dict "context" . "values" .Values.nodes "labels" $selector "annotations" $podAnnotations }}
    metadata: {{- include "redleader.internal.podMetadata" $pod | nindent 6 }}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 10
      {{- include "redleader.internal.podSettings" (dict "context" . "values" .Values.nodes) | nindent 6 }}
      {{- $spread := dict
        "values" .Values.nodes
        "selector" $selector
        "hosts" .Values.nodes.spread
        "minDomains" .Values.nodes.minDomains }}
      {{- include "redleader.internal.spread" $spread | trim | nindent 6 }}
      containers:
        - name: node
          {{- $imageParts := dict "context" . "image" $image "digest" .Values.nodes.imageDigest }}
          image: {{ include "redleader.internal.imageOf" $imageParts | quote }}
          {{- with .Values.nodes.imagePullPolicy }}
          imagePullPolicy: {{ . }}
          {{- end }}
          command: [sh, /etc/redleader-node/start]
          env:
            - name: PASSWORD
              valueFrom:
                secretKeyRef: {name: {{ include "redleader.internal.passwordSecret" . | quote }}, key: password}
          ports: [{name: redis, containerPort: 6379}]
          # A node becomes Ready only after it can vote, so the PodDisruptionBudget protects the other nodes until then.
          # Replicas can connect to it earlier.
          readinessProbe:
            tcpSocket: {port: redis}
            initialDelaySeconds: {{ $secondsToReady }}
            periodSeconds: 1
          {{- with .Values.nodes.securityContext }}
          securityContext: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.nodes.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: configuration, mountPath: /etc/redleader-node, readOnly: true}
            {{- if not .Values.nodes.existingSecret }}
            - {name: password, mountPath: /etc/redleader-password, readOnly: true}
            {{- end }}
      volumes:
        {{- if not .Values.nodes.existingSecret }}
        - name: password
          secret: {secretName: {{ $name }}, defaultMode: 0444}
        {{- end }}
        - name: configuration
          configMap: {name: {{ $name }}}
        {{- if not .Values.nodes.persistence.enabled }}
        - name: data
          emptyDir: {}
        {{- end }}
  {{- if .Values.nodes.persistence.enabled }}
  volumeClaimTemplates:
    # This list is compared as a whole, so it needs the API server's defaults to show no drift.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        volumeMode: Filesystem
        accessModes: [ReadWriteOnce]
        {{- with .Values.nodes.persistence.storageClassName }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.nodes.persistence.size | quote }}}}
  {{- end }}
{{- end }}
