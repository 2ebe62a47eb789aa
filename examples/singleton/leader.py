"""Runs units of work one after another, in one process of the leader, until SIGTERM."""

import logging
import signal
import threading
from collections.abc import Callable

from redleader_client import progress, while_leading

stop = threading.Event()


def set_up_logging() -> None:
    logging.basicConfig(level=logging.INFO, format="%(created).3f %(message)s")


def run(name: str, unit: Callable[[int], bool], stalls_after: float) -> None:
    """Calls `unit` with the fencing token, and pauses whenever it returns False because nothing is due.

    The process exits if a unit raises, or would still run when another replica can lead.
    An alert fires if no unit ends for `stalls_after` seconds.
    """
    def task(cancelled: threading.Event, token: int) -> None:
        try:
            while not cancelled.is_set():
                has_worked = unit(token)
                progress(name)
                if not has_worked:
                    cancelled.wait(0.5)
        except Exception:
            # while_leading would call the task again, with a connection that may be broken.
            logging.exception("the work has failed")
            raise SystemExit(1)

    set_up_logging()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    while_leading(name, task, stop, stalls_after=stalls_after, fast_handover=True)
