"""Stops the tasks when the interpreter exits.

CPython shuts down and joins thread pools before it calls atexit's handlers. A task that is cancelled only then cannot
submit its jobs in the meantime, and blocks the exit if one of them waits for the cancellation.
"""

import atexit
import functools
import sys
import threading

from . import _clock
from ._log import logger
from ._process import ProcessState, state_of
from ._supervisor import STOP_TIME, StopReason, stop_all, supervisors
from ._threads import start_thread

# The modules of the pools, and their private collections of the threads that they join.
_POOLS = {"concurrent.futures.thread": "_threads_queues", "concurrent.futures.process": "_threads_wakeups"}


class _Exit(ProcessState):
    # Both hooks together wait only once.
    deadline: float | None = None


def _stop_tasks() -> None:
    state = state_of(_Exit)
    if state.deadline is None:
        state.deadline = _clock.now() + STOP_TIME
    stop_all(supervisors(), StopReason.INTERPRETER_EXIT, timeout=state.deadline - _clock.now())


atexit.register(_stop_tasks)


@functools.cache
def register_exit_hooks() -> None:
    """Registers a hook that runs before those of the pools. Only a process with a task pays for their import."""
    try:
        # A pool registers its hook at import, and later hooks run first.
        for module in _POOLS:
            __import__(module)
        getattr(threading, "_register_atexit")(_after_main_thread)
    except (AttributeError, ImportError, RuntimeError) as error:
        logger.debug("tasks will be cancelled only after thread pools have been joined: %r", error)


def _after_main_thread() -> None:
    if not supervisors():
        return
    if not _serving_threads():
        _stop_tasks()
        return

    # This hook must not wait for them, because they may wait for the main thread.
    start_thread(_stop_after_serving_threads)


def _stop_after_serving_threads() -> None:
    while threads := _serving_threads():
        threads[0].join()
    _stop_tasks()


def _serving_threads() -> list[threading.Thread]:
    """Returns the threads that keep the app running after its main thread has returned."""
    pools = [getattr(sys.modules[module], threads, ()) for module, threads in _POOLS.items()]

    def is_serving(thread: threading.Thread) -> bool:
        is_pooled = any(thread in pool for pool in pools)
        return not thread.daemon and not is_pooled and thread is not threading.main_thread() and thread.is_alive()

    return list(filter(is_serving, threading.enumerate()))
