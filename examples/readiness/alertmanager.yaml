# Silences the alerts about the standbys of default/my-app-redleader, which are never Ready.
route:
  receiver: team
  routes:
    - receiver: nobody
      matchers:
        - alertname =~ "KubeDeploymentReplicasMismatch|KubeDeploymentRolloutStuck"
        - namespace = "default"
        - deployment = "my-app-redleader"
    - receiver: nobody
      matchers:
        - alertname = "KubePodNotReady"
        - namespace = "default"
        - pod =~ "my-app-redleader-[0-9a-z]+-[0-9a-z]{5}"
receivers:
  - name: team
  - name: nobody
