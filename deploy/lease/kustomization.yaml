# Keeps the lock on the Lease named by REDLEADER_LEASE, so no Secret is needed. List this component after a mode's
# component, instead of `named`. Only `label` has a Role that this one can extend.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: ConfigMap, name: redleader-defaults}
    patch: |
      - {op: remove, path: /data/REDLEADER_REDIS_PASSWORD_FILE}
      - {op: remove, path: /data/REDLEADER_TTL}
  - target: {kind: Role, name: redleader}
    patch: |
      - {op: add, path: /rules/0, value: {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}}
      - op: add
        path: /rules/0
        value: {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [NAME], verbs: [get, watch, update]}
  - target: {annotationSelector: redleader.dev/sidecar-in=template}
    patch: |
      - {op: test, path: /spec/template/spec/volumes/0/name, value: redleader-redis}
      - {op: remove, path: /spec/template/spec/volumes/0}
      - {op: remove, path: /spec/template/spec/initContainers/0/volumeMounts/0}
  - target: {annotationSelector: redleader.dev/sidecar-in=jobTemplate}
    patch: |
      - {op: test, path: /spec/jobTemplate/spec/template/spec/volumes/0/name, value: redleader-redis}
      - {op: remove, path: /spec/jobTemplate/spec/template/spec/volumes/0}
      - {op: remove, path: /spec/jobTemplate/spec/template/spec/initContainers/0/volumeMounts/0}
  # Ensures that the annotation exists, as the first replacement requires. Copying a missing annotation sets it to null.
  - target: {kind: ConfigMap, name: redleader}
    patch: |
      - op: copy
        from: /metadata/annotations/internal.config.kubernetes.io~1needsHashSuffix
        path: /metadata/annotations/internal.config.kubernetes.io~1needsHashSuffix
replacements:
  # The component's objects have a hash suffix only if the app's ConfigMap has one.
  - source: {kind: ConfigMap, name: redleader, fieldPath: &hash "metadata.annotations.[internal.config.kubernetes.io/needsHashSuffix]"}
    targets:
      - {select: {kind: ConfigMap, name: redleader-defaults}, fieldPaths: [*hash]}
      - {select: {kind: RoleBinding, name: redleader}, fieldPaths: [*hash]}
  # Puts the Lease's name into the Role, and uses it as the prefix of redleader's objects.
  - source: {kind: ConfigMap, name: redleader, fieldPath: data.REDLEADER_LEASE}
    targets:
      - {select: {kind: Role, name: redleader}, fieldPaths: [rules.0.resourceNames.0]}
      - select: {annotationSelector: redleader.dev/sidecar-in=template}
        options: {delimiter: "-", index: -1}
        fieldPaths: ["spec.template.spec.initContainers.[name=^redleader$].envFrom.*.configMapRef.name"]
      - select: {annotationSelector: redleader.dev/sidecar-in=jobTemplate}
        options: {delimiter: "-", index: -1}
        fieldPaths: ["spec.jobTemplate.spec.template.spec.initContainers.[name=^redleader$].envFrom.*.configMapRef.name"]
      - {select: {kind: RoleBinding, name: redleader}, fieldPaths: [roleRef.name], options: {delimiter: "-", index: -1}}
      - {select: {name: redleader}, options: {delimiter: "-", index: -1}}
      - {select: {name: redleader-defaults}, options: {delimiter: "-", index: -1}}
