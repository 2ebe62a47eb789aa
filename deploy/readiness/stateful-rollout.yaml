# Written by make charts
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: my-app}
spec:
  podManagementPolicy: Parallel
  updateStrategy: {type: OnDelete}
