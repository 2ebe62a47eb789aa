"""An app with one named task, until SIGTERM: monitored_job.py NAME works|hangs|raises STALLS_AFTER."""

import asyncio
import signal
import sys

from redleader_client import async_while_leading, progress

NAME = sys.argv[1]
STALLS_AFTER = float(sys.argv[3])


async def works(token: int) -> None:
    # The first progress is late, so that Prometheus scrapes the silence with which a new leader begins.
    while True:
        await asyncio.sleep(STALLS_AFTER / 4)
        progress(NAME)


async def hangs(token: int) -> None:
    progress(NAME)
    await asyncio.Event().wait()


async def raises(token: int) -> None:
    raise ConnectionError("the broker is unavailable")


async def main() -> None:
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)

    task = {"works": works, "hangs": hangs, "raises": raises}[sys.argv[2]]
    async with async_while_leading(NAME, task, stalls_after=STALLS_AFTER, fast_handover=True):
        await stop.wait()


asyncio.run(main())
