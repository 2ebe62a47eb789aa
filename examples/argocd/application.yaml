# The README's default install as an Argo CD Application. docs/guides/gitops.md explains it.
# Replace the repository, both images, the port and the probe. If you rename the Application, replace every my-app.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: my-app
  namespace: argocd
spec:
  project: default
  destination:
    server: https://kubernetes.default.svc
    namespace: my-app
  source:
    # A Git repository that has a copy of the directory charts/redleader.
    repoURL: https://git.example/deployments.git
    targetRevision: HEAD
    path: charts/redleader
    helm:
      valuesObject:
        image:
          repository: registry.example/redleader
        app:
          image: registry.example/my-app:1
          port: 8080
          readinessProbe:
            httpGet: {port: 8080, path: /ready}
        # Clients follow the leader. docs/guides/proxy.md lists what that changes for the app.
        proxy: {enabled: true}

        # A sync waits for each hook, and Argo CD starts no other sync meanwhile. With a bad image, either hook would
        # keep it from applying the revert. This one waits for a leader, after all pods have become healthy.
        wait: {enabled: false}
        # This one runs redleader's image before each sync, although only a switch to mode `label` needs it.
        labelLeader: {enabled: false}

        # For a running release, also set the `lock`, `mode` and `nodes.existingSecret` that it has now. The chart
        # cannot read them under Argo CD, and pods with another lock name would elect a second leader.

  # Each render generates another password for the Redis nodes, so keep that of the first sync.
  # The Secret's name follows the Application's.
  ignoreDifferences:
    - kind: Secret
      name: my-app-redleader-nodes
      jsonPointers: [/data]

  syncPolicy:
    automated: {prune: true}
    syncOptions:
      - CreateNamespace=true
      # Without this option, Argo CD only hides the difference, and each sync still writes another password.
      - RespectIgnoreDifferences=true
