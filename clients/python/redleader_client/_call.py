"""The steps around one call of a task, in a thread or a coroutine."""

import asyncio
import os
import sys
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import NoReturn

from ._log import logger
from ._supervisor import Call, Supervisor
from ._threads import start_thread


@contextmanager
def supervised(
    supervisor: Supervisor,
    call: Call,
    cancel: Callable[[], None],
    *,
    logged: type[BaseException] = Exception,
    repeat_time: float = 0,
) -> Iterator[None]:
    """Watches the call for as long as the block runs, and logs its start, its end and an exception of type logged."""
    name = supervisor.work.name
    try:
        try:
            # A thread watches the deadline, because a blocked task or event loop cannot. Logging can block too.
            start_thread(supervisor.watch, call, cancel, repeat_time)
            logger.info("the task %r has started with token %d in process %d", name, call.token, os.getpid())
            yield
        except BaseException as error:
            if supervisor.is_inherited():
                _exit_child(error)

            # KeyboardInterrupt, or another library's cancellation, can arrive in the middle of the task's clean-up.
            is_own_cancellation = isinstance(error, asyncio.CancelledError) and call.is_cancelled
            if not isinstance(error, Exception) and not is_own_cancellation:
                supervisor.keep_promise()
            raise
        else:
            if supervisor.is_inherited():
                _exit_child(None)
        finally:
            supervisor.end_call(call)
    except logged:
        logger.exception("the task has failed: %r", name)
    finally:
        logger.info("the task %r has ended with token %d in process %d", name, call.token, os.getpid())


def _exit_child(error: BaseException | None) -> NoReturn:
    """Ends a child that the task has forked, which would otherwise call the task again with its parent's token."""
    code = 1
    try:
        match error:
            case None | SystemExit(code=None):
                code = 0
            case SystemExit(code=int(requested)):
                code = requested & 0xFF
            case SystemExit(code=message):
                print(message, file=sys.stderr)
            case _:
                traceback.print_exception(error)

        for stream in (sys.stdout, sys.stderr):
            with suppress(OSError, ValueError):  # the child has closed it
                stream.flush()
    finally:
        os._exit(code)
