"""The state that a forked child must not share with its parent."""

import os
from typing import cast


class ProcessState:
    """The base of each class that has one instance for each process."""

    def close_inherited(self) -> None:
        """Closes a child's copies of the parent's sockets. It must take no lock, because the holder may be gone."""


_states: dict[int, dict[type[ProcessState], ProcessState]] = {}


def state_of[State: ProcessState](kind: type[State]) -> State:
    """Returns this process's instance of a class."""
    states = _own_states()
    return cast(State, states.get(kind) or states.setdefault(kind, kind()))


def _own_states() -> dict[type[ProcessState], ProcessState]:
    # The process ID reveals a fork even under uWSGI, which forks without Python's hooks.
    pid = os.getpid()
    for other_pid in _states.copy():
        if other_pid != pid:
            for inherited in _states.pop(other_pid, {}).values():
                inherited.close_inherited()

    return _states.setdefault(pid, {})


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_own_states)
