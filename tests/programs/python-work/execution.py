"""The log of the programs in this directory, in the format that `test_support::executions` reads."""

import os
import time


class Execution:
    """One call of a task, or one job. The last line `end` counts, so a killed process has logged most of its work."""

    def __init__(self, name: str, token: int) -> None:
        now = time.time_ns() // 1000
        self._prefix = f"{name}:{os.getpid()}-{now} {token}"
        self._write("start", now)

    def extend(self) -> None:
        """Logs that the work has lasted until now."""
        self._write("end", time.time_ns() // 1000)

    def _write(self, event: str, micros: int) -> None:
        # One write keeps the lines of several threads apart.
        os.write(1, f"{event} {self._prefix} {micros}\n".encode())
