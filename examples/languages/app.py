"""Works only while the sidecar reports that this replica leads."""

import json
import os
import socket
import time
from http.client import HTTPException
from urllib.request import ProxyHandler, build_opener

LEADER = os.environ.get("REDLEADER_URL", "http://127.0.0.1:9797").rstrip("/") + "/leader?for=2s"
sidecar = build_opener(ProxyHandler({}))  # ignores http_proxy


def leader_token() -> int | None:
    try:
        with sidecar.open(LEADER, timeout=1) as response:
            status = json.load(response)
    except (OSError, HTTPException, ValueError):
        return None
    return status["token"] if status["leading"] and status["validForMs"] >= 2000 else None


while True:
    if (token := leader_token()) is not None:
        with socket.create_connection((os.environ["STORE_HOST"], int(os.environ["STORE_PORT"]))) as store:
            while leader_token() == token:
                store.sendall(f"{token} work\n".encode())
                time.sleep(0.1)  # a unit of work, at most 1 s
    time.sleep(0.1)
