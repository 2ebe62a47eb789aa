"""Tasks that only wait for their cancellation, so that a measurement shows the cost of the election alone.

As a program, it takes `thread` or `coroutine` with the keyword arguments in JSON, or `advisory-lock` with a PostgreSQL
connection string. SIGUSR1 makes the holder of the advisory lock hand over.
"""

import asyncio
import json
import signal
import sys
import threading
from typing import Any

from execution import Execution
from redleader_client import async_while_leading, start_while_leading

NAME = "idle"


def wait_in_thread(cancelled: threading.Event, token: int) -> None:
    execution = Execution(NAME, token)
    cancelled.wait()
    execution.extend()


async def wait_in_coroutine(token: int) -> None:
    execution = Execution(NAME, token)
    try:
        await asyncio.Event().wait()
    finally:
        execution.extend()


async def run_coroutine(options: dict[str, Any]) -> None:
    async with async_while_leading(NAME, wait_in_coroutine, **options):
        await asyncio.Event().wait()


def run_with_advisory_lock(database: str) -> None:
    import psycopg  # only the benchmark has it

    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGUSR1})
    with psycopg.connect(database, autocommit=True) as connection:
        while True:
            connection.execute("SELECT pg_advisory_lock(1)")
            execution = Execution(NAME, 0)
            signal.sigwait({signal.SIGUSR1})
            execution.extend()
            connection.execute("SELECT pg_advisory_unlock(1)")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["thread", options]:
            start_while_leading(NAME, wait_in_thread, **json.loads(options))
            signal.pause()
        case ["coroutine", options]:
            asyncio.run(run_coroutine(json.loads(options)))
        case ["advisory-lock", database]:
            run_with_advisory_lock(database)
        case _:
            sys.exit(__doc__)
