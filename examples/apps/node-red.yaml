# Node-RED, with its flows and context on the ReadWriteMany claim `node-red-data`.
app:
  image: nodered/node-red:4.1
  command: [/usr/local/bin/node, /usr/src/node-red/node_modules/node-red/red.js]
  # By default the context is only in memory. This store saves it when Node-RED stops, and every 30 s.
  args: [--userDir, /data, --no-telemetry, --define, contextStorage.default.module=localfilesystem, flows.json]
  port: 1880
  livenessProbe:
    httpGet: {path: /, port: app}
    timeoutSeconds: 5
  volumeMounts:
    - {name: data, mountPath: /data}
wrap:
  enabled: true
  # After a crash or a hang of the app, the pod hands over, and the kubelet starts a fresh container.
  exitOnFailure: true
proxy:
  enabled: true
  # Node-RED opens its port before its flows run, so one of your flows has to answer this path: see README.md.
  startupCheck: /ready
podSecurityContext:
  runAsUser: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
volumes:
  - name: data
    persistentVolumeClaim: {claimName: node-red-data}
