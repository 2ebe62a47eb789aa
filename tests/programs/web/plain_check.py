"""Stands in for redleader_client in the controls, and only asks the sidecar whether it leads."""

import asyncio
import os
import threading
import time
from contextlib import asynccontextmanager

import requests

sidecar = requests.Session()
sidecar.trust_env = False  # ignores http_proxy


def leader_token(name):
    try:
        status = sidecar.get(os.environ["REDLEADER_URL"] + "/leader?for=2s", timeout=1).json()
    except requests.RequestException:
        return None
    return status["token"] if status["leading"] and status["validForMs"] >= 2000 else None


def start_while_leading(name, task):
    def lead():
        while not (token := leader_token(name)):
            time.sleep(0.25)
        task(threading.Event(), token)

    threading.Thread(target=lead, daemon=True).start()


@asynccontextmanager
async def async_while_leading(name, task):
    async def lead():
        while not (token := leader_token(name)):
            await asyncio.sleep(0.25)
        await task(token)

    leading = asyncio.create_task(lead())
    yield
    leading.cancel()
