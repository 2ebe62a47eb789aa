"""The interface between work and its election, which is the sidecar's except on a laptop and in unit tests."""

import asyncio
import math
import os
import re
import select
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Hashable
from dataclasses import dataclass, field
from typing import Any, NamedTuple

# The sidecar's limits for named work.
_MONITORED_NAME = re.compile(r"[\w.:-]{1,64}", re.ASCII)
MAX_SILENCE = 365 * 24 * 3600


@dataclass(frozen=True)
class Work:
    """A named piece of work. The sidecar learns the name only if the work has a limit for its silence."""

    name: str
    stalls_after: float | None

    def __post_init__(self) -> None:
        if not isinstance(self.name, str):
            raise TypeError(f'name must be a string that identifies the work, such as "report", not {self.name!r}')
        if not self.name:
            raise ValueError('name must not be empty: use a constant that identifies the work, such as "report"')
        if self.stalls_after is None:
            return

        check_is_number("stalls_after", self.stalls_after)
        if not 0 < self.stalls_after <= MAX_SILENCE:
            raise ValueError(
                "stalls_after must be the longest expected time without progress in seconds, above 0 and at most a "
                f"year, not {self.stalls_after}"
            )
        if not _MONITORED_NAME.fullmatch(self.name):
            raise ValueError(
                "name must be at most 64 ASCII letters, digits or any of _.:- with stalls_after, because it becomes a "
                f"metric label, not {self.name!r}"
            )


def check_is_number(parameter: str, value: object) -> None:
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        raise TypeError(f"{parameter} must be a number, not {type(value).__name__}")


@dataclass
class Promise:
    """A validity that the sidecar has reported to one task, and that the task can withdraw."""

    # Whoever knows the ID can hasten the release of the lock, so it is never logged.
    id: str = field(default_factory=lambda: os.urandom(16).hex(), repr=False)
    # The last leadership in which the promise was made, if any.
    token: int | None = None


class Request(NamedTuple):
    work: Work
    validity: float
    # The least validity with which the work can begin.
    needed: float
    # The time since the last progress, if there has been any.
    progress_age: float | None
    promise: Promise | None = None
    # True if a planned handover should wait for the promise before it begins.
    finish: bool = False


class Answer(NamedTuple):
    # None unless this replica leads.
    token: int | None
    # No other replica is elected before this time.
    valid_until: float
    # True if the sidecar has reported all the validity that the work needs.
    is_sufficient: bool
    # True if this replica hands over as soon as its tasks have ended.
    is_handover_planned: bool = False


NOT_LEADING = Answer(None, -math.inf, False)


class Election(ABC):
    """A source of leadership. The default methods suit an election without other processes."""

    @property
    def scope(self) -> Hashable:
        """Returns the key within which a name is unique."""
        return type(self)

    def claim(self, name: str) -> bool:
        """Returns true if this process has the name."""
        return True

    @abstractmethod
    def ask(self, request: Request) -> Answer | None:
        """Asks for a validity for work whose name this process has. Returns None if there is no answer."""

    def report_done(self, *, withdraw: Promise | None, forget: Work | None) -> None:
        """Withdraws a promise, ends the monitoring of a piece of work, or both."""

    def subscribe(self, notify: Callable[[], None]) -> None:
        """Calls notify whenever the leadership may have changed. Repeating a subscription has no effect."""

    def unsubscribe(self, notify: Callable[[], None]) -> None:
        """Ends a subscription, if it exists."""

    def wrap_coroutine(self, name: str, call: Awaitable[object]) -> Awaitable[object]:
        """Returns the object to await for one call of a task."""
        return call

    def cancel_subtask(self, subtask: asyncio.Task[Any]) -> None:
        """Cancels an asyncio task for which an overdue call waits."""
        subtask.cancel()

    def note_overdue(self, name: str) -> None:
        """Notes that a task still runs a second after its cancellation. It must not block."""

    def abort(self, name: str) -> None:
        """Exits the process, because a task still runs at the end of its validity."""
        # Nothing may delay the exit: the task may hold the lock of a logging handler, and stderr's pipe may be full.
        try:
            _, writable, _ = select.select([], [2], [], 0)
            if writable:
                message = f"exiting: the task {name!a:.200} has not stopped, and another replica may lead\n"
                os.write(2, message.encode())
        finally:
            os._exit(1)  # sys.exit would end only this thread
