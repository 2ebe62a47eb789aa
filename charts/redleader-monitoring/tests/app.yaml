# Tests of the alerts about an app that keeps failing: `promtool test rules charts/redleader-monitoring/tests/*.yaml`.
# The name of each test begins with the alert, and says whether it fires. Every other alert has to stay silent.
rule_files: [../files/rules.yaml]
evaluation_interval: 1m
tests:
  # The app recovers after the fourth step-down, at 00:12:00.
  - name: "RedleaderAppFailing fires: a hang, three minutes after each start"
    interval: 1m
    input_series:
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="a", reason="app-unhealthy"}', values: "0x2 1x5 2x24"}
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="b", reason="app-unhealthy"}', values: "0x5 1x5 2x21"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1x2 0x2 1x2 0x2 1x21"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="b"}', values: "0x2 1x2 0x2 1x2 0x21"}
      - {series: 'redleader_fencing_token{namespace="prod", lock="job", pod="a"}', values: "7x2 8x2 9x2 10x2 11x21"}
      - {series: 'redleader_holder_info{namespace="prod", lock="job", pod="a", holder="a"}', values: "1x33"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[8m]))
        eval_time: 8m
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="RedleaderAppFailing"}', value: 1}
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="RedleaderAppFailing"}', value: 1}
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 33m

  - name: "RedleaderAppFailing fires: a liveness check that never passes"
    interval: 1m
    input_series:
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="a", reason="app-unhealthy"}', values: "0x1 1x3 2"}
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="b", reason="app-unhealthy"}', values: "0x3 1x2"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1x1 0x1 1x1 0"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="b"}', values: "0x1 1x1 0x1 1"}
      - {series: 'redleader_fencing_token{namespace="prod", lock="job", pod="a"}', values: "7x1 8x1 9x1 10"}
      - {series: 'redleader_holder_info{namespace="prod", lock="job", pod="a", holder="a"}', values: "1x6"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[5m]))
        eval_time: 5m
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="RedleaderAppFailing"}', value: 1}

  - name: "RedleaderAppFailing fires: a start that exceeds the default budget"
    interval: 1m
    input_series:
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="a", reason="hook-failed"}', values: "0 1x1 2"}
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="b", reason="hook-failed"}', values: "0x1 1x1"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1 0 1 0"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="b"}', values: "0 1 0 1"}
      - {series: 'redleader_fencing_token{namespace="prod", lock="job", pod="a"}', values: "7 8 9 10"}
      - {series: 'redleader_holder_info{namespace="prod", lock="job", pod="a", holder="a"}', values: "1x3"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[2m]))
        eval_time: 2m
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="RedleaderAppFailing"}', value: 1}

  - name: "RedleaderAppFailing fires: a start that exceeds a budget of ten minutes"
    interval: 1m
    input_series:
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="a", reason="hook-failed"}', values: "0x9 1x29"}
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="b", reason="hook-failed"}', values: "0x19 1x19"}
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="c", reason="hook-failed"}', values: "0x29 1x9"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1x9 0x19 1x9"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="b"}', values: "0x9 1x9 0x19"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="c"}', values: "0x19 1x9 0x9"}
      - {series: 'redleader_fencing_token{namespace="prod", lock="job", pod="a"}', values: "7x9 8x9 9x9 10x9"}
      - {series: 'redleader_holder_info{namespace="prod", lock="job", pod="a", holder="a"}', values: "1x39"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[29m]))
        eval_time: 29m
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="RedleaderAppFailing"}', value: 1}
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 39m
        exp_samples:
          - {labels: '{alertname="RedleaderAppFailing"}', value: 1}

  - name: "RedleaderAppFailing fires: a crash loop behind the proxy"
    interval: 1m
    input_series:
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="a", reason="child-exited"}', values: "0x3 1x7 2"}
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="b", reason="child-exited"}', values: "0x7 1x4"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1x3 0x3 1x3 0"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="b"}', values: "0x3 1x3 0x3 1"}
      - {series: 'redleader_fencing_token{namespace="prod", lock="job", pod="a"}', values: "7x3 8x3 9x3 10"}
      - {series: 'redleader_holder_info{namespace="prod", lock="job", pod="a", holder="a"}', values: "1x12"}
      - {series: 'redleader_proxy_connections{namespace="prod", lock="job", pod="a"}', values: "0x12"}
      - {series: 'redleader_proxy_connections{namespace="prod", lock="job", pod="b"}', values: "0x12"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[11m]))
        eval_time: 11m
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="RedleaderAppFailing"}', value: 1}

  # The cooldown of `--on-exit release` and `restart` grows to at most a minute.
  - name: "RedleaderFlapping fires: a crash loop without the proxy"
    interval: 1m
    input_series:
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="a", reason="child-exited"}', values: "0 1x1 2x1 3x1 4"}
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="b", reason="child-exited"}', values: "0x1 1x1 2x1 3x1"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1 0 1 0 1 0 1 0"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="b"}', values: "0 1 0 1 0 1 0 1"}
      - {series: 'redleader_fencing_token{namespace="prod", lock="job", pod="a"}', values: "7 8 9 10 11 12 13 14"}
      - {series: 'redleader_holder_info{namespace="prod", lock="job", pod="a", holder="a"}', values: "1x7"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[7m]))
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="RedleaderFlapping"}', value: 1}

  # The kubelet waits five minutes before each restart.
  - name: "RedleaderReplicasGone fires: wrappers that exit with their app"
    interval: 1m
    input_series:
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1 stale _x4 1 stale"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="b"}', values: "0 1 stale _x4 1 stale"}
      - {series: 'redleader_holder_info{namespace="prod", lock="job", pod="b", holder="a"}', values: "1 1 stale _x4 1 stale"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[5m]))
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="RedleaderReplicasGone"}', value: 1}

  - name: "RedleaderAppFailing is silent: two failures, after which a standby serves"
    interval: 1m
    input_series:
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="a", reason="app-unhealthy"}', values: "0x1 1x8"}
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="b", reason="app-unhealthy"}', values: "0x3 1x6"}
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="c", reason="app-unhealthy"}', values: "0x10"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1x1 0x8"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="b"}', values: "0x1 1x1 0x6"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="c"}', values: "0x3 1x6"}
      - {series: 'redleader_fencing_token{namespace="prod", lock="job", pod="a"}', values: "7x1 8x1 9x6"}
      - {series: 'redleader_holder_info{namespace="prod", lock="job", pod="a", holder="a"}', values: "1x10"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[10m]))
        eval_time: 10m

  - name: "RedleaderAppFailing is silent: a periodic job"
    interval: 1m
    input_series:
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="a", reason="child-exited"}', values: "0x3 1x7 2x4"}
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="b", reason="child-exited"}', values: "0x7 1x7 2"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1x3 0x3 1x3 0x3 1"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="b"}', values: "0x3 1x3 0x3 1x3 0"}
      - {series: 'redleader_fencing_token{namespace="prod", lock="job", pod="a"}', values: "7x3 8x3 9x3 10x3 11"}
      - {series: 'redleader_holder_info{namespace="prod", lock="job", pod="a", holder="a"}', values: "1x16"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[16m]))
        eval_time: 16m

  - name: "RedleaderAppFailing is silent: planned handovers"
    interval: 1m
    input_series:
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="a", reason="resign"}', values: "0x3 1x7 2x4"}
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="b", reason="resign"}', values: "0x7 1x7 2"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1x3 0x3 1x3 0x3 1"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="b"}', values: "0x3 1x3 0x3 1x3 0"}
      - {series: 'redleader_fencing_token{namespace="prod", lock="job", pod="a"}', values: "7x3 8x3 9x3 10x3 11"}
      - {series: 'redleader_holder_info{namespace="prod", lock="job", pod="a", holder="a"}', values: "1x16"}
      - {series: 'redleader_proxy_connections{namespace="prod", lock="job", pod="a"}', values: "0x16"}
      - {series: 'redleader_proxy_connections{namespace="prod", lock="job", pod="b"}', values: "0x16"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[16m]))
        eval_time: 16m

  - name: "RedleaderAppFailing is silent: old failures, a restart, and a pod that two jobs scrape"
    interval: 1m
    input_series:
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "0x8"}
      - {series: 'redleader_holder_info{namespace="prod", lock="job", pod="a", holder="c"}', values: "1x8"}
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="a", reason="hook-failed"}', values: "9x3 0x4"}
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="b", job="pods", reason="app-unhealthy"}', values: "0 0 1 1 2x4"}
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="b", job="services", reason="app-unhealthy"}', values: "0 0 1 1 2x4"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[8m]))
        eval_time: 8m

  - name: "RedleaderAppFailing is silent: a rollout in which each terminating pod reports its app"
    interval: 1m
    input_series:
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="d"}', values: "0x8"}
      - {series: 'redleader_holder_info{namespace="prod", lock="job", pod="d", holder="e"}', values: "1x8"}
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="a", reason="app-unhealthy"}', values: "0x1 1 stale"}
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="b", reason="app-unhealthy"}', values: "0x3 1 stale"}
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="c", reason="app-unhealthy"}', values: "0x5 1 stale"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[8m]))
        eval_time: 8m
