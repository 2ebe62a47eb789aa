"""Selects the election by REDLEADER_URL."""

import math
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager

from ._election import Answer, Election, Request
from ._log import warn
from ._sidecar import Sidecar

_DEFAULT_URL = "http://127.0.0.1:9797"
_URL = re.compile(r"http://(?P<host>[\w.-]+|\[[0-9a-f:.]+\])(:(?P<port>\d{1,5}))?/*", re.ASCII | re.IGNORECASE)

_substitutes: list[Election] = []


class _NoElection(Election):
    def ask(self, request: Request) -> Answer:
        warn("REDLEADER_URL is `none`, so every process works without an election: never use that in production")
        return Answer(1, math.inf, True)


def find_election() -> Election:
    if substitutes := _substitutes.copy():
        return substitutes[-1]

    url = os.environ.get("REDLEADER_URL", "").strip() or _DEFAULT_URL
    # A template that lacks a value prints `None`, which must not turn off the election.
    if url == "none":
        return _NoElection()

    match = _URL.fullmatch(url)
    port = int(match["port"] or 80) if match else 0
    if match is None or not 0 < port < 65536:
        # The value is not quoted, because it may be a Redis URL with a password.
        raise ValueError(
            f"REDLEADER_URL must be the address of the redleader sidecar without a path, such as {_DEFAULT_URL}, "
            "or `none` to work without an election"
        )
    return Sidecar(match["host"].strip("[]"), port)


@contextmanager
def substitute(election: Election) -> Iterator[None]:
    """Gives this election to the checks and tasks that begin during the block, in any thread."""
    _substitutes.append(election)
    try:
        yield
    finally:
        _substitutes.remove(election)
