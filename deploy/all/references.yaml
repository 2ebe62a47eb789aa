# Written by make charts
nameReference:
  # The fields of an Argo Rollout's sidecar that refer to objects that Kustomize renames.
  - kind: ConfigMap
    version: v1
    fieldSpecs: [{kind: Rollout, path: spec/template/spec/initContainers/envFrom/configMapRef/name}]
  - kind: Secret
    version: v1
    fieldSpecs: [{kind: Rollout, path: spec/template/spec/volumes/secret/secretName}]
