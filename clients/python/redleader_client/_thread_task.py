"""Tasks that block a thread."""

import inspect
import threading
from collections.abc import Callable
from contextlib import closing

from ._call import supervised
from ._election import Work
from ._exit import register_exit_hooks
from ._supervisor import Call, StopReason, Supervisor, stop_all
from ._threads import Wakeup, start_thread

_Task = Callable[[threading.Event, int], object]


def while_leading(
    name: str,
    task: _Task,
    stop: threading.Event,
    *,
    stalls_after: float | None = None,
    fast_handover: bool = False,
) -> None:
    """Calls task(cancelled, token) in this thread whenever this process may work, until stop is set and the task ends.

    The event cancelled is set before another replica can lead. The task must then end within a second, or the whole
    process exits, so sleep with cancelled.wait(). Returning or raising also sets cancelled, and asks for another call.
    At most one call begins each second. SystemExit and KeyboardInterrupt end this function.

    With stalls_after, the sidecar reports a stall if the task does not call progress(name) for so many seconds.
    fast_handover=True declares that none of the task's work outlives it, so its successor may start as soon as it ends.
    A planned handover then cancels the task first, and gives it the sidecar's --finish-timeout to end.

    Subprocesses, and C calls that hold the GIL, need redleader's process wrapper.
    """
    _check_task(task)
    if not hasattr(stop, "is_set"):
        raise TypeError(f"stop must be a threading.Event, not {type(stop).__name__}")

    supervisor = Supervisor(Work(name, stalls_after), fast_handover=fast_handover, stop_event=stop)
    register_exit_hooks()
    try:
        _call_repeatedly(supervisor, task, logged=Exception)
    finally:
        # The process may exit next, so this waits for the last request. A set event has given its own reason.
        stop_all([supervisor], StopReason.FAILURE)


def start_while_leading(
    name: str, task: _Task, *, stalls_after: float | None = None, fast_handover: bool = False
) -> Callable[[], None]:
    """Runs while_leading in a daemon thread, and returns a function that stops it.

    That function cancels the task, and waits a second at most. The exit of the interpreter does the same. Start the
    thread in a server's worker, and not at import, because it does not survive a fork.
    """
    _check_task(task)

    supervisor = Supervisor(Work(name, stalls_after), fast_handover=fast_handover)
    register_exit_hooks()
    # SystemExit would end only the thread, silently, while this process kept the name.
    start_thread(_call_repeatedly, supervisor, task, BaseException)

    def stop() -> None:
        stop_all([supervisor], StopReason.REQUESTED)

    return stop


def _check_task(task: object) -> None:
    if not callable(task):
        raise TypeError("task must be a function that takes (cancelled, token): pass it, and do not call it")
    if inspect.iscoroutinefunction(task) or inspect.iscoroutinefunction(type(task).__call__):
        raise TypeError("task is an async def, which needs `async with async_while_leading(name, task)`")


def _call_repeatedly(supervisor: Supervisor, task: _Task, logged: type[BaseException]) -> None:
    wakeup = Wakeup()
    supervisor.wake_caller = wakeup.notify

    with closing(supervisor):
        while not supervisor.stop_reason():
            if call := supervisor.permit_call():
                _call_once(supervisor, task, call, logged)
            else:
                wakeup.wait(supervisor.retry_delay())


def _call_once(supervisor: Supervisor, task: _Task, call: Call, logged: type[BaseException]) -> None:
    cancelled = threading.Event()
    with supervised(supervisor, call, cancelled.set, logged=logged):
        try:
            result = task(cancelled, call.token)
        finally:
            # Nothing watches the leadership for a thread that the task has left running.
            if not supervisor.is_inherited():
                cancelled.set()

        # A lambda or a decorator hides an async def from the check at the start.
        if inspect.iscoroutine(result):
            result.close()
            raise TypeError("task has returned a coroutine, which needs `async with async_while_leading(name, task)`")
