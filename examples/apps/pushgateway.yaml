# Prometheus Pushgateway, with its metrics on the ReadWriteMany claim `pushgateway-data`.
app:
  image: prom/pushgateway:v1.11.1
  command: [/bin/pushgateway]
  # It saves its metrics when it stops, and at this interval. A crash loses the pushes since then.
  args: [--persistence.file=/data/metrics, --persistence.interval=1s]
  port: 9091
  livenessProbe:
    httpGet: {path: /-/healthy, port: app}
    timeoutSeconds: 5
  volumeMounts:
    - {name: data, mountPath: /data}
wrap:
  enabled: true
  # After a crash or a hang of the app, the pod hands over, and the kubelet starts a fresh container.
  exitOnFailure: true
proxy:
  enabled: true
  startupCheck: /-/ready
podSecurityContext:
  runAsUser: 65534
  fsGroup: 65534
  fsGroupChangePolicy: OnRootMismatch
volumes:
  - name: data
    persistentVolumeClaim: {claimName: pushgateway-data}
