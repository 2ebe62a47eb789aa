# Mode readiness: only the leader is Ready. It needs no rights.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [defaults.yaml]
patches:
  - {path: pod.yaml, target: {kind: Deployment|StatefulSet}}
  - {path: rollout.yaml, target: {kind: Deployment}}
  - {path: stateful-rollout.yaml, target: {kind: StatefulSet}}
  # Each of these gets the hash of its content, whatever generatorOptions say, so that no app overwrites another's.
  - target: {kind: ConfigMap|Secret, name: redleader|redleader-defaults}
    patch: |
      - {op: add, path: /metadata/annotations/internal.config.kubernetes.io~1needsHashSuffix, value: enabled}
