# Written by make charts
apiVersion: apps/v1
kind: Deployment
metadata: {name: my-app}
spec:
  
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 100%, maxUnavailable: 100%}
  progressDeadlineSeconds: 2147483647
