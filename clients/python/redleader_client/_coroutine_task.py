"""Tasks that run in an asyncio event loop."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress

from . import _clock
from ._asyncio_call import AsyncioCall
from ._call import supervised
from ._election import Work
from ._exit import register_exit_hooks
from ._supervisor import STOP_TIME, Call, StopReason, Supervisor

# A library can swallow a cancellation, or wait long in its clean-up. The cancellation is therefore repeated for this
# time before the process would exit.
_REPEAT_TIME = 0.25
_POLL_INTERVAL = 0.002

_Task = Callable[[int], Awaitable[object]]


@asynccontextmanager
async def async_while_leading(
    name: str, task: _Task, *, stalls_after: float | None = None, fast_handover: bool = False
) -> AsyncIterator[None]:
    """Awaits task(token) in the background whenever this process may work, for as long as the block runs.

    The task is cancelled before another replica can lead, and must then end within a second. Otherwise it is cancelled
    again, and if that fails too or the event loop is blocked, the whole process exits. Returning or raising asks for
    another call, at most once a second. The end of the block cancels the task, and waits a second at most.

    With stalls_after, the sidecar reports a stall if the task does not call progress(name) for so many seconds.
    fast_handover=True declares that none of the task's work outlives it, so its successor may start as soon as it ends.
    A planned handover then cancels the task first, and gives it the sidecar's --finish-timeout to end.

    A cancellation does not stop asyncio.to_thread or sync_to_async, so the task counts as running until they return.
    """
    if not callable(task):
        raise TypeError("task must be an async def that takes the token: pass the function, and do not call it")

    caller = _Caller(Supervisor(Work(name, stalls_after), fast_handover=fast_handover), task)
    register_exit_hooks()

    reason = StopReason.FAILURE
    try:
        yield
        reason = StopReason.REQUESTED
    finally:
        await caller.stop(reason)


class _Caller:
    def __init__(self, supervisor: Supervisor, task: _Task) -> None:
        self._supervisor = supervisor
        self._task = task
        self._loop = asyncio.get_running_loop()
        self._wakeup = asyncio.Event()
        self._current: AsyncioCall | None = None
        supervisor.wake_caller = self._wake

        self._calls = asyncio.create_task(self._call_repeatedly())
        self._calls.add_done_callback(lambda _: supervisor.close())

    async def stop(self, reason: StopReason) -> None:
        supervisor = self._supervisor
        if supervisor.is_inherited():
            return

        deadline = _clock.now() + STOP_TIME
        supervisor.stop(reason)
        await asyncio.wait([self._calls], timeout=STOP_TIME)

        # After a swallowed cancellation, the task would go on for as long as this replica leads.
        if self._current is not None and not self._current.has_ended():
            supervisor.election.note_overdue(supervisor.work.name)
            supervisor.keep_promise()
            self._current.cancel()

        # uvicorn ends its process with a signal, which skips atexit, so the last request must be sent by now.
        while not supervisor.finished.is_set() and _clock.now() < deadline:
            await asyncio.sleep(_POLL_INTERVAL)

    def _wake(self) -> None:
        with suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(self._wakeup.set)

    async def _call_repeatedly(self) -> None:
        try:
            # Each call has an asyncio task of its own, so that a late cancellation cannot reach the next call.
            while not self._supervisor.stop_reason():
                await asyncio.wait([asyncio.create_task(self._call_once())])
        except asyncio.CancelledError:
            # Something cancels all tasks of the loop, so the call may be cancelled twice.
            self._supervisor.keep_promise()
            raise

    async def _wait_for_permission(self) -> Call | None:
        while not self._supervisor.stop_reason():
            if call := self._supervisor.permit_call():
                return call

            timer = self._loop.call_later(self._supervisor.retry_delay(), self._wakeup.set)
            await self._wakeup.wait()
            self._wakeup.clear()
            timer.cancel()
        return None

    async def _call_once(self) -> None:
        supervisor = self._supervisor
        # The coroutine must not be suspended between the permission and the call, because the loop could be blocked.
        call = await self._wait_for_permission()
        if call is None:
            return

        current = AsyncioCall(supervisor.election)
        self._current = current

        def cancel() -> None:
            try:
                self._loop.call_soon_threadsafe(current.cancel)
            except RuntimeError:
                # The loop is closed, so the coroutine can neither work nor clean up.
                supervisor.keep_promise()
                supervisor.end_call(call)

        with supervised(supervisor, call, cancel, repeat_time=_REPEAT_TIME):
            await supervisor.election.wrap_coroutine(supervisor.work.name, current.run(self._task, call.token))
