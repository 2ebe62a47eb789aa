"""The conditions for failing and unready apps, and the recording rules that are the parts of RedleaderLeaderNotReady.

The name of a part ends in `:bool`, by which the charts exclude it together with the alert.
"""

from promql import LOCK, PER_POD, REPLICA, merged, per_lock, rises
from records import ALL, BEGAN, LEADER_READY, LEADING, READY, Record

UNREADY = "redleader_unready"

POD_UNREADY = "namespace_lock_pod:redleader_leader_unready:bool"
NO_READY_LEADER = "namespace_lock:redleader_no_ready_leader:bool"
ESTABLISHED = "namespace_lock:redleader_ready_or_old_pods:bool"
ONE_POD = "namespace_lock:redleader_same_unready_leader:bool"


def app_failures(window: str) -> str:
    """Counts the step-downs that the app caused. Without the proxy, a command that exits may be a periodic job."""
    failed = ALL.lock("stepdowns_total", 'reason=~"app-unhealthy|hook-failed"')
    exited = ALL.lock("stepdowns_total", 'reason="child-exited"')
    handed_over = ALL.lock("automatic_handovers_total", 'cause="app-unready"')
    either = f"\n  {failed}\n  or {handed_over}\n  or {exited} and ignoring (reason) redleader_proxy_connections\n"
    # The chart rejects additional labels that a rule groups by, so `by (reason)` could break a user's values.
    failures = merged("lock", f"sum without (reason, cause) ({either})")
    return per_lock(f"{rises(failures, window)} and {failures}", "sum")


def unready_leader_pod() -> str:
    """Returns the leader's pod if it is neither Ready nor new."""
    return (f"{LEADING}\nand on ({PER_POD}) {READY} == 0\n"
            f"and on ({PER_POD}) (max_over_time({READY}[15m]) == 1 or {READY} offset 15m)")


def no_ready_leader() -> str:
    """Returns the locks whose leaders are all unready."""
    # The second part bridges a crash loop's back-off, in which no replica campaigns. A wrapper's standby is never
    # unready, so only its step-downs show that.
    keeps_failing = f"{per_lock(UNREADY, 'min')} == 1 or {app_failures('5m')} > 0"
    return (f"max_over_time({LEADER_READY}[1m]) == 0\n"
            f"or last_over_time({LEADER_READY}[10m]) == 0 and on ({LOCK}) ({keeps_failing})")


def established_replicas() -> str:
    """Returns the replicas that have been ready, or are 15 minutes old."""
    new_pods = f"max_over_time({READY}[15m]) == 0 unless {READY} offset 15m"
    new_apps = (f"min by ({REPLICA}) (min_over_time({UNREADY}[15m])) == 1\n"
                f"  unless on ({REPLICA}) {UNREADY} offset 15m")
    return f"redleader_is_leader\nunless on ({PER_POD}) ({new_pods})\nunless on ({REPLICA}) ({new_apps})"


def same_unready_leader() -> str:
    """Returns the unready leaders that have led during the whole outage, or for 15 minutes."""
    began = per_lock(BEGAN, "max")
    has_not_moved = f"{began} < time() - 900\n  or {began} <= on ({LOCK}) max_over_time({LEADER_READY}[15m])"
    return f"{unready_leader_pod()}\nand on ({LOCK}) ({has_not_moved})"


def part(name: str, labels: str, condition: str, comment: str) -> Record:
    """Records 1 while the condition holds, and otherwise 0.

    In vmalert, a series that merely ends keeps its last value for minutes, and could prolong or suppress the alert. The
    zeros therefore outlast the condition, even if the pod or the whole lock disappears.
    """
    recent = f"group by ({labels}) (last_over_time(redleader_is_leader[10m]))"
    return Record(name, f"group by ({labels}) ({condition})\nor 0 * {recent}", comment)


PARTS = (
    part(POD_UNREADY, f"{LOCK}, pod", unready_leader_pod(), "1 if the pod leads, and is neither Ready nor new."),
    part(NO_READY_LEADER, LOCK, no_ready_leader(),
         "1 if the lock's leaders have been unready for a minute, or the last one was and the app keeps failing."),
    part(ESTABLISHED, LOCK, established_replicas(), "1 if a replica has been ready, or is 15 minutes old."),
    part(ONE_POD, LOCK, same_unready_leader(), "1 if one unready pod has led during the whole outage."),
)


def leader_not_ready() -> str:
    """Returns the unready leader's pod, and the lock unless that pod's series reports the whole outage."""
    # Replacing the pods during an outage must not resolve its alert.
    has_fired = 'max_over_time(ALERTS{alertname="RedleaderLeaderNotReady", alertstate="firing"}[5m])'
    return (f"{POD_UNREADY} == 1\n"
            f"or {NO_READY_LEADER} == 1\n"
            f"and on ({LOCK}) ({ESTABLISHED} == 1\n  or {has_fired})\n"
            f"unless on ({LOCK}) {ONE_POD} == 1")
