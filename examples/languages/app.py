"""Works only while the sidecar reports that this replica leads. docs/reference/python.md describes the package."""

import os
import signal
import socket
import sys
import threading
import time

from redleader_client import leader_token, while_leading


def long_task(cancelled: threading.Event, token: int) -> None:
    with socket.create_connection((os.environ["STORE_HOST"], int(os.environ["STORE_PORT"])), timeout=0.5) as store:
        for _ in range(100):  # a task of any length
            store.sendall(f"{token} work\n".encode())
            if cancelled.wait(0.1):
                return


if sys.argv[1:] == ["long"]:
    terminating = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: terminating.set())
    while_leading("work", long_task, terminating, fast_handover=True)
    sys.exit()

while True:
    if (token := leader_token("work")) is not None:
        with socket.create_connection((os.environ["STORE_HOST"], int(os.environ["STORE_PORT"]))) as store:
            while leader_token("work") == token:
                store.sendall(f"{token} work\n".encode())
                time.sleep(0.1)  # a unit of work, at most 1 s
    time.sleep(0.1)
