"""Works only while LEADERSHIP_FILE, the path of --leadership-file, shows that this replica leads."""

import json
import os
import socket
import time


def leader_token() -> int | None:
    try:
        with open(os.environ["LEADERSHIP_FILE"]) as file:
            status = json.load(file)
    except (OSError, ValueError):
        return None
    with open("/proc/sys/kernel/random/boot_id") as boot_id:
        if not status["leading"] or status["bootId"] != boot_id.read().strip():
            return None
    now_ms = time.clock_gettime(time.CLOCK_BOOTTIME) * 1000
    return status["token"] if status["validUntilBootMs"] - now_ms >= 2000 else None


while True:
    if (token := leader_token()) is not None:
        with socket.create_connection((os.environ["STORE_HOST"], int(os.environ["STORE_PORT"]))) as store:
            while leader_token() == token:
                store.sendall(f"{token} work\n".encode())
                time.sleep(0.1)  # a unit of work, at most 1 s
    time.sleep(0.1)
