"""Works only while LEADERSHIP_FILE, the path of --leadership-file, shows that this replica leads."""

import json
import logging
import os
import socket
import time

warned_at: dict[str, float] = {}


def warn(message: str, detail: object) -> None:
    """Logs each message at most once a minute."""
    if message not in warned_at or time.monotonic() - warned_at[message] >= 60:
        warned_at[message] = time.monotonic()
        logging.warning(message, detail)


def leader_token() -> int | None:
    try:
        with open(os.environ["LEADERSHIP_FILE"]) as file:
            status = json.load(file)
    except (OSError, ValueError) as error:
        warn("no redleader sidecar writes LEADERSHIP_FILE, so no work runs: %s", error)
        return None
    with open("/proc/sys/kernel/random/boot_id") as boot_id:
        if not status["leading"] or status["bootId"] != boot_id.read().strip():
            return None

    left_ms = status["validUntilBootMs"] - time.clock_gettime(time.CLOCK_BOOTTIME) * 1000
    if left_ms < 2000:
        warn("the lock has only %d ms left. Raise the sidecar's TTL to at least 4 s, or check that it runs", left_ms)
        return None
    return int(status["token"])


while True:
    if (token := leader_token()) is not None:
        with socket.create_connection((os.environ["STORE_HOST"], int(os.environ["STORE_PORT"]))) as store:
            while leader_token() == token:
                store.sendall(f"{token} work\n".encode())
                time.sleep(0.1)  # a unit of work, at most 1 s
    time.sleep(0.1)
