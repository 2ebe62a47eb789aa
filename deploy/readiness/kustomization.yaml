# Written by make charts
# Mode readiness: only the leader is Ready. It needs no RBAC permissions.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [defaults.yaml]
patches:
  - {path: pod.yaml, target: {kind: Deployment|StatefulSet, annotationSelector: redleader.dev/lock!=none}}
  - {path: rollout.yaml, target: {kind: Deployment, annotationSelector: redleader.dev/lock!=none}}
  - {path: stateful-rollout.yaml, target: {kind: StatefulSet, annotationSelector: redleader.dev/lock!=none}}
  # The component's own ConfigMap gets a hash suffix, so that two apps without `named` do not overwrite each other's.
  - target: {kind: ConfigMap, name: redleader-defaults}
    patch: |
      - {op: add, path: /metadata/annotations/internal.config.kubernetes.io~1needsHashSuffix, value: enabled}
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
