"""Selectors and PromQL idioms that the dashboards and the rules share."""

from dataclasses import dataclass

# The labels that identify a lock. The charts substitute `clusterLabel` for the text `(cluster`, so it comes first.
LOCK = "cluster, namespace, lock"
# The labels that identify a replica. Other target labels may change, such as a copy of the pod's role label.
REPLICA = "cluster, namespace, pod, instance"
# The labels that identify a pod, also in the metrics of kube-state-metrics.
PER_POD = "cluster, namespace, pod"
# The labels that identify one scrape target.
TARGET = "cluster, namespace, job, pod, instance"
# The Lease backend reports one node, "lease NAMESPACE/NAME". The name of a Redis node has no space.
LEASE = 'node=~"lease .*"'
REDIS = 'node!~"lease .*"'


@dataclass(frozen=True)
class Scope:
    """The label matchers that a dashboard's variables add to each selector. The rules have none."""

    targets: tuple[str, ...] = ()
    locks: tuple[str, ...] = ()

    def lock(self, metric: str, *matchers: str) -> str:
        """Selects a metric that has the label `lock`."""
        return self.replica(metric, *self.locks, *matchers)

    def replica(self, metric: str, *matchers: str) -> str:
        """Selects a metric that lacks the label `lock`. Pass the result to `of_lock` or `locks_with`."""
        inside = ", ".join(self.targets + matchers)
        return f"redleader_{metric}" + (f"{{{inside}}}" if inside else "")

    def of_lock(self, series: str, window: str) -> str:
        """Keeps the series of replicas that ran the selected lock within `window`, including deleted pods."""
        return f"{series} and on ({REPLICA}) last_over_time({self.lock('is_leader')}[{window}])"

    def locks_with(self, series: str) -> str:
        """Returns the locks that have a replica among `series`."""
        return per_lock(f"{self.lock('is_leader')} and on ({TARGET}) {series}")


def per_lock(series: str, operator: str = "group") -> str:
    return f"{operator} by ({LOCK}) ({series})"


def sampled_at(selector: str) -> str:
    """Returns the time of each series' last sample. In VictoriaMetrics, timestamp() alone ignores staleness markers."""
    return f"(timestamp({selector}) and {selector})"


def merged(labels: str, series: str) -> str:
    """Merges the series of each replica across scrape jobs and changes of target labels, and keeps `labels`."""
    return f"max by ({REPLICA}, {labels}) ({series})"


def growth(labels: str, counter: str, window: str = "$__interval") -> str:
    """Returns the exact increase of each replica's counter, whose series differ in `labels`.

    increase() extrapolates, and misses events before the first scrape.
    """
    def value(offset: str, *windows: str) -> str:
        # Recent series take precedence, because one that has ended may have a larger value from before a restart.
        samples = [counter + offset, *(f"last_over_time({counter}[{within}]{offset})" for within in windows)]
        return "(" + " or ".join(merged(labels, series) for series in samples) + ")"

    last = value("", window)
    return f"({last} - {value(f' offset {window}', window, '1h')} >= 0 or {last})"


def rises(series: str, window: str) -> str:
    """Counts how often a value rose. changes() would count resets, and in VictoriaMetrics the start of a series."""
    return f"resets((-{series})[{window}:15s])"


def total(labels: str, series: str) -> str:
    """Sums over the replicas. A pod that two jobs scrape counts once."""
    return f"sum by ({labels}) (max by ({labels}, pod, instance) ({series}))"


def mean(labels: str, sums: str, counts: str) -> str:
    """Divides the sum of a histogram by its count. Without observations, the result is empty instead of NaN."""
    return f"sum by ({labels}) ({sums}) / (sum by ({labels}) ({counts}) > 0)"


def mean_rate(scope: Scope, labels: str, histogram: str, window: str, *matchers: str) -> str:
    sums, counts = (f"rate({scope.lock(histogram + end, *matchers)}[{window}])" for end in ("_sum", "_count"))
    return mean(labels, sums, counts)


def quantile(labels: str, buckets: str) -> str:
    """Returns the 99th percentile. The comparison removes NaN."""
    return f"histogram_quantile(0.99, sum by ({labels}, le) ({buckets})) >= 0"


def relabel(series: str, label: str, replacement: str, pattern: str) -> str:
    return f'label_replace({series}, "{label}", "{replacement}", "{label}", "{pattern}")'


def per_replica(operator: str, series: str) -> str:
    """Groups by the label `replica`, which is the pod, or the instance outside Kubernetes."""
    joined = f'label_join({series}, "replica", "/", "pod", "instance")'
    return f"{operator} by (replica) ({relabel(joined, 'replica', '$1', '/?([^/]+).*')})"


def elections(token_changes: str, counted: str) -> str:
    """Returns the larger of two exact counts.

    Tokens show the elections of replicas that crash and lose their counters. Counters show leaderships that begin and
    end between two scrapes.
    """
    tokens = f'label_replace({token_changes}, "source", "token", "", "")'
    return per_lock(f"{tokens}\nor {total(LOCK, counted)}", "max")


def counted_elections(scope: Scope, window: str) -> str:
    counter = scope.lock("transitions_total", 'event="elected"')
    return rises(merged("lock", counter), window)
