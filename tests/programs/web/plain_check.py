"""Stands in for redleader_client in the controls, and only repeats the check that the README of 0.15.0 prints."""

import asyncio
import threading
import time
from contextlib import asynccontextmanager

import readme_check


def leader_token(name):
    return readme_check.leader_token()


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
