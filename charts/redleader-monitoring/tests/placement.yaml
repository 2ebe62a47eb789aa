# Tests of the alert about the placement of Redis pods: `promtool test rules charts/redleader-monitoring/tests/*.yaml`.
# The name of each test begins with the alert, and says whether it fires. Every other alert has to stay silent.
rule_files: [../files/rules.yaml]
evaluation_interval: 1m
tests:
  - name: "RedleaderNodesColocated fires: two of three pods on one Kubernetes node"
    interval: 1m
    input_series:
      - &a {series: 'kube_node_info{node="a"}', values: "1x12"}
      - &b {series: 'kube_node_info{node="b"}', values: "1x12"}
      - &service {series: 'kube_service_info{namespace="prod", service="app-node-0"}', values: "1x12"}
      - &three {series: 'kube_statefulset_replicas{namespace="prod", statefulset="app-nodes"}', values: "3x12"}
      - &pod0 {series: 'kube_pod_info{namespace="prod", pod="app-nodes-0", node="a", created_by_kind="StatefulSet", created_by_name="app-nodes"}', values: "1x12"}
      - &pod1 {series: 'kube_pod_info{namespace="prod", pod="app-nodes-1", node="a", created_by_kind="StatefulSet", created_by_name="app-nodes"}', values: "1x12"}
      - &pod2 {series: 'kube_pod_info{namespace="prod", pod="app-nodes-2", node="b", created_by_kind="StatefulSet", created_by_name="app-nodes"}', values: "1x12"}
      - &container0 {series: 'kube_pod_container_info{namespace="prod", pod="app-nodes-0", container="node"}', values: "1x12"}
      - &container1 {series: 'kube_pod_container_info{namespace="prod", pod="app-nodes-1", container="node"}', values: "1x12"}
      - &container2 {series: 'kube_pod_container_info{namespace="prod", pod="app-nodes-2", container="node"}', values: "1x12"}
    promql_expr_test:
      - expr: group by (alertname, statefulset, node) (count_over_time(ALERTS{alertstate="firing"}[12m]))
        eval_time: 12m
        exp_samples: [{labels: '{alertname="RedleaderNodesColocated", statefulset="app-nodes", node="a"}', value: 1}]

  - name: "RedleaderNodesColocated is silent: spread pods, and two instances of kube-state-metrics"
    interval: 1m
    input_series:
      - *a
      - *b
      - *service
      - *three
      - *pod0
      - *pod2
      - *container0
      - *container1
      - *container2
      - {series: 'kube_pod_info{namespace="prod", pod="app-nodes-1", node="c", created_by_kind="StatefulSet", created_by_name="app-nodes"}', values: "1x12"}
      - {series: 'kube_pod_info{namespace="prod", pod="app-nodes-0", node="a", created_by_kind="StatefulSet", created_by_name="app-nodes", instance="second"}', values: "1x12"}
    promql_expr_test:
      - expr: group by (alertname, statefulset, node) (count_over_time(ALERTS{alertstate="firing"}[12m]))
        eval_time: 12m

  - name: "RedleaderNodesColocated is silent: a pod that moves away after five minutes"
    interval: 1m
    input_series:
      - *a
      - *b
      - *service
      - *three
      - *pod0
      - *container0
      - *container1
      - {series: 'kube_pod_info{namespace="prod", pod="app-nodes-1", node="a", created_by_kind="StatefulSet", created_by_name="app-nodes"}', values: "1x5 stale"}
    promql_expr_test:
      - expr: group by (alertname, statefulset, node) (count_over_time(ALERTS{alertstate="firing"}[12m]))
        eval_time: 12m

  - name: "RedleaderNodesColocated is silent: the only Kubernetes node of its cluster"
    interval: 1m
    input_series:
      - *a
      - *service
      - *three
      - *pod0
      - *pod1
      - *container0
      - *container1
      - {series: 'kube_node_info{node="a", instance="second"}', values: "1x12"}
      - {series: 'kube_node_info{node="b", cluster="other"}', values: "1x12"}
    promql_expr_test:
      - expr: group by (alertname, statefulset, node) (count_over_time(ALERTS{alertstate="firing"}[12m]))
        eval_time: 12m

  - name: "RedleaderNodesColocated is silent: a single Redis node"
    interval: 1m
    input_series:
      - *a
      - *b
      - *service
      - *pod0
      - *container0
      - {series: 'kube_statefulset_replicas{namespace="prod", statefulset="app-nodes"}', values: "1x12"}
    promql_expr_test:
      - expr: group by (alertname, statefulset, node) (count_over_time(ALERTS{alertstate="firing"}[12m]))
        eval_time: 12m

  - name: "RedleaderNodesColocated is silent: two of five pods"
    interval: 1m
    input_series:
      - *a
      - *b
      - *service
      - *pod0
      - *pod1
      - *container0
      - *container1
      - {series: 'kube_statefulset_replicas{namespace="prod", statefulset="app-nodes"}', values: "5x12"}
    promql_expr_test:
      - expr: group by (alertname, statefulset, node) (count_over_time(ALERTS{alertstate="firing"}[12m]))
        eval_time: 12m

  - name: "RedleaderNodesColocated is silent: a StatefulSet with another container"
    interval: 1m
    input_series:
      - *a
      - *b
      - *service
      - *three
      - *pod0
      - *pod1
      - {series: 'kube_pod_container_info{namespace="prod", pod="app-nodes-0", container="search"}', values: "1x12"}
      - {series: 'kube_pod_container_info{namespace="prod", pod="app-nodes-1", container="search"}', values: "1x12"}
    promql_expr_test:
      - expr: group by (alertname, statefulset, node) (count_over_time(ALERTS{alertstate="firing"}[12m]))
        eval_time: 12m

  - name: "RedleaderNodesColocated is silent: a StatefulSet without the chart's Services"
    interval: 1m
    input_series:
      - *a
      - *b
      - *three
      - *pod0
      - *pod1
      - *container0
      - *container1
    promql_expr_test:
      - expr: group by (alertname, statefulset, node) (count_over_time(ALERTS{alertstate="firing"}[12m]))
        eval_time: 12m
