"""Asks the redleader sidecar for leadership, and lets a unit of work finish after SIGTERM."""

import logging
import os
import signal
import time

import requests

URL = os.environ.get("REDLEADER_URL", "http://127.0.0.1:9797").rstrip("/")
# The longest unit of work. Keep the lock's TTL at least twice as long as this plus one second.
UNIT_SECONDS = 1

is_stopping = False
warned_at: dict[str, float] = {}


def set_up() -> None:
    def stop(*_: object) -> None:
        global is_stopping
        is_stopping = True

    signal.signal(signal.SIGTERM, stop)
    logging.basicConfig(level=logging.INFO, format="%(created).3f %(message)s")


def session() -> requests.Session:
    sidecar = requests.Session()
    sidecar.trust_env = False  # ignores http_proxy
    return sidecar


def warn(message: str, *arguments: object) -> None:
    """Logs each message at most once a minute."""
    if message not in warned_at or time.monotonic() - warned_at[message] >= 60:
        warned_at[message] = time.monotonic()
        logging.warning(message, *arguments)


def token() -> int | None:
    """Returns the fencing token if no other replica can be elected within one unit of work."""
    asked = time.monotonic()
    try:
        with session() as sidecar:
            status = sidecar.get(f"{URL}/leader?for={UNIT_SECONDS + 1}s", timeout=1).json()
    except requests.RequestException as error:
        warn("no redleader sidecar answers, so no work runs. Start it, or correct REDLEADER_URL: %s", error)
        return None

    if status["leading"] and status["validForMs"] < (UNIT_SECONDS + 1) * 1000:
        warn("the lock has little time left. Raise the sidecar's TTL to at least %s s", 2 * (UNIT_SECONDS + 1))

    # The validity counts from before the request.
    left = status["validForMs"] / 1000 - (time.monotonic() - asked)
    return int(status["token"]) if status["leading"] and left >= UNIT_SECONDS else None
