"""The Fleet dashboard, which shows all locks."""

from grafana import (Column, Json, Panel, Queries, Visual, bars, dashboard, label_variable, mappings, stat,
                     state_column, table, thresholds, timeline)
from promql import LOCK, Scope, counted_elections, elections, growth, mean_rate, per_lock, relabel, rises, total
from states import (BACKEND_STATES, HEALTHY, LEADER, LEADER_NOT_READY, LEADER_NOT_SCRAPED, LOCK_STATES, NO_LEADER,
                    NO_REPLICAS, OTHER_ELECTOR, TWO_LEADERS, UNKNOWN, WARNING, LockState, backend_state, in_state,
                    latest, lock_state, raw_signals, worst_lock_state)

ALL = Scope(('cluster=~"$cluster"', 'job=~"$job"', 'namespace=~"$namespace"'), ('lock=~"$lock"',))
SIGNALS = raw_signals(ALL)


def by_path(series: str, last: str = "lock") -> Queries:
    """Names each series cluster/namespace/lock, without the parts that it lacks or repeats."""
    joined = f'label_join({series}, "path", "/", "cluster", "namespace", "{last}")'
    trimmed = relabel(joined, "path", "$1", "/*(.*)")

    # The chart's locks are named redleader:NAMESPACE/NAME, and a Lease "lease NAMESPACE/NAME".
    return {"{{path}}": relabel(trimmed, "path", "$1$2$3", "(.*[^/]/)(?:redleader:|(lease ))[^/]+/(.*)")}


def count(panel: Panel, locks: str, colour: str, zero: str = HEALTHY) -> Visual:
    query = f"count({per_lock(locks)}) or vector(0)"
    return stat(panel, {"locks": query}, colours=thresholds(UNKNOWN, (0, zero), (1, colour)))


def count_in(panel_id: int, title: str, description: str, *states: LockState, width: int = 3) -> Visual:
    locks = "\nor ".join(in_state(state, SIGNALS) for state in states)
    return count(Panel(panel_id, title, width, 4, description), locks, states[0].colour)


def counts() -> list[Visual]:
    healthy = max(state.code for state in BACKEND_STATES if state.colour == HEALTHY)
    return [
        count(Panel(2, "Locks", 3, 4, "Locks that a replica reported within the last day."), SIGNALS.known, "text",
              zero=UNKNOWN),
        count_in(4, TWO_LEADERS.text, "Locks with two simultaneous leaders. A handover does not count.", TWO_LEADERS),
        count_in(3, NO_LEADER.text, "Locks whose replicas neither lead nor observe a leader.", NO_LEADER),
        count_in(13, LEADER_NOT_READY.text,
                 "Locks whose leader has a failing app, or is not in a Service that only the leader may serve.",
                 LEADER_NOT_READY, width=4),
        count_in(11, "Unknown", "Locks whose leader is not scraped, or whose replicas are all gone.",
                 LEADER_NOT_SCRAPED, NO_REPLICAS),
        count_in(12, OTHER_ELECTOR.text, "Locks whose holder is not redleader, as during a migration.", OTHER_ELECTOR,
                 width=4),
        count(Panel(5, "Unhealthy backend", 4, 4, "Locks with a Redis node or Lease that is unavailable or in "
                    "quarantine."), f"({backend_state(ALL)}) > {healthy}", WARNING),
    ]


def holder() -> str:
    """Returns one name per lock, because a second would duplicate the lock's row."""
    names = [state.names(ALL) for state in (LEADER, OTHER_ELECTOR) if state.names]
    listed = f"\nor on ({LOCK}) ".join([*names, latest(ALL, LEADER_NOT_SCRAPED.condition(SIGNALS))])
    return f"group by ({LOCK}, holder) ({listed})"


def lock_table() -> Visual:
    token = per_lock(ALL.lock("fencing_token"), "max")
    queries = {
        "State": lock_state(SIGNALS),
        "holder": holder(),
        "Backend": backend_state(ALL),
        "Leader since": per_lock(ALL.lock("leader_since_timestamp_seconds"), "max") + " * 1000",
        "Extend latency": mean_rate(ALL, LOCK, "extend_duration_seconds", "5m"),
        "Elections (1 h)": elections(rises(token, "1h"), counted_elections(ALL, "1h")),
        "Replicas": f"{total(LOCK, f'0 * {SIGNALS.replicas} + 1')} or 0 * {per_lock(SIGNALS.known)}",
    }
    # A null or missing label must give an empty value in this link, so the table has no default `noValue`.
    selection = "".join(f"&var-{name.lower()}=${{__data.fields.{name}:percentencode}}"
                        for name in ("Cluster", "Namespace", "Lock"))
    url = "/d/redleader-overview?${__url_time_range}&var-datasource=${datasource}" + selection
    # Grafana 11.6 and 12.0 read `wrapText` from the cell options.
    text = {"unit": "string", "custom.wrapText": True, "custom.cellOptions": {"type": "auto", "wrapText": True}}
    number = {"custom.filterable": False}
    # Names wrap, because replicas differ only in the last characters of theirs. The widths fit a window of 1440 pixels.
    columns = [
        state_column(LOCK_STATES),
        Column("lock", "Lock", {**text, "links": [{"title": "Overview", "url": url}], "custom.width": 220}),
        Column("namespace", "Namespace", {**text, "custom.width": 120}),
        Column("holder", "Holder", {**text, "custom.minWidth": 220, "custom.inspect": True}),
        Column("Value #C", "Backend", {"mappings": mappings(BACKEND_STATES), "noValue": "Unknown",
                                       "custom.cellOptions": {"type": "color-text"}, "custom.width": 170}),
        Column("Value #D", "Leader since", {**number, "unit": "dateTimeFromNow", "custom.width": 135}),
        Column("Value #E", "Extend latency", {**number, "unit": "s", "decimals": 1, "custom.width": 120}),
        Column("Value #F", "Elections (1 h)", {**number, "custom.width": 115}),
        Column("Value #G", "Replicas", {**number, "custom.width": 80}),
        Column("cluster", "Cluster", text),
    ]
    return table(
        Panel(6, "Locks, worst first", 24, 12, "A lock stays listed for a day after its last replica is gone. Of two "
              "leaders, the later one is named. Extend latency is the average of five minutes."),
        queries, columns, worst_first=("State", "Backend"), hidden=("Value #B",),
    )


def history() -> list[Visual]:
    token = per_lock(f"{ALL.lock('fencing_token')} and {ALL.lock('leader_since_timestamp_seconds')}", "max")
    elected = growth("lock", ALL.lock("transitions_total", 'event="elected"'))
    down = ALL.of_lock(f"min_over_time({ALL.replica('node_up')}[$__interval])", "$__interval")
    return [
        timeline(Panel(8, "Locks without one ready leader", 24, 10, "The worst state of each lock in each step. A "
                       "row is blank while its lock has one ready leader."),
                 by_path(f"({worst_lock_state(ALL)}) != {LEADER.code}"), LOCK_STATES, empty="None reported"),
        bars(Panel(9, "Elections", 24, 7, "The ten locks with the most elections in each step."),
             by_path(f"topk(10, {elections(rises(token, '$__interval'), elected)} > 0)"), HEALTHY, ranked_by="sum"),
        bars(Panel(10, "Backend outages", 24, 7, "The number of replicas that cannot use a Redis node or a Lease."),
             by_path(total("cluster, namespace, node", f"1 - ({down})") + " > 0", "node"), WARNING,
             ranked_by="max"),
    ]


def build() -> Json:
    labels = {"cluster": "The cluster of the replicas", "job": "The scrape job",
              "namespace": "The namespace of the replicas", "lock": "The name of the lock"}
    variables = [label_variable(label, description, ALL.targets[:index], multi=True)
                 for index, (label, description) in enumerate(labels.items())]
    return dashboard("Fleet", "The state, holder and backend health of all locks.", link_to="Overview",
                     variables=variables, panels=[*counts(), lock_table(), *history()])
