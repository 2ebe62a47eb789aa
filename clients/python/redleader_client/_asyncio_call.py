"""One call of a coroutine, and its repeated cancellation."""

import asyncio
from collections.abc import Awaitable, Callable, Collection
from contextlib import suppress
from typing import Any

from ._election import Election
from ._executors import follow_submissions


class AsyncioCall:
    """A call in the current asyncio task. Only the thread of the event loop may use it.

    A second cancellation makes asyncio.wait stop waiting for its subtasks, which would then work on alongside the
    successor. Those subtasks are therefore cancelled too, and the call lasts until they have ended. It also lasts
    until the functions that it has given to executors have returned.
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
        submitted = follow_submissions()
        try:
            await task(token)
        finally:
            await _outlast(self._subtasks)
            # A background task that outlives the call may submit more, which no longer belongs to it.
            functions = [asyncio.wrap_future(function) for function in submitted.copy()]
            await _outlast(functions)
            for function in functions:
                # asyncio would log an exception that nothing has retrieved from this copy.
                _ = function.cancelled() or function.exception()

    def cancel(self) -> None:
        if self._is_cancelled and not self.has_ended():
            self._subtasks.update(filter(self._waits_for, asyncio.all_tasks()))
            for subtask in self._subtasks:
                self._election.cancel_subtask(subtask)

        self._is_cancelled = True
        self._task.cancel()

    def _waits_for(self, task: asyncio.Task[Any]) -> bool:
        """Returns true if the call awaits the task, also through other tasks. A mere callback does not count."""
        graph = asyncio.capture_call_graph(task, limit=0)
        waiters = list(graph.awaited_by) if graph else []
        while waiters:
            waiter = waiters.pop()
            if waiter.future is self._task:
                return True
            waiters.extend(waiter.awaited_by)
        return False


async def _outlast(futures: Collection[asyncio.Future[Any]]) -> None:
    """Waits for the futures, also for those that are added meanwhile, and ignores cancellations."""
    while not all(future.done() for future in futures):
        with suppress(asyncio.CancelledError):
            await asyncio.wait(futures)
