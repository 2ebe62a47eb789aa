"""One call of a coroutine, and its repeated cancellation."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from contextvars import ContextVar
from typing import Any

from ._election import Election

_current: ContextVar[AsyncioCall] = ContextVar("redleader_call")


class AsyncioCall:
    """A call in the current asyncio task. Only the thread of the event loop may use it.

    A second cancellation makes asyncio.wait stop waiting for its subtasks, which would then work on alongside the
    successor. Those subtasks are therefore cancelled too, and the call lasts until they have ended.
    """

    def __init__(self, election: Election) -> None:
        task = asyncio.current_task()
        assert task is not None

        self._task = task
        self._election = election
        self._is_cancelled = False
        self._subtasks: set[asyncio.Task[Any]] = set()

    def has_ended(self) -> bool:
        return self._task.done()

    async def run(self, task: Callable[[int], Awaitable[object]], token: int) -> None:
        _current.set(self)
        try:
            await task(token)
        finally:
            while not all(subtask.done() for subtask in self._subtasks):
                with suppress(asyncio.CancelledError):
                    await asyncio.wait(self._subtasks)

    def cancel(self) -> None:
        if self._is_cancelled and not self.has_ended():
            self._subtasks.update(filter(self._waits_for, asyncio.all_tasks()))
            for subtask in self._subtasks:
                self._election.cancel_subtask(subtask)

        self._is_cancelled = True
        self._task.cancel()

    def _waits_for(self, task: asyncio.Task[Any]) -> bool:
        # Every way to wait for a task adds a callback with the waiter's context, which no public function reveals.
        callbacks = getattr(task, "_callbacks", None) or ()
        return task is not self._task and any(context.get(_current) is self for _, context in callbacks)
