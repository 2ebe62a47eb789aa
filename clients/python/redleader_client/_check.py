"""The check before a short unit of work."""

import math

from . import _clock
from ._election import Request, Work, check_is_number
from ._log import warn
from ._settings import find_election
from ._sidecar import REQUEST_TIMEOUT


def leader_token(name: str, *, seconds: float = 1, stalls_after: float | None = None) -> int | None:
    """Returns the fencing token if this process may do the named work for so many seconds, or else None.

    No other replica is elected within that time. The sidecar's TTL must be at least 2 * (seconds + 1), so its default
    allows 3. The call blocks for a second if the sidecar hangs.

    The first call takes the name for this process, so call it only where the work runs.

    With stalls_after, the sidecar reports a stall if the leader makes no such call for so many seconds.
    """
    check_is_number("seconds", seconds)
    if not 0 <= seconds < math.inf:
        raise ValueError(f"seconds must be the duration of the work, such as 1, not {seconds}")

    work = Work(name, stalls_after)
    election = find_election()
    if not election.claim(name):
        return None

    validity = seconds + REQUEST_TIMEOUT
    answer = election.ask(Request(work, validity, needed=validity, progress_age=0))
    if answer is None or answer.token is None or not answer.is_sufficient:
        return None

    # The validity counts from before the request, which may have been slow.
    if answer.valid_until - _clock.now() < seconds:
        warn(
            "the check for %r took over a second, so its work is skipped. Look for an overloaded process or a CPU "
            "limit that is too low",
            name,
        )
        return None
    return answer.token
