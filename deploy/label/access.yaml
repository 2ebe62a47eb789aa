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
# Name your pods' service account, and remove the last line. Never name `default`, which other pods use too.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: "redleader"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: "redleader"}
subjects:
  - kind: ServiceAccount
    name: ""
    Replace this subject with the service account of your pods, as the README in deploy shows: {}
