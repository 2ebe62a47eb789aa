# Tests of the alert about the proxy: `promtool test rules charts/redleader-monitoring/tests/*.yaml`.
# The name of each test begins with the alert, and says whether it fires. Every other alert has to stay silent.
rule_files: [../files/rules.yaml]
evaluation_interval: 15s
tests:
  # Two replicas fail requests from 00:02:00 to 00:12:00, each with another outcome.
  - name: "RedleaderProxyFailing fires: an app that stays unavailable"
    interval: 15s
    input_series:
      - &leads {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1x120"}
      - &since {series: 'redleader_leader_since_timestamp_seconds{namespace="prod", lock="job", pod="a"}', values: "0x120"}
      - {series: 'redleader_proxy_requests_total{namespace="prod", lock="job", pod="a", outcome="failed"}', values: "0x7 0+1x12 12x60"}
      - {series: 'redleader_proxy_requests_total{namespace="prod", lock="job", pod="b", outcome="unavailable"}', values: "0x19 0+5x28 140x40"}
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[7m]))
        eval_time: 7m
      - expr: count by (alertname, lock) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples: [{labels: '{alertname="RedleaderProxyFailing", lock="job"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 14m15s

  - name: "RedleaderProxyFailing is silent: a crash that fails requests for a minute"
    interval: 15s
    input_series:
      - *leads
      - *since
      - {series: 'redleader_proxy_requests_total{namespace="prod", lock="job", pod="a", outcome="failed"}', values: "0x8 9x60"}
      - {series: 'redleader_proxy_requests_total{namespace="prod", lock="job", pod="a", outcome="unavailable"}', values: "0x8 100+100x3 400x60"}
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[15m]))
        eval_time: 15m

  - name: "RedleaderProxyFailing is silent: malformed requests and clients that leave while others are served"
    interval: 15s
    input_series:
      - *leads
      - *since
      - {series: 'redleader_proxy_requests_total{namespace="prod", lock="job", pod="a", outcome="rejected"}', values: "0+5x60"}
      - &abandoned {series: 'redleader_proxy_requests_total{namespace="prod", lock="job", pod="b", outcome="abandoned"}', values: "0+5x60"}
      - {series: 'redleader_proxy_requests_total{namespace="prod", lock="job", pod="a", outcome="served"}', values: "0+1x60"}
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[15m]))
        eval_time: 15m

  - name: "RedleaderProxyFailing fires: all clients give up on an app that is never ready"
    interval: 15s
    input_series:
      - *abandoned
      - {series: 'redleader_proxy_requests_total{namespace="prod", lock="job", pod="a", outcome="served"}', values: "7x24"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[6m]))
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="RedleaderProxyFailing"}', value: 1}

  - name: "RedleaderProxyFailing is silent: one client leaves an idle app"
    interval: 15s
    input_series:
      - {series: 'redleader_proxy_requests_total{namespace="prod", lock="job", pod="a", outcome="abandoned"}', values: "0 1x24"}
      - {series: 'redleader_proxy_requests_total{namespace="prod", lock="job", pod="a", outcome="served"}', values: "7x24"}
    promql_expr_test:
      - expr: group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[6m]))
        eval_time: 6m
