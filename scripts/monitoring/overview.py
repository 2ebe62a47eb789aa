"""The Overview dashboard, which shows one lock."""

from grafana import (DATASOURCE, LAST_VALUE, Json, Panel, Row, Visual, bars, dashboard, fixed, label_variable, lines,
                     mappings, override, shades, stat, thresholds, timeline, visualize)
from promql import REDIS, TARGET, Scope, growth, mean, mean_rate, per_replica, quantile, relabel, total
from states import (BACKEND_STATES, FAILURE, HEALTHY, LOCK_STATES, NO_REPLICAS, UNKNOWN, WARNING, State, backend_state,
                    raw_signals, spare_nodes, worst_lock_state)

# Grafana does not escape a single-value variable for a regular expression, so those are matched with `=`.
CLUSTER, NAMESPACE, JOB, NAME = 'cluster="$cluster"', 'namespace="$namespace"', 'job=~"$job"', 'lock="$lock"'
# The state of the lock does not depend on the selected pods.
ALL = Scope((CLUSTER, JOB, NAMESPACE), (NAME,))
PODS = Scope((*ALL.targets, 'pod=~"$pod"'), ALL.locks)

STEP, RATE = "$__interval", "$__rate_interval"
FAILED = 'outcome!="ok"'
# The colour of series that are neither good nor bad, and must differ from the blue ones.
NEUTRAL = "purple"
LIMIT: Json = {"color": fixed(FAILURE), "custom.lineStyle": {"fill": "dash", "dash": [8, 8]}}
# Replicas before 0.4.0 do not export their timeout.
TIMEOUT = {"request timeout": f"max({ALL.lock('node_timeout_seconds')}) "
                              f"or $node_timeout * group({ALL.lock('is_leader')})"}
NO_EXTENDS, REDIS_ONLY = "No extends reported", "No Redis node reported"


def events(labels: str, counter: str, *matchers: str) -> str:
    return total(labels, growth(PODS.lock(counter, *matchers))) + " > 0"


def replica_events(labels: str, counter: str) -> str:
    return total(labels, PODS.of_lock(growth(PODS.replica(counter)), STEP)) + " > 0"


def mean_per_bar(histogram: str) -> str:
    sums, counts = (total("lock", growth(PODS.lock(histogram + end))) for end in ("_sum", "_count"))
    return f"{sums} / ({counts} > 0)"


def peak(gauge: str) -> str:
    return PODS.of_lock(f"max_over_time({PODS.replica(gauge)}[{STEP}])", STEP)


def lock_holder() -> str:
    """Returns the code of the lock's state, with the text in the label `holder`."""
    cases = []
    for state in LOCK_STATES:
        case = f"vector({state.code})"
        if state.names:
            named = f"{state.code} * group by (holder) ({state.names(ALL)}) or on () {case}"
            case = relabel(named, "holder", state.named_text, "(.+)")
        # The last state needs no condition, so it also covers a lock that has been gone for more than a day.
        condition = "" if state is NO_REPLICAS else f" and on () {state.condition(raw_signals(ALL))}"
        cases.append(relabel(case, "holder", state.text, "") + condition)
    return "\nor on () ".join(cases)


def extend_latency(scope: Scope, window: str) -> dict[str, str]:
    return {
        "average": mean_rate(scope, "lock", "extend_duration_seconds", window),
        "p99": quantile("lock", f"rate({scope.lock('extend_duration_seconds_bucket')}[{window}])"),
    }


def current_state() -> list[Visual]:
    failed = total("outcome", growth(ALL.lock("extend_attempts_total", FAILED), "5m"))
    return [
        stat(Panel(2, "Lock holder", 10, 4, "The holder of the lock, regardless of the selected pods."),
             {"{{holder}}": lock_holder()}, text="name", fill="background", empty="Unknown",
             colours=thresholds(UNKNOWN, *sorted((state.code, state.colour) for state in LOCK_STATES))),
        stat(Panel(30, "Extend latency", 8, 4, "The duration of extends in the last five minutes, including failed "
                   "ones, and their number if any failed. The p99 is estimated from buckets."),
             {**extend_latency(ALL, "5m"), "failed": f"sum({failed}) > 0"},
             unit="s", decimals=1, text="value_and_name", empty=NO_EXTENDS, colours=thresholds(UNKNOWN, (0, HEALTHY)),
             overrides=[override("failed", {"unit": "none", "decimals": 0, "color": fixed(WARNING)})]),
        stat(Panel(35, "Backend health", 6, 4, "The state of the Redis nodes or the Lease, as the replicas report it. "
                   "A Lease is unavailable if the API server is down or rejects requests."),
             {"backend": backend_state(ALL)}, fill="background", empty="Unknown", mappings=mappings(BACKEND_STATES)),
    ]


def history() -> list[Visual]:
    standby, leader = State(10, "Standby", "super-light-blue"), State(11, "Leader", HEALTHY)
    nodes = [State(0, "Available", HEALTHY), State(1, "In quarantine", WARNING), State(2, "Unavailable", FAILURE)]
    node_state = f"(2 * (1 - {PODS.replica('node_up')}) > 0 or {PODS.replica('node_quarantined')})"
    worst_node_state = f"max by (node) ({node_state} and on ({TARGET}) {PODS.lock('is_leader')})"
    points = {"color": fixed(WARNING), "custom.showPoints": "always", "custom.pointSize": 7}
    return [
        timeline(Panel(9, "Lock holder history", 12, 8, "The first row is the worst state of the lock in each step. "
                       "The other rows are replicas, with gaps where they were not scraped."),
                 {"lock": worst_lock_state(ALL),
                  "{{replica}}": f"{standby.code} + {per_replica('max', PODS.lock('is_leader'))}"},
                 [*LOCK_STATES, standby, leader]),
        lines(Panel(36, "Extend latency history", 12, 8, "The duration of all extends, and the average of failed "
                    "ones. An extend on a Lease may take two request timeouts. The scale is logarithmic."),
              {**extend_latency(PODS, RATE),
               "failed extends": mean_rate(PODS, "lock", "extend_duration_seconds", RATE, FAILED), **TIMEOUT},
              unit="s", empty=NO_EXTENDS, logarithmic=True,
              overrides=[override("average", {"color": fixed(HEALTHY)}), override("p99", {"color": fixed(NEUTRAL)}),
                         override("failed extends", points), override("request timeout", LIMIT)]),
        timeline(Panel(21, "Backend health history", 24, 5, "The worst state that any replica reported in each step, "
                       "for each Redis node or the Lease."),
                 {"{{node}}": f"max_over_time({worst_node_state}[{STEP}:15s])"}, nodes),
    ]


def leadership() -> list[Visual]:
    expiry, extended = ALL.lock("lease_expiry_timestamp_seconds"), ALL.lock("last_extend_timestamp_seconds")
    versions = f"{PODS.replica('build_info')} and on ({TARGET}) {PODS.lock('is_leader')}"
    return [
        stat(Panel(3, "Leader since", 6, 4, "The start of the current leadership."),
             {"since": f"max({ALL.lock('leader_since_timestamp_seconds')}) * 1000"}, unit="dateTimeFromNow"),
        stat(Panel(5, "Validity left", 6, 4, "The fraction of the validity that was left at the last scrape. At 0 %, "
                   "the leadership ends. This compares the leader's clock with that of Prometheus."),
             {"left": f"clamp(max(({expiry} - timestamp({expiry})) / ({expiry} - {extended})), 0, 1)"},
             unit="percentunit", decimals=0,
             colours=thresholds(UNKNOWN, (0, FAILURE), (0.15, WARNING), (0.3, HEALTHY))),
        stat(Panel(4, "Fencing token", 6, 4, "The token of the current leadership."),
             {"token": f"max({ALL.lock('fencing_token')})"}, decimals=0),
        stat(Panel(7, "Replicas by version", 6, 4, "The number of replicas that run each version."),
             {"{{version}}": total("version", versions)}, text="value_and_name"),
        bars(Panel(10, "Step-downs by reason", 12, 7, "Voluntary step-downs are blue. A replica that exits before its "
                   "next scrape reports none, as is usual with --exit-on-failure."),
             {"{{reason}}": events("reason", "stepdowns_total")}, WARNING,
             overrides=[override("/^(shutdown|resign)$/", {"color": shades(HEALTHY)})]),
        bars(Panel(11, "Acquire attempts by outcome", 12, 7, "Completed attempts to acquire the lock. Purple outcomes "
                   "are normal for the replicas that lose an election."),
             {"{{outcome}}": events("outcome", "acquire_attempts_total")}, WARNING,
             overrides=[override("won", {"color": fixed(HEALTHY)}),
                        override("/^(held|split|cancelled)$/", {"color": shades(NEUTRAL)})]),
        bars(Panel(12, "Time without a leader", 12, 7, "The gap before each election, or the average of several. After "
                   "a crash, it starts at the leader's last extend. Replicas before 0.4.0 report a lower bound."),
             {"gap": mean_per_bar("failover_gap_seconds")}, WARNING, unit="s"),
        bars(Panel(13, "Failed extends and releases", 12, 7, "Extends and releases that the backend did not confirm."),
             {"extend {{outcome}}": events("outcome", "extend_attempts_total", FAILED),
              "release {{outcome}}": events("outcome", "release_attempts_total", FAILED)}, WARNING),
    ]


def extends() -> list[Visual]:
    buckets = f"increase({PODS.lock('extend_duration_seconds_bucket')}[{RATE}])"
    late, count = PODS.lock("extend_margin_ratio_bucket", 'le="0.3"'), PODS.lock("extend_margin_ratio_count")
    return [
        visualize(Panel(15, "Extend latency distribution", 8, 8, "The number of extends in each latency bucket."),
                  "heatmap", {"{{le}}": total("le", f"sum without (outcome) ({buckets})")},
                  {"unit": "short", "noValue": NO_EXTENDS},
                  {"calculate": False, "cellGap": 1, "color": {"mode": "scheme", "scheme": "Blues", "steps": 64},
                   "filterValues": {"le": 1e-9}, "yAxis": {"unit": "s"}}, interval="1m"),
        lines(Panel(17, "Extend margin", 8, 8, "The fraction of the validity that was left when an extend was "
                    "confirmed. An extend with 30 % or less is late."),
              {"average margin": mean_rate(PODS, "lock", "extend_margin_ratio", RATE),
               "late extends": mean("lock", f"rate({late}[{RATE}])", f"rate({count}[{RATE}])")},
              unit="percentunit", min=0, max=1, empty=NO_EXTENDS,
              overrides=[override("late extends", {"color": fixed(WARNING)})]),
        lines(Panel(18, "Event loop lag", 8, 8, "The maximum within one to two minutes. More than a few milliseconds "
                    "means that the replica gets too little CPU."),
              {"{{replica}}": per_replica("max", peak("event_loop_lag_seconds"))},
              unit="s", min=0, interval="1m"),
    ]


def backend() -> list[Visual]:
    series = (PODS.replica(f"node_command_duration_seconds_{end}", 'op="extend"') for end in ("sum", "count", "bucket"))
    sums, counts, buckets = (PODS.of_lock(f"rate({one}[{RATE}])", RATE) for one in series)
    errors = PODS.of_lock(f"increase({PODS.replica('node_errors_total')}[$__range])", "$__range")
    return [
        lines(Panel(16, "Request latency", 24, 8, "The latency of extend requests to each Redis node or the API "
                    "server. The scale is logarithmic."),
              {"{{node}} average": mean("node", sums, counts), "{{node}} p99": quantile("node", buckets), **TIMEOUT},
              unit="s", empty=NO_EXTENDS, logarithmic=True,
              overrides=[override("/ p99$/", {"color": shades(NEUTRAL)}), override("request timeout", LIMIT)]),
        bars(Panel(23, "Errors by kind", 14, 8, "Failed requests to each Redis node or the Lease."),
             {"{{node}} {{kind}}": replica_events("node, kind", "node_errors_total")}, WARNING),
        visualize(Panel(22, "Errors in the time range", 10, 8, "Failed requests to each Redis node or the Lease, "
                        "including those of replicas that are gone."),
                  "piechart", {"{{node}}": f"round(sum by (node) ({total('node, kind', errors)})) > 0"},
                  {"color": shades(WARNING), "unit": "short", "decimals": 0, "noValue": "None reported"},
                  {"pieType": "donut", "displayLabels": ["percent"], "reduceOptions": LAST_VALUE,
                   "legend": {"displayMode": "table", "placement": "right", "showLegend": True, "values": ["value"]}}),
    ]


def redis_nodes() -> list[Visual]:
    def per_node(gauge: str) -> str:
        return f"max by (node) ({PODS.replica(gauge, REDIS)} and on ({TARGET}) {PODS.lock('is_leader')})"

    on_redis = f"and on ({TARGET}) {PODS.replica('node_up', REDIS)}"
    reachable = f"min_over_time({PODS.lock('quorum_reachable')}[{STEP}]) {on_redis}"
    short = [State(-missing, f"No quorum: {missing} short", FAILURE) for missing in range(1, 5)]
    return [
        stat(Panel(6, "Spare Redis nodes", 4, 7, "The number of Redis nodes that may still fail, as the best-connected "
                   "replica reports it."),
             {"spare": spare_nodes(ALL)}, empty=REDIS_ONLY, mappings=mappings(short),
             colours=thresholds(UNKNOWN, (0, WARNING), (1, HEALTHY))),
        lines(Panel(20, "Quorum", 12, 7, "The number of Redis nodes that answer each replica."),
              {"{{replica}}": per_replica("min", reachable),
               "required": f"max({PODS.lock('quorum_required')} {on_redis})"},
              unit="none", min=0, decimals=0, interval="1m", empty=REDIS_ONLY, overrides=[override("required", LIMIT)]),
        bars(Panel(26, "Unsafe eviction policy", 8, 7, "Redis nodes whose memory limit and policy may evict the lock."),
             {"{{node}}": f"max by (node) ({peak('node_eviction_policy_bad')}) > 0"}, WARNING),
        lines(Panel(24, "Clock offset", 12, 7, "The offset of each Redis node's clock from the median."),
              {"{{node}}": per_node("node_clock_offset_seconds")}, unit="s"),
        lines(Panel(25, "Clock drift", 12, 7, "The drift of each Redis node's clock against the replica's host. "
                    "Positive means faster, and the clock margin is 10 % by default."),
              {"{{node}}": per_node("node_clock_rate_ratio") + " - 1"}, unit="percentunit"),
    ]


def publishing() -> list[Visual]:
    return [
        bars(Panel(28, "Publish errors", 12, 7, "Failed requests to publish the role in Kubernetes."),
             {"{{target}} {{code}}": replica_events("target, code", "publish_errors_total")}, WARNING),
        bars(Panel(29, "Pending updates", 12, 7, "Scrapes that found the published state out of date."),
             {"{{pod}} {{target}}": f"max by (pod, target) ({peak('publish_pending')}) > 0"}, WARNING),
    ]


def proxy() -> list[Visual]:
    return [
        bars(Panel(32, "Proxy requests by outcome", 8, 7, "A forwarded request counts again on the leader. The app "
                   "never received an unavailable request, but may have received a failed one."),
             {"{{outcome}}": events("outcome", "proxy_requests_total")}, WARNING,
             overrides=[override("/^(served|forwarded)$/", {"color": shades(HEALTHY)})]),
        bars(Panel(33, "Proxy hold time", 8, 7, "The average wait of requests that were held for a leader."),
             {"held": mean_per_bar("proxy_hold_duration_seconds")}, HEALTHY, unit="s"),
        lines(Panel(34, "Proxy connections", 8, 7, "Open connections. At --proxy-max-connections, a replica stops "
                    "accepting more."),
              {"{{replica}}": per_replica("max", f"max_over_time({PODS.lock('proxy_connections')}[{STEP}])")},
              unit="short", min=0, decimals=0, interval="1m"),
    ]


def build() -> Json:
    variables = [
        label_variable("cluster", "Empty if the series have no cluster label", [], multi=False),
        label_variable("namespace", "The namespace of the replicas", [CLUSTER], multi=False),
        label_variable("lock", "The name of the lock", [CLUSTER, NAMESPACE], multi=False),
        label_variable("job", "The scrape job", [CLUSTER, NAMESPACE, NAME], multi=True),
        label_variable("pod", "The replicas in the graphs", [CLUSTER, JOB, NAMESPACE, NAME], multi=True),
        {"name": "node_timeout", "label": "Fallback timeout (s)", "type": "textbox", "query": "0.4",
         "description": "The --node-timeout of replicas before 0.4.0, which do not export it",
         "current": {"text": "0.4", "value": "0.4"}},
    ]
    elections = {
        "name": "Elections", "datasource": DATASOURCE, "enable": True, "iconColor": "light-blue",
        "expr": f"{PODS.lock('leader_since_timestamp_seconds')} * 1000", "useValueForTime": "on",
        "titleFormat": "{{pod}} leads {{lock}}", "textFormat": "elected", "tagKeys": "lock",
    }
    rows = [
        Row(8, "Leadership", leadership()),
        Row(14, "Extends", extends()),
        Row(37, "Backend requests", backend()),
        Row(19, "Quorum and clocks (Redis backend only)", redis_nodes()),
        Row(27, "Publishing to Kubernetes", publishing()),
        Row(31, "Proxy", proxy()),
    ]
    return dashboard("Overview", "The holder, extend latency and backend health of one lock.", link_to="Fleet",
                     variables=variables, panels=current_state() + history(), rows=rows, annotations=[elections])
