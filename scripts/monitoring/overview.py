"""The Overview dashboard, which shows one lock."""

from grafana import (DATASOURCE, Column, Json, Panel, Row, Visual, bars, dashboard, fixed, label_variable, lines,
                     mappings, override, shades, stat, state_column, table, thresholds, timeline)
from promql import REDIS, TARGET, Scope, growth, mean, mean_rate, merged, per_replica, quantile, relabel, total
from states import (BACKEND_STATES, FAILURE, HEALTHY, LOCK_STATES, NO_REPLICAS, UNKNOWN, WARNING, State, backend_state,
                    former_leaders, latest_leader, raw_signals, unready_leaders, worst_lock_state)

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
TIMEOUT = {"request timeout": f"max({ALL.lock('node_timeout_seconds')})"}
NO_EXTENDS = "No extends reported"

# These share a panel with the states of the lock, so their codes differ from those.
LEADS = State(11, "Leader", HEALTHY)
LEADS_UNREADY = State(LEADS.code + 1, "Not ready", FAILURE)
NODE_STATES = (State(0, "Available", HEALTHY), State(1, "In quarantine", WARNING),
               State(2, "Unavailable to some replicas", NEUTRAL), State(3, "Unavailable", FAILURE))
# Work that checks only at each tick of a schedule is not running between them, so that alone is no fault.
WORK_STATES = (State(0, "Running", HEALTHY), State(1, "Not running", NEUTRAL), State(2, "Stalled", FAILURE),
               State(3, "Stalled, not running", FAILURE))


def events(labels: str, counter: str, *matchers: str) -> str:
    return total(labels, growth(labels, PODS.lock(counter, *matchers))) + " > 0"


def replica_events(labels: str, counter: str) -> str:
    return total(labels, PODS.of_lock(growth(labels, PODS.replica(counter)), STEP)) + " > 0"


def mean_per_bar(histogram: str) -> str:
    sums, counts = (total("lock", growth("lock", PODS.lock(histogram + end))) for end in ("_sum", "_count"))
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


def last_time(series: str) -> str:
    """Returns the last time within the dashboard's range at which each series existed."""
    return f"max_over_time((0 * ({series}) + time())[$__range:15s])"


def last_change() -> str:
    """Returns one series, whose label `reason` says how the last leadership ended."""
    def value(labels: str, counter: str, offset: str = "") -> str:
        # The window bridges the gap between two series of a pod whose target labels change.
        return merged(labels, f"last_over_time({counter}[2m]{offset})")

    def earlier(labels: str, counter: str) -> str:
        return value(labels, counter, " offset 15s")

    token = ALL.lock("fencing_token")
    leadership = f'count_values("token", max({token} and {ALL.lock("leader_since_timestamp_seconds")}))'
    # A leadership whose token a standby still reports has not ended, even if its leader is not scraped.
    ended = f'max({last_time(leadership)} <= time() - 15 unless count_values("token", {token}))'

    stepdowns = ALL.lock("stepdowns_total")
    stepped_down = last_time(f"{value('reason', stepdowns)} > {earlier('reason', stepdowns)}")
    # A leader that exits is rarely scraped again, but its successor reports the gap, maybe in its very first scrape.
    # Prometheus 3 stores this bound as 1.0.
    short_gaps = ALL.lock("failover_gap_seconds_bucket", 'le=~"1|1[.]0"')
    handovers = value("lock", short_gaps)
    handed_over = last_time(f"{handovers} > 0 unless {handovers} <= {earlier('lock', short_gaps)}")

    automatic = ALL.lock("automatic_handovers_total")
    by_cause = last_time(f"{value('cause', automatic)} > {earlier('cause', automatic)}")
    by_reason = f'label_replace({by_cause}, "reason", "$1", "cause", "(.*)")'

    # New pods have no gap to report, or a long one while their apps start. They may run shortly before the old leader
    # stops. The last comparison excludes the pods of an install, and those that are older than the time range.
    replicas = merged("lock", ALL.lock("is_leader"))
    first_seen = f"min_over_time((0 * {replicas} + time())[$__range:15s])"
    replaced = f"min({first_seen} and {replicas}) > {ended} - 60 > min({first_seen}) + 60"

    cases = {
        # A second scraper may show the leadership for one step longer.
        "Handover: $1": f"topk(1, max by (reason) ({by_reason})) >= scalar({ended}) - 15",
        "Step-down: $1": f"topk(1, max by (reason) ({stepped_down})) >= scalar({ended}) - 15",
        "Handover": f"max({handed_over}) > {ended}",
        "All replicas replaced": replaced,
        "Leader disappeared": ended,
        "None in this time range": "vector(1)",
    }
    named = (relabel(f"group by (reason) ({case})", "reason", text, "(.*)") for text, case in cases.items())
    return "\nor on () ".join(named)


def extend_latency(scope: Scope, window: str) -> dict[str, str]:
    return {
        "average": mean_rate(scope, "lock", "extend_duration_seconds", window),
        "p99": quantile("lock", f"rate({scope.lock('extend_duration_seconds_bucket')}[{window}])"),
    }


def current_latency() -> dict[str, str]:
    """Gives a latency above the request timeout its own legend, because Grafana's thresholds are constants."""
    # The latency of the last five minutes outlives the timeout's series if all replicas are gone.
    timeout = f"scalar({TIMEOUT['request timeout']} or vector(Inf))"
    queries = {}
    for legend, latency in extend_latency(ALL, "5m").items():
        queries[legend] = f"{latency} <= {timeout}"
        queries[f"{legend} above timeout"] = f"{latency} > {timeout}"
    return queries


def current_state() -> list[Visual]:
    failed = total("outcome", growth("outcome", ALL.lock("extend_attempts_total", FAILED), "5m"))
    return [
        stat(Panel(2, "Lock holder", 12, 4, "The holder of the lock, regardless of the selected pods. It is not ready "
                   "if its app fails, or if only the leader serves and its pod is not in the Service."),
             {"{{holder}}": lock_holder()}, text="name", fill="background", empty="Unknown",
             colours=thresholds(UNKNOWN, *sorted((state.code, state.colour) for state in LOCK_STATES))),
        stat(Panel(30, "Extend latency", 12, 4, "The duration of extends in the last five minutes, including failed "
                   "ones, and their number if any failed. The p99 is estimated from buckets."),
             {**current_latency(), "failed": f"sum({failed}) > 0"},
             unit="s", decimals=1, text="value_and_name", empty=NO_EXTENDS, colours=thresholds(UNKNOWN, (0, HEALTHY)),
             overrides=[override("failed", {"unit": "none", "decimals": 0, "color": fixed(WARNING)}),
                        override("/.* above timeout/", {"color": fixed(WARNING)})]),
        stat(Panel(3, "Leader since", 6, 3, "The start of the current leadership."),
             {"since": f"max({ALL.lock('leader_since_timestamp_seconds')}) * 1000"}, unit="dateTimeFromNow"),
        stat(Panel(38, "Last leader change", 6, 3, "The reason that the previous leader reported. Without a report, it "
                   "is a handover if the successor led within a second, as in a rollout. Otherwise all replicas were "
                   "replaced at once, or the leader disappeared, as in a crash."),
             {"{{reason}}": last_change()}, text="name"),
        stat(Panel(35, "Backend health", 12, 3, "The state of the Redis nodes or the Lease, as the replicas report "
                   "it. A Lease is unavailable if the API server is down or rejects requests."),
             {"backend": backend_state(ALL)}, fill="background", empty="Unknown", mappings=mappings(BACKEND_STATES)),
    ]


def leaders() -> str:
    """Returns the code of each replica that led in a step."""
    leads = PODS.lock("is_leader")
    led = f"max_over_time({leads}[{STEP}])"
    at_its_end = f"{leads} == 1 unless {former_leaders(ALL)}"
    # This finds a leadership that began and ended within the step.
    within_it = f"{led} == 1 unless {leads} offset {STEP} == 1"

    is_unready = f"{unready_leaders(PODS)} or 0 * ({leads} or {led})"
    return f"{LEADS.code} + " + per_replica("max", f"({is_unready}) and ({at_its_end} or {within_it})")


def node_state() -> str:
    """Returns the code of each node's state in NODE_STATES."""
    def reported(operator: str, gauge: str) -> str:
        return f"{operator} by (node) ({PODS.replica(gauge)} and on ({TARGET}) {PODS.lock('is_leader')})"

    return (f"3 * (1 - {reported('max', 'node_up')}) > 0 or 2 * (1 - {reported('min', 'node_up')}) > 0"
            f" or {reported('max', 'node_quarantined')}")


def history() -> list[Visual]:
    points = {"color": fixed(WARNING), "custom.showPoints": "always", "custom.pointSize": 7}
    return [
        timeline(Panel(9, "Lock holder history", 12, 10, "The first row is the worst state of the lock in each step. "
                       "The other rows are the replicas that led, each for at least one step. When a second leader "
                       "appears, the first one's bar can have a gap of one scrape although it has kept leading."),
                 {"lock": worst_lock_state(ALL), "{{replica}}": leaders()}, [*LOCK_STATES, LEADS, LEADS_UNREADY]),
        lines(Panel(36, "Extend latency history", 12, 10, "The duration of all extends, and the average of failed "
                    "ones. An extend on a Lease may take two request timeouts. The scale is logarithmic."),
              {**extend_latency(PODS, RATE),
               "failed extends": mean_rate(PODS, "lock", "extend_duration_seconds", RATE, FAILED), **TIMEOUT},
              unit="s", empty=NO_EXTENDS, logarithmic=True,
              overrides=[override("average", {"color": fixed(HEALTHY)}), override("p99", {"color": fixed(NEUTRAL)}),
                         override("failed extends", points), override("request timeout", LIMIT)]),
        timeline(Panel(21, "Backend health history", 24, 5, "The worst state of each Redis node or the Lease in each "
                       "step. If only some replicas cannot use it, check their network and credentials."),
                 {"{{node}}": f"max_over_time(({node_state()})[{STEP}:15s])"}, NODE_STATES, paginated=False),
    ]


def named_work() -> Visual:
    def of_leader(series: str) -> str:
        # After a handover, the previous leader's last sample still has its work.
        return f"max by (work) (({series}) and on ({TARGET}) {latest_leader(ALL)})"

    silence = ALL.lock("work_silence_seconds")
    limit = ALL.lock("work_stalls_after_seconds")
    queries = {
        "State": of_leader(f"2 * ({silence} > bool {limit}) + 1 - {ALL.lock('work_running')}"),
        "Silence": of_leader(silence),
        "Limit": of_leader(limit),
    }

    duration = {"unit": "s", "decimals": 1, "custom.filterable": False}
    columns = [
        state_column(WORK_STATES),
        Column("work", "Work", {"unit": "string", "custom.minWidth": 520}),
        Column("Value #B", "Silence", duration),
        Column("Value #C", "Limit", duration),
    ]
    return table(Panel(41, "Named work", 24, 7, "The work that the leader's app has named with stalls_after. It is "
                       "running if a process has asked for it within 5 s. Its silence is the time since its last "
                       "progress or the election, and it is stalled while that exceeds its limit."),
                 queries, columns, worst_first=("State",), noValue="No leader reports named work")


def leadership() -> list[Visual]:
    unready = PODS.lock("unready")
    versions = f"{PODS.replica('build_info')} and on ({TARGET}) {PODS.lock('is_leader')}"
    return [
        stat(Panel(4, "Fencing token", 12, 4, "The token of the current leadership."),
             {"token": f"max({ALL.lock('fencing_token')})"}, decimals=0),
        stat(Panel(7, "Replicas by version", 12, 4, "The number of replicas that run each version."),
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
                   "a crash, it starts at the leader's last extend."),
             {"gap": mean_per_bar("failover_gap_seconds")}, WARNING, unit="s"),
        bars(Panel(13, "Failed extends and releases", 12, 7, "Extends and releases that the backend did not confirm."),
             {"extend {{outcome}}": events("outcome", "extend_attempts_total", FAILED),
              "release {{outcome}}": events("outcome", "release_attempts_total", FAILED)}, WARNING),
        timeline(Panel(39, "Unready replicas", 24, 7, "Leaders and standbys whose app fails, or whose pod would get no "
                       "traffic. The status page of each has the reason."),
                 {"{{replica}}": per_replica("max", f"(max_over_time({unready}[{STEP}]) or {unready}) == 1")},
                 [State(1, "Not ready", WARNING)], empty="None reported"),
    ]


def extends() -> list[Visual]:
    late, count = PODS.lock("extend_margin_ratio_bucket", 'le="0.3"'), PODS.lock("extend_margin_ratio_count")
    rounds = PODS.lock("extend_duration_seconds_count")
    failed = PODS.lock("extend_duration_seconds_count", FAILED)
    return [
        lines(Panel(17, "Extend margin", 12, 8, "The fraction of the validity that was left when an extend was "
                    "confirmed. An extend with 30 % or less is late. A failed extend has no margin, so a slow backend "
                    "shows in the fraction of failed extends."),
              {"average margin": mean_rate(PODS, "lock", "extend_margin_ratio", RATE),
               "late extends": mean("lock", f"rate({late}[{RATE}])", f"rate({count}[{RATE}])"),
               "failed extends": mean("lock", f"rate({failed}[{RATE}])", f"rate({rounds}[{RATE}])")},
              unit="percentunit", min=0, max=1, empty=NO_EXTENDS,
              overrides=[override("late extends", {"color": fixed(NEUTRAL)}),
                         override("failed extends", {"color": fixed(WARNING)})]),
        lines(Panel(18, "Event loop lag", 12, 8, "The maximum within one to two minutes. More than a few milliseconds "
                    "means that the replica gets too little CPU."),
              {"{{replica}}": per_replica("max", peak("event_loop_lag_seconds"))},
              unit="s", min=0, interval="1m"),
    ]


def backend() -> list[Visual]:
    series = (PODS.replica(f"node_command_duration_seconds_{end}", 'op="extend"') for end in ("sum", "count"))
    sums, counts = (PODS.of_lock(f"rate({one}[{RATE}])", RATE) for one in series)
    return [
        # The buckets of this histogram are too wide for a percentile.
        lines(Panel(16, "Request latency", 12, 8, "The average latency of extend requests to each Redis node or the "
                    "API server. The scale is logarithmic."),
              {"{{node}}": mean("node", sums, counts), **TIMEOUT},
              unit="s", empty=NO_EXTENDS, logarithmic=True, overrides=[override("request timeout", LIMIT)]),
        bars(Panel(23, "Errors by kind", 12, 8, "Failed requests to each Redis node or the Lease."),
             {"{{node}} {{kind}}": replica_events("node, kind", "node_errors_total")}, WARNING),
    ]


def redis_nodes() -> list[Visual]:
    def per_node(gauge: str) -> str:
        return f"max by (node) ({PODS.replica(gauge, REDIS)} and on ({TARGET}) {PODS.lock('is_leader')})"

    return [
        bars(Panel(26, "Unsafe eviction policy", 8, 7, "Redis nodes whose memory limit and policy may evict the lock."),
             {"{{node}}": f"max by (node) ({peak('node_eviction_policy_bad')}) > 0"}, WARNING),
        lines(Panel(24, "Clock offset", 8, 7, "The offset of each Redis node's clock from the median."),
              {"{{node}}": per_node("node_clock_offset_seconds")}, unit="s"),
        lines(Panel(25, "Clock drift", 8, 7, "The drift of each Redis node's clock against the replica's host in the "
                    "last few minutes. Positive means faster, and the clock margin is 10 % by default."),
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
    ]
    elections = {
        "name": "Elections", "datasource": DATASOURCE, "enable": True, "iconColor": "light-blue",
        "expr": f"{PODS.lock('leader_since_timestamp_seconds')} * 1000", "useValueForTime": "on",
        "titleFormat": "{{pod}} leads {{lock}}", "textFormat": "elected", "tagKeys": "lock",
    }
    rows = [
        Row(40, "Work", [named_work()]),
        Row(8, "Leadership", leadership()),
        Row(14, "Extends and backend requests", extends() + backend()),
        Row(19, "Eviction and clocks (Redis backend only)", redis_nodes()),
        Row(27, "Publishing to Kubernetes", publishing()),
        Row(31, "Proxy", proxy()),
    ]
    return dashboard("Overview", "The holder, extend latency and backend health of one lock.", link_to="Fleet",
                     variables=variables, panels=current_state() + history(), rows=rows, annotations=[elections])
