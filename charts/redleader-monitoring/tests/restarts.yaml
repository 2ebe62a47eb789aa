# Tests of the alert about replicas that restart: `promtool test rules charts/redleader-monitoring/tests/*.yaml`.
# The name of each test begins with the alert, and says whether it fires. Every other alert has to stay silent.
rule_files: [../files/rules.yaml]
evaluation_interval: 15s
tests:
  # No scrape sees a step-down or a gap. The app recovers after the third restart, at 00:09:00.
  - name: "RedleaderReplicasRestarting fires: a hang, three minutes after each start"
    interval: 15s
    input_series:
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1x11 0x11 1x11 0x88"}
      - {series: 'process_start_time_seconds{namespace="prod", pod="a"}', values: "0x11 180x23 540x88"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="b"}', values: "0x11 1x11 0x11 1x88"}
      - {series: 'process_start_time_seconds{namespace="prod", pod="b"}', values: "0x23 360x100"}
      - {series: 'redleader_holder_info{namespace="prod", lock="job", pod="a", holder="b"}', values: "1x124"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[8m45s]))
        eval_time: 8m45s
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="RedleaderReplicasRestarting"}', value: 1}
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 28m
        exp_samples:
          - {labels: '{alertname="RedleaderReplicasRestarting"}', value: 1}
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m

  # The kubelet waits longer before each restart, and a scrape sees each container at most once.
  - name: "RedleaderReplicasRestarting fires: the only replica crashes at once"
    interval: 15s
    input_series:
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1 1 stale 0 stale _x2 0 stale _x4 0"}
      - {series: 'process_start_time_seconds{namespace="prod", pod="a"}', values: "0 0 stale 40 stale _x2 100 stale _x4 190"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[3m]))
        eval_time: 3m
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3m15s
        exp_samples:
          - {labels: '{alertname="RedleaderReplicasRestarting"}', value: 1}

  - name: "RedleaderReplicasRestarting fires: a host restarts three times"
    interval: 15s
    input_series:
      - {series: 'redleader_is_leader{namespace="prod", lock="job", instance="a"}', values: "1x16"}
      - {series: 'process_start_time_seconds{namespace="prod", instance="a"}', values: "0x3 60x3 120x3 180x4"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[2m45s]))
        eval_time: 2m45s
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="RedleaderReplicasRestarting"}', value: 1}

  - name: "RedleaderReplicasRestarting is silent: two crashes"
    interval: 15s
    input_series:
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1x3 0x3 1x8"}
      - {series: 'process_start_time_seconds{namespace="prod", pod="a"}', values: "0x3 60x12"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="b"}', values: "0x3 1x3 0x8"}
      - {series: 'process_start_time_seconds{namespace="prod", pod="b"}', values: "0x7 120x8"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[4m]))
        eval_time: 4m

  - name: "RedleaderReplicasRestarting is silent: two crashes of a pod that two jobs scrape"
    interval: 15s
    input_series:
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a", job="pods"}', values: "1x16"}
      - {series: 'process_start_time_seconds{namespace="prod", pod="a", job="pods"}', values: "0x3 60x3 120x8"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a", job="services"}', values: "1x16"}
      - {series: 'process_start_time_seconds{namespace="prod", pod="a", job="services"}', values: "0x3 60x3 120x8"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[4m]))
        eval_time: 4m

  - name: "RedleaderReplicasRestarting is silent: a rollout that keeps the names and addresses of the pods"
    interval: 15s
    input_series:
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1x11 0x4"}
      - {series: 'process_start_time_seconds{namespace="prod", pod="a"}', values: "0x11 180x4"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="b"}', values: "0x11 1x4"}
      - {series: 'process_start_time_seconds{namespace="prod", pod="b"}', values: "0x7 120x8"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="c"}', values: "0x16"}
      - {series: 'process_start_time_seconds{namespace="prod", pod="c"}', values: "0x3 60x12"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[4m]))
        eval_time: 4m

  - name: "RedleaderReplicasRestarting is silent: two rollouts on hosts"
    interval: 15s
    input_series:
      - {series: 'redleader_is_leader{namespace="prod", lock="job", instance="a"}', values: "1x3 0x3 1x8"}
      - {series: 'process_start_time_seconds{namespace="prod", instance="a"}', values: "0x3 60x7 180x4"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", instance="b"}', values: "0x3 1x3 0x8"}
      - {series: 'process_start_time_seconds{namespace="prod", instance="b"}', values: "0x1 30x5 120x8"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[4m]))
        eval_time: 4m
