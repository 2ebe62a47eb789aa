"""The package's logger, and its rate-limited warnings."""

import logging
import math
import threading

from . import _clock
from ._process import ProcessState, state_of

_WARNING_INTERVAL = 60.0

logger = logging.getLogger("redleader_client")


class _Warnings(ProcessState):
    def __init__(self) -> None:
        self.lock = threading.RLock()
        # The time of each kind of warning, indexed by its format string.
        self.logged_at: dict[str, float] = {}


def warn(message: str, *arguments: object) -> None:
    """Logs each kind of warning at most once a minute."""
    warnings = state_of(_Warnings)
    now = _clock.now()
    with warnings.lock:
        if now - warnings.logged_at.get(message, -math.inf) < _WARNING_INTERVAL:
            return
        warnings.logged_at[message] = now

    logger.warning(message, *arguments)
