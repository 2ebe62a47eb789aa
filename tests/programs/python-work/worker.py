"""Works with several of the client's functions at once, and logs each execution.

SIGTERM stops the work. After SIGUSR1, the tasks ignore their cancellation.
SIGUSR2 gives those with fast_handover a job of 3 to 8 s, which they finish before they stop.
"""

import argparse
import asyncio
import math
import random
import signal
import threading
import time
from contextlib import suppress
from typing import Any

import redleader_client as client
from execution import Execution

# All times are in seconds.
UNIT = 0.1
# Overlaps begin while a task stops, so it then logs more often.
STOPPING_UNIT = 0.01

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("jobs", nargs="+", help="a function, which also names its work; `:fast` adds fast_handover=True")
parser.add_argument("--stalls-after", type=float)
parser.add_argument("--stop-time", type=float, default=0.5, help="the longest time in which a task stops")
parser.add_argument("--seed", help="varies the durations, and lets tasks return or raise without a cancellation")
arguments = parser.parse_args()

stop = threading.Event()
ignores_cancellation = threading.Event()


class Job:
    """The work of one function. Each method with a function's name runs it until `stop` is set."""

    def __init__(self, name: str, is_fast: bool) -> None:
        self.name = name
        self.is_fast = is_fast
        self.busy_until = 0.0
        self.random = random.Random(f"{arguments.seed} {name}") if arguments.seed else None

        self.options: dict[str, Any] = {"fast_handover": is_fast, "stalls_after": arguments.stalls_after}

    def leader_token(self) -> None:
        seconds = 0.5 if self.random else 2
        while not stop.wait(UNIT):
            if token := client.leader_token(self.name, seconds=seconds, stalls_after=arguments.stalls_after):
                work_until(Execution(self.name, token), time.monotonic() + seconds)
                # The promise of a check outlasts a task's stop, so constant checks would hide an early withdrawal.
                stop.wait(self.random.uniform(0, 5) if self.random else 0)

    def while_leading(self) -> None:
        client.while_leading(self.name, self.blocking_task, stop, **self.options)

    def start_while_leading(self) -> None:
        stop_task = client.start_while_leading(self.name, self.blocking_task, **self.options)
        stop.wait()
        stop_task()

    def async_while_leading(self) -> None:
        async def serve() -> None:
            async with client.async_while_leading(self.name, self.coroutine, **self.options):
                await asyncio.to_thread(stop.wait)

        asyncio.run(serve())

    def blocking_task(self, cancelled: threading.Event, token: int) -> None:
        execution = Execution(self.name, token)
        returns_at = self.draw_return()
        while time.monotonic() < returns_at and not cancelled.wait(UNIT):
            self.log_unit(execution)

        work_until(execution, self.draw_stop())
        self.maybe_raise()

    async def coroutine(self, token: int) -> None:
        execution = Execution(self.name, token)
        returns_at = self.draw_return()
        with suppress(asyncio.CancelledError):
            while time.monotonic() < returns_at:
                await asyncio.sleep(UNIT)
                self.log_unit(execution)

        stops_at = self.draw_stop()
        while time.monotonic() < stops_at:
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(STOPPING_UNIT)
            execution.extend()
        self.maybe_raise()

    def log_unit(self, execution: Execution) -> None:
        execution.extend()
        if arguments.stalls_after:
            client.progress(self.name)

    def draw_return(self) -> float:
        """Returns the time at which a call begins to stop without a cancellation."""
        if self.random and self.random.random() < 0.3:
            return time.monotonic() + self.random.uniform(0, 3)
        return math.inf

    def draw_stop(self) -> float:
        """Returns the time at which a call ends if it begins to stop now."""
        if ignores_cancellation.is_set():
            return math.inf
        share = self.random.random() if self.random else 1
        return max(time.monotonic() + share * arguments.stop_time, self.busy_until)

    def begin_long_job(self) -> None:
        if self.is_fast and self.random:
            self.busy_until = time.monotonic() + self.random.uniform(3, 8)

    def maybe_raise(self) -> None:
        if self.random and self.random.random() < 0.2:
            raise RuntimeError("a deliberate failure")


def work_until(execution: Execution, deadline: float) -> None:
    while time.monotonic() < deadline:
        execution.extend()
        time.sleep(STOPPING_UNIT)


def main() -> None:
    signals = {signal.SIGTERM, signal.SIGUSR1, signal.SIGUSR2}
    signal.pthread_sigmask(signal.SIG_BLOCK, signals)

    specifications = [job.partition(":") for job in arguments.jobs]
    jobs = [Job(function, handover == "fast") for function, _, handover in specifications]
    threads = [threading.Thread(target=getattr(job, job.name)) for job in jobs]
    for thread in threads:
        thread.start()

    while (received := signal.sigwait(signals)) != signal.SIGTERM:
        if received == signal.SIGUSR1:
            ignores_cancellation.set()
        else:
            for job in jobs:
                job.begin_long_job()

    stop.set()
    for thread in threads:
        thread.join()


main()
