# Written by make charts
apiVersion: v1
kind: ConfigMap
metadata: {name: "redleader-defaults"}
data:
  REDLEADER_APP_DETECT: "on"
  REDLEADER_CLOCK_MARGIN: 10%
  REDLEADER_HANDOVER_DELAY: 0s
  REDLEADER_LISTEN: :9797
  REDLEADER_LOG_LEVEL: info
  REDLEADER_REDIS_PASSWORD_FILE: /run/redleader/redis/password
  REDLEADER_STOP_TIMEOUT: 10s
  REDLEADER_TTL: 8s
