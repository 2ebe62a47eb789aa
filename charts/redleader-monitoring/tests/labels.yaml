# Tests with the target labels of the Prometheus chart's job for annotated pods, which adds the Kubernetes node as `node`
# and copies the pod's role label: `promtool test rules charts/redleader-monitoring/tests/*.yaml`.
# The name of each test begins with the alert, and says whether it fires. Every other alert has to stay silent.
rule_files: [../files/rules.yaml]
evaluation_interval: 1m
tests:
  - name: "RedleaderQuorumAtRisk fires: two Redis nodes are down"
    interval: 1m
    input_series:
      - {series: 'redleader_quorum_required{namespace="prod", lock="job", pod="a", node="worker"}', values: "2x11"}
      - {series: 'redleader_node_up{namespace="prod", pod="a", node="redis-0"}', values: "1x11"}
      - {series: 'redleader_node_quarantined{namespace="prod", pod="a", node="redis-0"}', values: "0x11"}
      - {series: 'redleader_node_up{namespace="prod", pod="a", node="redis-1"}', values: "0x11"}
      - {series: 'redleader_node_quarantined{namespace="prod", pod="a", node="redis-1"}', values: "0x11"}
      - {series: 'redleader_node_up{namespace="prod", pod="a", node="redis-2"}', values: "0x11"}
      - {series: 'redleader_node_quarantined{namespace="prod", pod="a", node="redis-2"}', values: "0x11"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[11m]))
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="RedleaderNodeDown"}', value: 1}
          - {labels: '{alertname="RedleaderQuorumAtRisk"}', value: 1}

  - name: "RedleaderAppFailing fires: each step-down changes the role"
    interval: 1m
    input_series:
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="a", reason="app-unhealthy", role="leader"}', values: "0 stale 1 stale 2 stale"}
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="a", reason="app-unhealthy", role="standby"}', values: "_ 1 stale 2 stale 3"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[5m]))
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="RedleaderAppFailing"}', value: 1}

  - name: "RedleaderAppFailing is silent: old failures appear under a new role"
    interval: 1m
    input_series:
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="a", reason="app-unhealthy", role="leader"}', values: "9 stale 9 stale 9 stale"}
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="a", reason="app-unhealthy", role="standby"}', values: "_ 9 stale 9 stale 9"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[5m]))
        eval_time: 5m

  - name: "RedleaderReplicasRestarting fires: each restart changes the role"
    interval: 1m
    input_series:
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a", role="leader"}', values: "1 stale 1 stale"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a", role="standby"}', values: "_ 0 stale 0"}
      - {series: 'process_start_time_seconds{namespace="prod", pod="a", role="leader"}', values: "0 stale 120 stale"}
      - {series: 'process_start_time_seconds{namespace="prod", pod="a", role="standby"}', values: "_ 60 stale 180"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[3m]))
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="RedleaderReplicasRestarting"}', value: 1}
