"""The long task of examples/languages/app.py as a coroutine. STEPS is its length, and TASK can make it misbehave."""

import asyncio
import os
import signal
import socket
import time

from redleader_client import async_while_leading

KIND = os.environ.get("TASK")


async def pause() -> None:
    if KIND == "blocks":
        time.sleep(0.1)
        return

    try:
        await asyncio.sleep(0.1)
    except asyncio.CancelledError:
        if KIND != "stubborn":
            raise


async def long_task(token: int) -> None:
    with socket.create_connection((os.environ["STORE_HOST"], int(os.environ["STORE_PORT"])), timeout=0.5) as store:
        for _ in range(int(os.environ["STEPS"])):
            store.sendall(f"{token} work\n".encode())
            if KIND == "returns":
                return
            if KIND == "throws":
                raise RuntimeError("deliberate failure")
            await pause()


async def main() -> None:
    terminating = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, terminating.set)
    async with async_while_leading("work", long_task, fast_handover=True):
        await terminating.wait()


asyncio.run(main())
