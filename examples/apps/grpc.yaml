# Values that put a gRPC server behind Traefik. Use them together with your app's image and command.
app:
  port: 8080
proxy:
  enabled: true
  protocol: tcp
ingress:
  enabled: true
  hosts: [{host: app.example.com}]
replicasService:
  annotations:
    traefik.ingress.kubernetes.io/service.serversscheme: h2c
