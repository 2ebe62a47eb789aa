# Mode label: all pods are Ready, and Services with the label redleader.dev/route select the leader.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [defaults.yaml, access.yaml]
configurations: [references.yaml]
patches:
  # Kustomize merges lists only in kinds that it knows. So an Argo Rollout with a template of its own passes for a ReplicaSet.
  - target: {group: argoproj.io, kind: Rollout}
    patch: |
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
  - {path: service.yaml, target: {kind: Service, labelSelector: redleader.dev/route=leader}}
  # Each of these gets the hash of its content, whatever generatorOptions say, so that no app overwrites another's.
  - target: {kind: ConfigMap|Secret|RoleBinding, name: redleader|redleader-defaults}
    patch: |
      - {op: add, path: /metadata/annotations/internal.config.kubernetes.io~1needsHashSuffix, value: enabled}
