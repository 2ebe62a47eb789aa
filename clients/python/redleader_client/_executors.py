"""Follows the functions that a coroutine gives to executors, because its cancellation does not stop them."""

import asyncio
import socket
from collections.abc import Callable
from concurrent.futures import Executor, Future
from contextvars import ContextVar
from typing import Any

# The unfinished functions of the call to which the current asyncio task belongs.
_submitted: ContextVar[set[Future[Any]]] = ContextVar("redleader_submitted")

# A look-up does no work, and can hang for longer than a task may.
_LOOKUPS = (socket.getaddrinfo, socket.getnameinfo)


def follow_submissions() -> set[Future[Any]]:
    """Returns a set that has the unfinished functions of the current asyncio task, and of those that it starts."""
    loop = asyncio.get_running_loop()
    # asyncio has no hook for this, and both asyncio.to_thread and sync_to_async call this method.
    if not isinstance(loop.run_in_executor, _RunInExecutor):
        setattr(loop, "run_in_executor", _RunInExecutor(loop))

    submitted: set[Future[Any]] = set()
    _submitted.set(submitted)
    return submitted


class _RunInExecutor:
    """The replacement of one event loop's run_in_executor. It changes nothing outside a task."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._original = loop.run_in_executor

    def __call__(self, executor: Executor | None, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        submitted = _submitted.get(None)
        if submitted is None or func in _LOOKUPS:
            return self._original(executor, func, *args)

        if executor is None:
            running, result = self._run_in_default_executor(func, args)
        else:
            running = executor.submit(func, *args)
            result = asyncio.wrap_future(running, loop=self._loop)

        submitted.add(running)
        running.add_done_callback(submitted.discard)
        return result

    def _run_in_default_executor(
        self, func: Callable[..., Any], args: tuple[Any, ...]
    ) -> tuple[Future[None], asyncio.Future[Any]]:
        """Returns a stand-in for the future of the loop's own executor, which is private, and the result."""
        running: Future[None] = Future()

        def run() -> Any:
            if not running.set_running_or_notify_cancel():
                return None
            try:
                return func(*args)
            finally:
                running.set_result(None)

        result = self._original(None, run)
        # This has an effect only on a function that has not started.
        result.add_done_callback(lambda _: running.cancel())
        return running, result
