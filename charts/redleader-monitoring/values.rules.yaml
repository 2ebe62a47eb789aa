# Defaults and validation rules for this chart's own values.
# The library's values/_rules.tpl has the rest, and the format.

# This chart has no images, so a parent's global values may have any shape.
unused: [global]

defaults:
  clusterLabel: cluster
  podMonitor: {enabled: false, chartPods: false}
  rules: {enabled: true}
  dashboards: {enabled: true, labels: {grafana_dashboard: "1"}, folder: redleader, folderAnnotation: grafana_folder}

rules:
  - {form: condition, values: [enabled]}
  - {form: switch, values: [podMonitor.enabled, podMonitor.chartPods, rules.enabled, dashboards.enabled, dashboards.operator.enabled]}
  - {form: notSwitch, values: [clusterLabel, rules.namespace, dashboards.namespace, dashboards.folder, dashboards.folderAnnotation]}
  - {form: name, values: [fullnameOverride]}
  - {form: namespace, values: [rules.namespace, dashboards.namespace]}
  - {form: label, values: [podMonitor.labels.*, rules.labels.*, dashboards.labels.*, dashboards.operator.instanceSelector.*]}
  - {form: annotation, values: [rules.annotations.*, dashboards.annotations.*]}
  - {verbatim: true, values: [rules.additionalRuleLabels.*, rules.additionalRuleAnnotations.*, dashboards.folder]}
  - {values: ["rules.exclude[]", rules.severity.*]}
  - values: [dashboards.folderAnnotation]
    verbatim: true
    pattern: '(([[:alnum:].-]+/)?[[:alnum:]]([\w.-]{0,61}[[:alnum:]])?)?'
    must: be the key of an annotation, such as grafana_folder
  - values: [clusterLabel]
    pattern: '[a-zA-Z_]\w*'
    must: 'be the name of a label in Prometheus: letters, digits and _'
  - values: [rules.for.*]
    pattern: '(\d+w)?(\d+d)?(\d+h)?(\d+m)?(\d+s)?(\d+ms)?'
    must: be a duration of Prometheus, such as 30m or 1h30m
  - values: [rules.runbookUrl]
    pattern: 'https?://[^\s]+'
    must: be a URL that begins with http:// or https://
