# Written by make charts
# Mode all: the plain election. Every replica gets requests, and the sidecar needs no RBAC permissions.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [defaults.yaml]
configurations: [references.yaml]
patches:
  # An Argo Rollout opts in with an annotation, which pod.yaml adds again unless the Rollout has a workloadRef.
  # Kustomize merges lists only in built-in kinds, so the Rollout is patched as a ReplicaSet.
  - target: {group: argoproj.io, kind: Rollout, annotationSelector: redleader.dev/sidecar-in=template}
    patch: |
      - {op: remove, path: /metadata/annotations/redleader.dev~1sidecar-in}
      - {op: copy, from: /spec/workloadRef, path: /metadata/annotations/redleader.dev~1workload}
  - target: {annotationSelector: redleader.dev/workload=null}
    patch: |
      - {op: replace, path: /apiVersion, value: apps/v1}
      - {op: replace, path: /kind, value: ReplicaSet}
  - {path: pod.yaml, target: {kind: Deployment|StatefulSet|DaemonSet|ReplicaSet|ReplicationController|Job}}
  - target: {annotationSelector: redleader.dev/workload}
    patch: |
      - {op: replace, path: /apiVersion, value: argoproj.io/v1alpha1}
      - {op: replace, path: /kind, value: Rollout}
      - {op: remove, path: /metadata/annotations/redleader.dev~1workload}
  - {path: cronjob.yaml, target: {kind: CronJob}}
  # The component's own objects get a hash suffix, so that two apps without `named` do not overwrite each other's.
  - target: {kind: ConfigMap, name: redleader-defaults}
    patch: &hash |
      - {op: add, path: /metadata/annotations/internal.config.kubernetes.io~1needsHashSuffix, value: enabled}
