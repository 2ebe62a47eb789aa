{{- if include "redleader.ownNodes" . }}
{{- $name := printf "%s-nodes" (include "redleader.hostName" .) -}}
{{- $selector := include "redleader.nodeSelectorLabels" . | fromYaml -}}
{{- $metadata := include "redleader.metadata" (dict "context" . "name" $name) -}}
{{- $podAnnotations := dict -}}
{{- /* With fewer than three Redis nodes, an eviction would end the leadership. */ -}}
{{- if and (not .Values.nodes.persistence.enabled) (ge (int .Values.nodes.count) 3) -}}
{{- $podAnnotations = include "redleader.safeToEvict" (dict "context" . "values" .Values.nodes "volumes" (list "data")) | fromYaml -}}
{{- end -}}
{{- $existing := dict -}}
{{- if eq (include "redleader.passwordSecret" .) $name -}}
  {{- $existing = lookup "v1" "Secret" .Release.Namespace $name | default dict -}}
{{- end -}}
{{- /* nodes.existingSecret may name the generated Secret, which Helm would delete if it were no longer rendered. */ -}}
{{- $isOfRelease := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $existing) .Release.Name -}}
{{- $isOfChart := eq (dig "metadata" "labels" "app.kubernetes.io/name" "" $existing) (get $selector "app.kubernetes.io/name") -}}
{{- /* CRI-O can reject an image that names no registry. A user's own image may rely on a search list, and stays. */ -}}
{{- $image := .Values.nodes.image -}}
{{- $defaultImage := (.Files.Get "values.rules.yaml" | fromYaml).defaults.nodes.image -}}
{{- if and (eq $image $defaultImage) (not .Values.global.imageRegistry) -}}
  {{- $image = print "docker.io/" $image -}}
{{- end -}}
{{- if or (not .Values.nodes.existingSecret) (and $isOfRelease $isOfChart) }}
apiVersion: v1
kind: Secret
metadata: {{- $metadata | nindent 2 }}
data:
  password: {{ dig "data" "password" (randAlphaNum 32 | b64enc) $existing | quote }}
---
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata: {{- $metadata | nindent 2 }}
data:
  # The settings are part of the script, because pods of an earlier revision run it too when their container restarts.
  start: |
    server={{ .Values.nodes.command | squote }}
    secret={{ include "redleader.passwordSecret" . | squote }}
    repairs_data={{ not .Values.nodes.persistence.enabled }}
    {{- .Files.Get "files/start-redis.sh" | trim | nindent 4 }}
---
# The StatefulSet's headless Service.
apiVersion: v1
kind: Service
metadata: {{- $metadata | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- toYaml $selector | nindent 4 }}
  ports: [{name: redis, port: 6379, targetPort: redis}]
{{- range until (int .Values.nodes.count) }}
---
# One Service per Redis node. Its IP survives rescheduling, so a stale DNS cache cannot cost a vote.
apiVersion: v1
kind: Service
metadata: {{- include "redleader.metadata" (dict "context" $ "name" (printf "%s-node-%d" (include "redleader.hostName" $) .)) | nindent 2 }}
spec:
  publishNotReadyAddresses: true
  selector:
    {{- toYaml $selector | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ . }}
  ports: [{name: redis, port: 6379, targetPort: redis}]
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- $metadata | nindent 2 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ int64 .Values.nodes.count }}
  # The nodes start independently. A rolling update still waits until each one is Ready, which means that it can vote.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata: {{- include "redleader.podMetadata" (dict "context" . "values" .Values.nodes "labels" $selector "annotations" $podAnnotations) | nindent 6 }}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 10
      {{- include "redleader.podSettings" (dict "context" . "values" .Values.nodes) | nindent 6 }}
      {{- include "redleader.spread" (dict "values" .Values.nodes "selector" $selector "hosts" .Values.nodes.spread) | trim | nindent 6 }}
      containers:
        - name: node
          image: {{ include "redleader.imageOf" (dict "context" . "image" $image "digest" .Values.nodes.imageDigest) | quote }}
          {{- with .Values.nodes.imagePullPolicy }}
          imagePullPolicy: {{ . }}
          {{- end }}
          command: [sh, /etc/redleader-node/start]
          env:
            - name: PASSWORD
              valueFrom:
                secretKeyRef: {name: {{ include "redleader.passwordSecret" . | quote }}, key: password}
          ports: [{name: redis, containerPort: 6379}]
          # A node becomes Ready once it can vote, so the PodDisruptionBudget protects the other nodes until then.
          # Replicas can connect to it earlier.
          readinessProbe:
            tcpSocket: {port: redis}
            initialDelaySeconds: {{ include "redleader.secondsToVote" . }}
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
---
# A drain evicts one Redis node at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- $metadata | nindent 2 }}
spec:
  maxUnavailable: 1
  # An unhealthy Redis node must not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
{{- end }}
