# Values for the AWS Load Balancer Controller, not tested on AWS. Use them together with your app's values.
ingress:
  enabled: true
  className: alb
  hosts: [{host: app.example.com}]
  annotations:
    alb.ingress.kubernetes.io/target-type: ip
    alb.ingress.kubernetes.io/healthcheck-port: "9797"
    alb.ingress.kubernetes.io/healthcheck-path: /routez
proxy:
  # The app gets X-Forwarded-For as the load balancer wrote it, without a further hop.
  forwardedFor: keep
