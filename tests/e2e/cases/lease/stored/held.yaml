# A held Lease, as the binary of commit 4e8cfcdc39b1d0088a3d49ef50d83031c7b04b1d wrote it on Kubernetes 1.37.3.
# This is a recording of stored data: never edit or regenerate it.
#
# The Lease was created without a spec, and with the token 4000000000000000, which is ahead of the clock. Then:
#   redleader run --lease my-app --identity recorded --ttl 8s
#   kubectl get lease my-app -o yaml    # while that replica led
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  annotations:
    redleader.dev/token: "4000000000000001"
  creationTimestamp: "2027-01-05T04:55:07Z"
  name: my-app
  namespace: recording
  resourceVersion: "219"
  uid: 4697c03c-52be-44c9-81c0-d21590a7637e
spec:
  acquireTime: "2027-01-05T04:55:08.198222Z"
  holderIdentity: recorded:aYIBz7NkhTPK7Qgfy6yC4w
  leaseDurationSeconds: 8
  leaseTransitions: 1
  renewTime: "2027-01-05T04:55:12.467595Z"
