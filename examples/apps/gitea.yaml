# Gitea, with its configuration, repositories and SQLite database on the ReadWriteMany claim `gitea-data`.
# It serves only HTTP. README.md shows how to add SSH.
app:
  image: gitea/gitea:1.25-rootless
  command: [/app/gitea/gitea, web]
  args: [--work-path, /var/lib/gitea, --config, /var/lib/gitea/app.ini]
  env:
    # The image's own temporary directory is created by its entrypoint, which does not run.
    - {name: TMPDIR, value: /tmp}
    # The image's `gitea` command, as in `kubectl exec … -- gitea admin`, would otherwise read /etc/gitea/app.ini.
    - {name: GITEA_APP_INI, value: /var/lib/gitea/app.ini}
  port: 3000
  livenessProbe:
    httpGet: {path: /api/healthz, port: app}
    timeoutSeconds: 5
    # It queries the database, which may be busy for a while.
    failureThreshold: 6
  volumeMounts:
    - {name: data, mountPath: /var/lib/gitea}
wrap:
  enabled: true
  # After a crash or a hang of the app, the pod hands over, and the kubelet starts a fresh container.
  exitOnFailure: true
proxy:
  enabled: true
  startupCheck: /api/healthz
podSecurityContext:
  runAsUser: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
volumes:
  - name: data
    persistentVolumeClaim: {claimName: gitea-data}
