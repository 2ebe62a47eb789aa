# Tests of the alerts about pods and the API server: `promtool test rules charts/redleader-monitoring/tests/*.yaml`.
# The name of each test begins with the alert, and says whether it fires. Every other alert has to stay silent.
rule_files: [../files/rules.yaml]
evaluation_interval: 15s
tests:
  # Leases are valid for some seconds only at each scrape, and two jobs scrape the pod.
  - name: "RedleaderLeaderNotReady fires: an app that fails"
    interval: 15s
    input_series:
      - &leads {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a", job="app"}', values: "1x240"}
      - &since {series: 'redleader_leader_since_timestamp_seconds{namespace="prod", lock="job", pod="a", job="app"}', values: "0x240"}
      - {series: 'redleader_lease_expiry_timestamp_seconds{namespace="prod", lock="job", pod="a", job="app"}', values: "6+15x240"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a", job="pods"}', values: "1x240"}
      - {series: 'redleader_leader_since_timestamp_seconds{namespace="prod", lock="job", pod="a", job="pods"}', values: "0x240"}
      - {series: 'kube_pod_status_ready{namespace="prod", pod="a", condition="true"}', values: "1x20 0x20"}
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[5m]))
        eval_time: 5m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples: [{labels: '{alertname="RedleaderLeaderNotReady"}', value: 1}]

  # The sidecar leads for ten minutes while the app's image is pulled.
  - name: "RedleaderLeaderNotReady is silent: a first install with a slow pull"
    interval: 15s
    input_series:
      - *leads
      - *since
      - {series: 'kube_pod_status_ready{namespace="prod", pod="a", condition="true"}', values: "0x40 1x60"}
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[25m]))
        eval_time: 25m

  - name: "RedleaderLeaderNotReady fires: an app that never starts"
    interval: 15s
    input_series:
      - *leads
      - *since
      - {series: 'kube_pod_status_ready{namespace="prod", pod="a", condition="true"}', values: "0x80"}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples: [{labels: '{alertname="RedleaderLeaderNotReady"}', value: 1}]

  - name: "RedleaderPublishFailing fires: a label that stays wrong"
    interval: 15s
    input_series:
      - *leads
      - *since
      - {series: 'redleader_publish_pending{namespace="prod", pod="a", target="label"}', values: "0x8 1x40"}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{alertname="RedleaderPublishFailing"}', value: 1}]

  - name: "RedleaderPublishFailing fires: requests that are rejected"
    interval: 15s
    input_series:
      - *leads
      - *since
      - {series: 'redleader_publish_errors_total{namespace="prod", pod="a", target="label", code="403"}', values: "0+1x60"}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: [{labels: '{alertname="RedleaderPublishFailing"}', value: 1}]

  # The API server is unavailable for a minute, and two jobs scrape the pod.
  - name: "RedleaderPublishFailing is silent: an upgrade of the API server"
    interval: 15s
    input_series:
      - *leads
      - *since
      - {series: 'redleader_publish_pending{namespace="prod", pod="a", target="label"}', values: "0x8 1x4 0x40"}
      - {series: 'redleader_publish_errors_total{namespace="prod", pod="a", target="label", code="connect", job="app"}', values: "0x8 2 4 6 7x40"}
      - {series: 'redleader_publish_errors_total{namespace="prod", pod="a", target="label", code="connect", job="pods"}', values: "0x8 2 4 6 7x40"}
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[12m]))
        eval_time: 12m

  # The last request fails at 00:05:00.
  - name: "RedleaderPublishFailing is silent: a minute after the last failure"
    interval: 15s
    input_series:
      - *leads
      - *since
      - {series: 'redleader_publish_errors_total{namespace="prod", pod="a", target="label", code="5xx"}', values: "0+4x20 80x40"}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="RedleaderPublishFailing"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
