# Written by make charts
nameReference:
  # The fields of an Argo Rollout's sidecar that refer to objects that Kustomize renames.
  - kind: ConfigMap
    version: v1
    fieldSpecs: [{kind: Rollout, path: spec/template/spec/initContainers/envFrom/configMapRef/name}]
  - kind: Secret
    version: v1
    fieldSpecs: [{kind: Rollout, path: spec/template/spec/volumes/secret/secretName}]
  # Older versions of Kustomize lack this reference, so a renamed policy would lose its binding.
  - kind: ValidatingAdmissionPolicy
    group: admissionregistration.k8s.io
    fieldSpecs: [{kind: ValidatingAdmissionPolicyBinding, group: admissionregistration.k8s.io, path: spec/policyName}]
  # Fails the build while access.yaml's placeholder remains. References are resolved last, after your patches.
  - kind: ServiceAccount
    version: v1
    fieldSpecs:
      - kind: RoleBinding
        path: subjects/Replace this subject with the service account of your pods, as the README in deploy shows
