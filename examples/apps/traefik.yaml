# Values that put a release in the namespace `apps` behind Traefik. Use them together with your app's values.
# Traefik refers to its objects as NAMESPACE-NAME, so replace `apps-` in both annotations for another namespace.
ingress:
  enabled: true
  hosts: [{host: app.example.com}]
  annotations:
    traefik.ingress.kubernetes.io/router.middlewares: apps-redleader@kubernetescrd
proxy:
  # The app gets X-Forwarded-For as Traefik wrote it, without a further hop.
  forwardedFor: keep
replicasService:
  annotations:
    traefik.ingress.kubernetes.io/service.serverstransport: apps-redleader@kubernetescrd
extraObjects:
  # Traefik retries only while it has sent nothing. Any attempt can pick the failed pod again, so it needs many.
  - apiVersion: traefik.io/v1alpha1
    kind: Middleware
    metadata: {name: redleader}
    spec:
      retry: {attempts: 20, initialInterval: 10ms}
  # A lost Kubernetes node does not refuse connections, and each idle connection to it fails one request.
  - apiVersion: traefik.io/v1alpha1
    kind: ServersTransport
    metadata: {name: redleader}
    spec:
      forwardingTimeouts: {dialTimeout: 500ms, idleConnTimeout: 5s}
