"""Work with stalls_after, as the sidecar's metrics show it."""

import asyncio
import os
import re
import sys
import threading
import time
from contextlib import closing, suppress
from http.client import HTTPConnection

from harness import TIMEOUT, Case, address_of, idle, sidecar, wait_until
from redleader_client import async_while_leading, leader_token, progress, while_leading


class Monitored(Case):
    def metric(self, metric):
        with closing(HTTPConnection(*address_of(os.environ["REDLEADER_URL"]))) as connection:
            connection.request("GET", "/metrics")
            text = connection.getresponse().read().decode()
        match = re.search(rf'^redleader_work_{metric}{{.*work="{self.name}".*}} (.+)$', text, re.MULTILINE)
        return float(match[1]) if match else None

    def is_known(self):
        return self.metric("running") is not None

    def wait_for_silence(self, seconds):
        wait_until(lambda: (self.metric("silence_seconds") or 0) > seconds)

    def run_block(self, ending):
        async def main():
            began = asyncio.Event()

            async def task(token):
                began.set()
                await asyncio.Event().wait()

            async with async_while_leading(self.name, task, stalls_after=60):
                await asyncio.wait_for(began.wait(), TIMEOUT)
                self.assertTrue(self.is_known())
                ending()

        asyncio.run(main())

    def test_progress_ends_the_silence(self):
        self.start(idle, stalls_after=90.5)
        self.wait_for_silence(1)
        self.assertEqual((self.metric("running"), self.metric("stalls_after_seconds")), (1, 90.5))

        before = time.monotonic()
        progress(self.name)
        wait_until(lambda: self.metric("silence_seconds") <= time.monotonic() - before)

        # Later requests report the same progress, and no new one.
        self.wait_for_silence(1)

    def test_a_call_is_no_progress(self):
        with self.assertLogs("redleader_client", "ERROR") as log:
            stop = self.start(lambda *_: 1 / 0, stalls_after=60)
            self.wait_for_silence(2.5)
            stop()
        self.assertGreater(len(log.records), 1)

    def test_a_check_is_progress(self):
        leader_token(self.name, stalls_after=60)
        self.wait_for_silence(1)

        before = time.monotonic()
        leader_token(self.name, stalls_after=60)
        self.assertLessEqual(self.metric("silence_seconds"), time.monotonic() - before)

    def test_work_without_a_limit_is_not_named(self):
        proxy = self.start_proxy()
        leader_token(self.name)
        stop = self.start(idle)
        wait_until(lambda: len(proxy.requests("/leader")) > 1)

        with self.assertLogs("redleader_client", "WARNING") as log:
            progress(self.name)
        self.assertIn("stalls_after", log.output[0])

        stop()
        self.assertEqual({key for request in proxy.requests("/leader") for key in request.parameters}, {"for"})
        self.assertEqual(proxy.requests("/leader/done"), [])

    def test_the_stop_function_ends_the_monitoring(self):
        for fast_handover in [False, True]:
            stop = self.start(idle, stalls_after=60, fast_handover=fast_handover)
            wait_until(self.is_known)
            stop()
            self.assertFalse(self.is_known())

    def test_the_stop_event_ends_the_monitoring(self):
        stop = threading.Event()
        while_leading(self.name, lambda *_: self.is_known() and stop.set(), stop, stalls_after=60)
        self.assertFalse(self.is_known())

    def test_the_end_of_the_block_ends_the_monitoring(self):
        self.run_block(lambda: None)
        self.assertFalse(self.is_known())

    def test_an_exception_in_the_block_keeps_the_monitoring(self):
        with suppress(ZeroDivisionError):
            self.run_block(lambda: 1 / 0)
        self.assertTrue(self.is_known())

    def test_an_exit_in_the_task_keeps_the_monitoring(self):
        with suppress(SystemExit):
            while_leading(self.name, lambda *_: sys.exit(1), threading.Event(), stalls_after=60, fast_handover=True)
        self.assertTrue(self.is_known())

    def test_the_exit_of_the_interpreter_keeps_the_monitoring(self):
        result = self.run_python(
            "import sys, threading\n"
            "began = threading.Event()\n"
            "task = lambda cancelled, _: (began.set(), cancelled.wait())\n"
            "start_while_leading(name, task, stalls_after=60, fast_handover=True)\n"
            "began.wait()\n"
            "sys.exit(3)\n"
        )
        self.assertEqual(result.returncode, 3)
        self.assertTrue(self.is_known())

    def test_only_the_process_with_the_name_ends_the_monitoring(self):
        leader_token(self.name, stalls_after=60)
        result = self.run_python("start_while_leading(name, print, stalls_after=60, fast_handover=True)()")
        self.assertEqual(result.returncode, 0)
        self.assertTrue(self.is_known())

    def test_the_33rd_name_works_and_warns_once(self):
        with sidecar(os.environ["OTHER_URL"]), self.assertLogs("redleader_client", "WARNING") as log:
            for number in range(35):
                self.assertIsNotNone(leader_token(f"work-{number}", stalls_after=60))
        self.assertEqual(len(log.records), 1)
        self.assertRegex(log.output[0], "does not monitor 'work-32'.*: .+")
