# Defaults and validation rules for this chart's own values.
# The library's values/_rules.tpl has the rest, and the format.

defaults:
  mode: ""
  serviceAccounts: {}
  namespaces: []
  monitoring:
    podMonitor: {enabled: false, interval: 15s}

rules:
  - {form: condition, values: [enabled]}
  - {form: switch, values: [monitoring.podMonitor.enabled]}
  - {values: [mode], oneOf: [all, label, readiness]}
  - {form: namespace, values: ["namespaces[]"]}
  - {form: duration, from: 0s, to: 36500d, values: [monitoring.podMonitor.interval]}
  - {form: label, values: [monitoring.podMonitor.labels.*]}
