"""The job of the guide's recipes. It prints each run, and takes long once if the file `long-job` exists."""

import asyncio
import os
import time

# This outlasts the 4 s for which a task delays a handover.
LONG_SECONDS = 7


def begin():
    """Prints the run, and returns its duration."""
    try:
        os.remove("long-job")
        seconds = LONG_SECONDS
    except OSError:
        seconds = 0.1

    # One write keeps the lines of several workers apart.
    os.write(1, f"tick {int(time.time())} {os.getpid()}\n".encode())
    return seconds


def clean_up():
    time.sleep(begin())


async def clean_up_async():
    await asyncio.sleep(begin())
