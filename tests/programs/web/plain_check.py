"""Stands in for redleader_client in the controls, and only asks the sidecar whether it leads."""

import asyncio
import json
import os
import threading
import time
from contextlib import asynccontextmanager
from urllib.request import ProxyHandler, build_opener

sidecar = build_opener(ProxyHandler({}))  # ignores http_proxy


def leader_token(name, **options):
    try:
        with sidecar.open(os.environ["REDLEADER_URL"] + "/leader?for=2s", timeout=1) as response:
            status = json.load(response)
    except OSError:
        return None
    return status["token"] if status["leading"] and status["validForMs"] >= 2000 else None


def progress(name):
    pass


def start_while_leading(name, task, **options):
    def lead():
        while not (token := leader_token(name)):
            time.sleep(0.25)
        task(threading.Event(), token)

    threading.Thread(target=lead, daemon=True).start()


@asynccontextmanager
async def async_while_leading(name, task, **options):
    async def lead():
        while not (token := leader_token(name)):
            await asyncio.sleep(0.25)
        await task(token)

    leading = asyncio.create_task(lead())
    yield
    leading.cancel()
