# Written by make charts
# Mode label: all pods are Ready, and Services with the label redleader.dev/route select the leader.
# List limits.yaml in your own resources. It is cluster-scoped, so here it would collide between apps.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [defaults.yaml, access.yaml]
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
  - path: pod.yaml
    target:
      kind: Deployment|StatefulSet|DaemonSet|ReplicaSet|ReplicationController|Job
      annotationSelector: redleader.dev/lock!=none
  - target: {annotationSelector: redleader.dev/workload}
    patch: |
      - {op: replace, path: /apiVersion, value: argoproj.io/v1alpha1}
      - {op: replace, path: /kind, value: Rollout}
      - {op: remove, path: /metadata/annotations/redleader.dev~1workload}
  - {path: cronjob.yaml, target: {kind: CronJob, annotationSelector: redleader.dev/lock!=none}}
  # The component's own objects get a hash suffix, so that two apps without `named` do not overwrite each other's.
  - target: {kind: ConfigMap, name: redleader-defaults}
    patch: &hash |
      - {op: add, path: /metadata/annotations/internal.config.kubernetes.io~1needsHashSuffix, value: enabled}
  - {target: {kind: RoleBinding, name: redleader}, patch: *hash}
  - {path: service.yaml, target: {kind: Service, labelSelector: redleader.dev/route=leader}}
  # Rejects the account `default`, which would share its permissions with every pod that names no account.
  # Only annotations can be selected, and copying a missing field gives null.
  - target: {annotationSelector: redleader.dev/sidecar-in=jobTemplate}
    patch: |
      - op: copy
        from: /spec/jobTemplate/spec/template/spec/serviceAccountName
        path: /metadata/annotations/redleader.dev~1account
  - target: {annotationSelector: redleader.dev/sidecar-in=template}
    patch: |
      - op: copy
        from: /spec/template/spec/serviceAccountName
        path: /metadata/annotations/redleader.dev~1account
  - target: {annotationSelector: "redleader.dev/account in (default, null, )"}
    patch: |
      - op: test
        path: /Mode label needs a serviceAccountName other than default in each workload of your resources
        value: true
  - target: {annotationSelector: redleader.dev/account}
    patch: |
      - {op: remove, path: /metadata/annotations/redleader.dev~1account}
transformers:
  # Fails unless one workload has the lock, which a database could otherwise take from its app.
  # Kustomize counts objects only for the source of a replacement, which cannot select by annotation.
  # The workloads therefore get a temporary API version, which Kustomize's error quotes.
  - |
    apiVersion: builtin
    kind: PatchTransformer
    metadata: {name: redleader-mark-workloads}
    target: {annotationSelector: "redleader.dev/sidecar-in, redleader.dev/lock!=shared"}
    patch: |
      - {op: copy, from: /apiVersion, path: /metadata/annotations/redleader.dev~1api-version}
      - op: replace
        path: /apiVersion
        value: redleader.dev/Exactly one workload must get the sidecar. Annotate each other one with redleader.dev/lock=none or shared, as the README in deploy shows
  - |
    apiVersion: builtin
    kind: ReplacementTransformer
    metadata: {name: redleader-count-workloads}
    replacements:
      - source:
          group: redleader.dev
          version: Exactly one workload must get the sidecar. Annotate each other one with redleader.dev/lock=none or shared, as the README in deploy shows
        # A replacement needs a target. This one copies the name onto itself.
        targets: [{select: {group: redleader.dev}, fieldPaths: [metadata.name]}]
  - |
    apiVersion: builtin
    kind: PatchTransformer
    metadata: {name: redleader-restore-workloads}
    target: {annotationSelector: redleader.dev/api-version}
    patch: |
      - {op: move, from: /metadata/annotations/redleader.dev~1api-version, path: /apiVersion}
