# After a mode's component: puts the app's name before those of redleader's objects. It is what follows the / of the lock.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
replacements:
  - source: {kind: ConfigMap, name: redleader, fieldPath: data.REDLEADER_LOCK, options: {delimiter: /, index: 1}}
    targets:
      # Kustomize cannot follow these references itself where one kustomization lists several apps.
      - select: {annotationSelector: redleader.dev/sidecar-in=template}
        options: {delimiter: "-", index: -1}
        fieldPaths:
          - spec.template.spec.initContainers.[name=^redleader$].envFrom.*.configMapRef.name
          - spec.template.spec.volumes.[name=redleader-redis].secret.secretName
      - select: {annotationSelector: redleader.dev/sidecar-in=jobTemplate}
        options: {delimiter: "-", index: -1}
        fieldPaths:
          - spec.jobTemplate.spec.template.spec.initContainers.[name=^redleader$].envFrom.*.configMapRef.name
          - spec.jobTemplate.spec.template.spec.volumes.[name=redleader-redis].secret.secretName
      - {select: {kind: RoleBinding, name: redleader}, fieldPaths: [roleRef.name], options: {delimiter: "-", index: -1}}
      - {select: {name: redleader}, options: {delimiter: "-", index: -1}}
      - {select: {name: redleader-defaults}, options: {delimiter: "-", index: -1}}
