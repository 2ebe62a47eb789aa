# Tests of the alerts about unready replicas: `promtool test rules charts/redleader-monitoring/tests/*.yaml`.
# The name of each test begins with the alert, and says whether it fires. Every other alert has to stay silent.
rule_files: [../files/rules.yaml]
evaluation_interval: 15s
tests:
  # The app is down from 00:05 to 00:15. The alert fires in all 20 evaluations from 00:09 to 00:14.
  - name: "RedleaderLeaderNotReady fires: the lock moves between pods that are not Ready"
    interval: 1m
    input_series:
      - &a-leads {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1x5 0 1 0 1 0 1 0 1x10"}
      - &a-since {series: 'redleader_leader_since_timestamp_seconds{namespace="prod", lock="job", pod="a"}', values: "0x5 stale 420 stale 540 stale 660 stale 780x10"}
      - &b-leads {series: 'redleader_is_leader{namespace="prod", lock="job", pod="b"}', values: "0x5 1 0 1 0 1 0 1 0x10"}
      - &b-since {series: 'redleader_leader_since_timestamp_seconds{namespace="prod", lock="job", pod="b"}', values: "_x6 360 stale 480 stale 600 stale 720 stale"}
      - {series: 'kube_pod_status_ready{namespace="prod", pod="a", condition="true"}', values: "1x4 0x9 1x8"}
      - {series: 'kube_pod_status_ready{namespace="prod", pod="b", condition="true"}', values: "0x23"}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[7m])
        eval_time: 7m
      - expr: sum by (alertname, pod) (count_over_time(ALERTS{alertstate="firing"}[299s]))
        eval_time: 14m
        exp_samples: [{labels: '{alertname="RedleaderLeaderNotReady"}', value: 20}]
      - expr: count by (alertname, pod) (ALERTS{alertstate="firing"})
        eval_time: 15m15s

  - name: "RedleaderLeaderNotReady fires: the same without kube-state-metrics"
    interval: 1m
    input_series:
      - *a-leads
      - *a-since
      - *b-leads
      - *b-since
      - {series: 'redleader_unready{namespace="prod", lock="job", pod="a"}', values: "0x4 1x9 0x8"}
      - {series: 'redleader_unready{namespace="prod", lock="job", pod="b"}', values: "0x4 1x9 0x8"}
    promql_expr_test:
      - expr: sum by (alertname, pod) (count_over_time(ALERTS{alertstate="firing"}[299s]))
        eval_time: 14m
        exp_samples: [{labels: '{alertname="RedleaderLeaderNotReady"}', value: 20}]
      - expr: count by (alertname, pod) (ALERTS{alertstate="firing"})
        eval_time: 15m15s

  - name: "RedleaderLeaderNotReady is silent: the lock moves between new pods while their image is pulled"
    interval: 1m
    input_series:
      - *a-leads
      - *a-since
      - *b-leads
      - *b-since
      - {series: 'kube_pod_status_ready{namespace="prod", pod="a", condition="true"}', values: "0x14 1x8"}
      - {series: 'kube_pod_status_ready{namespace="prod", pod="b", condition="true"}', values: "0x23"}
      - {series: 'redleader_unready{namespace="prod", lock="job", pod="a"}', values: "0 1x13 0x8"}
      - {series: 'redleader_unready{namespace="prod", lock="job", pod="b"}', values: "1x14 0x8"}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[22m])
        eval_time: 22m

  - name: "RedleaderLeaderNotReady is silent: the same without kube-state-metrics"
    interval: 1m
    input_series:
      - *a-leads
      - *a-since
      - *b-leads
      - *b-since
      - {series: 'redleader_unready{namespace="prod", lock="job", pod="a"}', values: "1x14 0x8"}
      - {series: 'redleader_unready{namespace="prod", lock="job", pod="b"}', values: "1x14 0x8"}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[22m])
        eval_time: 22m

  - name: "RedleaderLeaderNotReady fires: the lock moves between new pods that never become ready"
    interval: 1m
    input_series:
      - *a-leads
      - *a-since
      - *b-leads
      - *b-since
      - {series: 'redleader_unready{namespace="prod", lock="job", pod="a"}', values: "1x23"}
    promql_expr_test:
      - expr: count by (alertname, pod) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples: [{labels: '{alertname="RedleaderLeaderNotReady"}', value: 1}]

  - name: "RedleaderLeaderNotReady fires: one unready leader has one alert, which names its pod"
    interval: 1m
    input_series:
      - &leads {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1x30"}
      - &since {series: 'redleader_leader_since_timestamp_seconds{namespace="prod", lock="job", pod="a"}', values: "0x30"}
      - &fails {series: 'redleader_unready{namespace="prod", lock="job", pod="a"}', values: "0x4 1x25"}
      - {series: 'kube_pod_status_ready{namespace="prod", pod="a", condition="true"}', values: "1x4 0x25"}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[30m]) > bool 0
        eval_time: 30m
        exp_samples: [{labels: '{alertname="RedleaderLeaderNotReady", alertstate="firing", severity="critical", namespace="prod", lock="job", pod="a"}', value: 1}]

  - name: "RedleaderLeaderNotReady fires: a Ready pod that is not in the Service"
    interval: 1m
    input_series:
      - *leads
      - *since
      - *fails
      - {series: 'kube_pod_status_ready{namespace="prod", pod="a", condition="true"}', values: "1x30"}
    promql_expr_test:
      - expr: sum by (alertname, pod) (count_over_time(ALERTS{alertstate="firing"}[299s]))
        eval_time: 14m
        exp_samples: [{labels: '{alertname="RedleaderLeaderNotReady"}', value: 20}]

  - name: "RedleaderLeaderNotReady fires: a crash loop, in whose back-off nobody leads"
    interval: 1m
    input_series:
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1x5 0x3 1 0x4"}
      - {series: 'redleader_leader_since_timestamp_seconds{namespace="prod", lock="job", pod="a"}', values: "0x5 stale _x3 600 stale"}
      - *fails
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="RedleaderNoLeader"}[299s]))
        eval_time: 14m
        exp_samples: [{labels: '{alertname="RedleaderLeaderNotReady"}', value: 20}]

  - name: "RedleaderLeaderNotReady fires: a wrapper's crash loop, whose standby is never unready"
    interval: 1m
    input_series:
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1x5 0 0 1 0 0 1 0 0 1"}
      - {series: 'redleader_leader_since_timestamp_seconds{namespace="prod", lock="job", pod="a"}', values: "0x5 stale _ 480 stale _ 660 stale _ 840"}
      - {series: 'redleader_unready{namespace="prod", lock="job", pod="a"}', values: "0x4 1 0 0 1 0 0 1 0 0 1"}
      - {series: 'redleader_stepdowns_total{namespace="prod", lock="job", pod="a", reason="app-unhealthy"}', values: "0x5 1+1x8"}
    promql_expr_test:
      - expr: sum(count_over_time(ALERTS{alertstate="firing", alertname="RedleaderLeaderNotReady"}[299s]))
        eval_time: 14m
        exp_samples: [{labels: '{}', value: 20}]

  - name: "RedleaderLeaderNotReady fires: new pods replace the failing ones, and fail too"
    interval: 1m
    input_series:
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1x9 stale"}
      - {series: 'redleader_leader_since_timestamp_seconds{namespace="prod", lock="job", pod="a"}', values: "0x9 stale"}
      - {series: 'redleader_unready{namespace="prod", lock="job", pod="a"}', values: "0x4 1x4 stale"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="b"}', values: "_x10 1x10"}
      - {series: 'redleader_leader_since_timestamp_seconds{namespace="prod", lock="job", pod="b"}', values: "_x10 600x10"}
      - {series: 'redleader_unready{namespace="prod", lock="job", pod="b"}', values: "_x10 1x10"}
    promql_expr_test:
      - expr: sum(count_over_time(ALERTS{alertstate="firing", alertname="RedleaderLeaderNotReady"}[299s]))
        eval_time: 14m
        exp_samples: [{labels: '{}', value: 20}]

  - name: "RedleaderLeaderNotReady is silent: all pods are replaced, and the new image is pulled for ten minutes"
    interval: 1m
    input_series:
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="a"}', values: "1x4 stale"}
      - {series: 'redleader_leader_since_timestamp_seconds{namespace="prod", lock="job", pod="a"}', values: "0x4 stale"}
      - {series: 'kube_pod_status_ready{namespace="prod", pod="a", condition="true"}', values: "1x4 stale"}
      - {series: 'redleader_is_leader{namespace="prod", lock="job", pod="b"}', values: "_x5 1x15"}
      - {series: 'redleader_leader_since_timestamp_seconds{namespace="prod", lock="job", pod="b"}', values: "_x5 300x15"}
      - {series: 'kube_pod_status_ready{namespace="prod", pod="b", condition="true"}', values: "_x6 0x8 1x5"}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[20m])
        eval_time: 20m

  # Pod c recovers at 00:20.
  - name: "RedleaderNoReadyStandby fires: a stuck rollout"
    interval: 1m
    input_series:
      - *leads
      - *since
      - &b {series: 'redleader_is_leader{namespace="prod", lock="job", pod="b"}', values: "0x30"}
      - &b-unready {series: 'redleader_unready{namespace="prod", lock="job", pod="b"}', values: "1x30"}
      - &c {series: 'redleader_is_leader{namespace="prod", lock="job", pod="c"}', values: "0x30"}
      - {series: 'redleader_unready{namespace="prod", lock="job", pod="c"}', values: "1x19 0x10"}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[14m])
        eval_time: 14m
      - expr: count by (alertname, pod) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples: [{labels: '{alertname="RedleaderNoReadyStandby"}', value: 1}]
      - expr: count by (alertname, pod) (ALERTS{alertstate="firing"})
        eval_time: 21m

  - name: "RedleaderNoReadyStandby is silent: the scrape of one standby drops the gauge"
    interval: 1m
    input_series:
      - *leads
      - *since
      - *b
      - *b-unready
      - *c
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[20m])
        eval_time: 20m

  - name: "RedleaderNoReadyStandby is silent: a lone replica"
    interval: 1m
    input_series:
      - *leads
      - *since
      - {series: 'redleader_unready{namespace="prod", lock="job", pod="a"}', values: "0x30"}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[20m])
        eval_time: 20m

  - name: "RedleaderAppFailing fires: three handovers for an unready app"
    interval: 1m
    input_series:
      - *leads
      - *since
      - {series: 'redleader_automatic_handovers_total{namespace="prod", lock="job", pod="a", cause="app-unready"}', values: "0x2 1x5 2x5"}
      - {series: 'redleader_automatic_handovers_total{namespace="prod", lock="job", pod="b", cause="app-unready"}', values: "0x5 1x8"}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[8m])
        eval_time: 8m
      - expr: count by (alertname, pod) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="RedleaderAppFailing"}', value: 1}]

  - name: "RedleaderAppFailing is silent: handovers for other causes"
    interval: 1m
    input_series:
      - *leads
      - *since
      - {series: 'redleader_automatic_handovers_total{namespace="prod", lock="job", pod="a", cause="rollout"}', values: "0+1x10"}
      - {series: 'redleader_automatic_handovers_total{namespace="prod", lock="job", pod="a", cause="unreachable"}', values: "0+1x10"}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[10m])
        eval_time: 10m
