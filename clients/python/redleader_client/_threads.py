"""Starts and wakes the package's threads."""

import queue
import threading
from collections.abc import Callable


def start_thread(target: Callable[..., object], *arguments: object) -> None:
    threading.Thread(target=target, args=arguments, name="redleader", daemon=True).start()


class Wakeup:
    """A notification for one waiting thread. Unlike threading.Event, it is safe in a signal handler."""

    def __init__(self) -> None:
        self._pending: queue.SimpleQueue[None] = queue.SimpleQueue()

    def notify(self) -> None:
        if self._pending.empty():
            self._pending.put(None)

    def wait(self, timeout: float) -> None:
        """Returns at the timeout, or as soon as there has been a notification since the last return."""
        try:
            self._pending.get(timeout=timeout)
        except queue.Empty:
            pass
