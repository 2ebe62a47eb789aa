apiVersion: v1
kind: Service
metadata:
  name: my-app
spec:
  selector: {app: my-app}
  ports: [{port: 80, targetPort: web}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: my-app
spec:
  selector:
    matchLabels: {app: my-app}
  template:
    metadata:
      labels: {app: my-app}
      annotations: {revision: first}
    spec:
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: app
          image: localhost/once:1
          env:
            # The server answers 503 for this long after it has opened its port.
            - {name: LOAD_MS, value: "500"}
            - name: REDLEADER_REDIS_PASSWORD
              valueFrom:
                secretKeyRef: {name: inject-upgrade-redis-nodes, key: password, optional: true}
          ports: [{name: web, containerPort: 8080}]
          startupProbe: {tcpSocket: {port: web}, periodSeconds: 1, failureThreshold: 60}
          readinessProbe: {httpGet: {path: /, port: web}, periodSeconds: 1, timeoutSeconds: 5}
          livenessProbe: {tcpSocket: {port: web}, timeoutSeconds: 5}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
