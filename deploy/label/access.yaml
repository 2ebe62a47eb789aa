# Written by make charts
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: "redleader"}
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: ["get","watch","patch"]
  # A marker for an admission policy. It grants nothing: no pod can have this name.
  - {apiGroups: [""], resources: [pods], resourceNames: ["limited-by:redleader-limits"], verbs: [update]}
---
# Binds the pods' service account. Kustomize sets its namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: "redleader"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: "redleader"}
subjects: [{kind: ServiceAccount, name: default, namespace: default}]
