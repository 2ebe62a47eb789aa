"""Failures between the client and its sidecar."""

import threading
import time
from unittest import mock

from harness import TIMEOUT, Case, wait_until
from redleader_client import leader_token

HEAD = b"HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n"


class Failures(Case):
    def test_a_check_that_takes_over_a_second_warns(self):
        def delay(request, client):
            # No single read reaches its timeout, as in a process that gets little CPU time.
            for _ in range(3):
                time.sleep(0.4)
                client.sendall(b"HTTP/1.1 100 Continue\r\n\r\n")

        self.start_proxy(delay)
        with self.assertLogs("redleader_client") as log:
            self.assertIsNone(leader_token(self.name))
        self.assertIn("took over a second", log.output[0])

    def test_the_requests_go_on_after_an_unexpected_exception(self):
        def break_first(request, client):
            if len(proxy.requests("/leader")) == 1:
                client.sendall(HEAD + b"[" * 500_000)
                return True

        proxy = self.start_proxy(break_first)
        began = threading.Event()
        with self.assertLogs("redleader_client", "WARNING") as log:
            self.start(lambda cancelled, _: (began.set(), cancelled.wait()))
            self.assertTrue(began.wait(TIMEOUT))
        self.assertIn("RecursionError", log.output[0])

    def test_a_stubborn_subtask_exits_the_process_although_its_parent_gives_up(self):
        proxy = self.start_proxy(lambda request, client: len(proxy.requests("/leader")) > 2)
        result = self.run_python("""
import asyncio, contextlib

async def stubborn():
    while True:
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.sleep(1)

async def task(token):
    subtask = asyncio.create_task(stubborn())
    try:
        await asyncio.wait([subtask])
    finally:
        await asyncio.wait([subtask])

async def main():
    async with async_while_leading(name, task):
        await asyncio.Event().wait()

asyncio.run(main())
""")
        self.assertEqual(result.returncode, 1)
        self.assertIn("has not stopped", result.stderr)

    def test_a_validity_expires_while_the_host_is_suspended(self):
        """A test cannot suspend its host, so this stops the monotonic clock, as a suspension does."""
        is_suspended = threading.Event()
        self.start_proxy(lambda request, client: is_suspended.is_set())
        calls = []

        with self.assertLogs("redleader_client", "WARNING"):
            self.start(lambda cancelled, _: (calls.append(cancelled), cancelled.wait()))
            wait_until(lambda: calls)
            with mock.patch("time.monotonic", return_value=time.monotonic()):
                is_suspended.set()
                self.assertTrue(calls[0].wait(TIMEOUT))
