"""Tasks start, stop and exit as the reference says. tests/it/http/languages has their behaviour at a handover."""

import asyncio
import functools
import os
import sys
import threading
import time
from contextlib import suppress

from harness import TIMEOUT, Case, idle, wait_until
from redleader_client import async_while_leading, start_while_leading, while_leading

# The wait of a second, with room for a busy host. A wait for the stubborn tasks below would never end.
BRIEF = 10


async def idle_async(token):
    await asyncio.Event().wait()


class Threads(Case):
    def test_stop_cancels_the_task_and_lets_it_start_again(self):
        events = []

        def task(cancelled, token):
            events.append("began")
            cancelled.wait()
            events.append("ended")

        for _ in range(2):
            events.clear()
            stop = self.start(task)
            wait_until(lambda: events)
            stop()
            self.assertEqual(events, ["began", "ended"])

    def test_the_log_has_the_start_and_the_end_of_each_call(self):
        tokens = []
        with self.assertLogs("redleader_client", "INFO") as log:
            stop = self.start(lambda cancelled, token: (tokens.append(token), cancelled.wait()))
            wait_until(lambda: tokens)
            stop()

        details = f"with token {tokens[0]} in process {os.getpid()}"
        lines = [record.getMessage() for record in log.records if self.name in record.args]
        self.assertEqual(lines, [f"the task {self.name!r} has {event} {details}" for event in ["started", "ended"]])

    def test_stop_does_not_wait_for_a_stubborn_task(self):
        began = threading.Event()
        released = threading.Event()
        stop = self.start(lambda *_: (began.set(), released.wait()))
        self.addCleanup(released.set)
        self.assertTrue(began.wait(TIMEOUT))

        stopping = time.monotonic()
        stop()
        self.assertLess(time.monotonic() - stopping, BRIEF)
        with self.assertRaisesRegex(RuntimeError, "already runs"):
            self.start(idle)

    def test_the_exit_cancels_tasks_and_does_not_wait_for_a_stubborn_one(self):
        result = self.run_python(
            "import threading\n"
            "began = threading.Barrier(3)\n"
            "start_while_leading(name, lambda cancelled, _: (began.wait(), cancelled.wait(), print('cancelled')))\n"
            "start_while_leading(name + '2', lambda *_: (began.wait(), threading.Event().wait()))\n"
            "began.wait()\n"
        )
        self.assertEqual((result.returncode, result.stdout, result.stderr), (0, "cancelled\n", ""))

    def test_start_while_leading_logs_an_exit_and_calls_again(self):
        with self.assertLogs("redleader_client", "ERROR") as log:
            stop = self.start(lambda *_: sys.exit(3))
            wait_until(lambda: len(log.records) >= 2)
            stop()
        self.assertIn("SystemExit: 3", log.output[0])

    def test_while_leading_lets_an_exit_pass(self):
        for _ in range(2):
            with self.assertRaises(SystemExit):
                while_leading(self.name, lambda *_: sys.exit(3), threading.Event())

    def test_a_threaded_form_rejects_an_async_def(self):
        class Callable:
            async def __call__(self, cancelled, token):
                pass

        for task in [idle_async, functools.partial(idle_async), Callable()]:
            with self.assertRaisesRegex(TypeError, "async_while_leading"):
                start_while_leading(self.name, task)
            with self.assertRaisesRegex(TypeError, "async_while_leading"):
                while_leading(self.name, task, threading.Event())

    def test_a_hidden_async_def_is_logged(self):
        with self.assertLogs("redleader_client", "ERROR") as log:
            stop = self.start(lambda cancelled, token: idle_async(token))
            wait_until(lambda: log.records)
            stop()
        self.assertIn("async_while_leading", log.output[0])

    def test_swapped_arguments_are_rejected(self):
        with self.assertRaisesRegex(TypeError, "task must be a function"):
            while_leading(self.name, threading.Event(), idle)
        with self.assertRaisesRegex(TypeError, "stop must be"):
            while_leading(self.name, idle, None)

    def test_no_form_starts_a_name_twice(self):
        async def enter():
            async with async_while_leading(self.name, idle_async):
                pass

        self.start(idle)
        for start in [
            lambda: start_while_leading(self.name, idle),
            lambda: while_leading(self.name, idle, threading.Event()),
            lambda: asyncio.run(enter()),
        ]:
            with self.assertRaisesRegex(RuntimeError, "already runs in this process"):
                start()

    def test_only_the_check_works_under_gevent(self):
        patch = "import asyncio, threading, gevent.monkey\ngevent.monkey.patch_all()\n"
        self.assertRegex(self.run_python(patch + "print(leader_token(name))").stdout, r"^\d+$")

        for start in [
            "start_while_leading(name, print)",
            "while_leading(name, print, threading.Event())",
            "asyncio.run(async_while_leading(name, print).__aenter__())",
        ]:
            self.assertRegex(self.run_python(patch + start).stderr, "RuntimeError: .*gevent.*leader_token")


class Coroutines(Case):
    def test_the_end_of_the_block_cancels_the_task_and_waits_for_its_cleanup(self):
        async def main():
            began = asyncio.Event()
            ended = asyncio.Event()

            async def task(token):
                try:
                    began.set()
                    await idle_async(token)
                finally:
                    await asyncio.sleep(0.1)
                    ended.set()

            async with async_while_leading(self.name, task):
                await asyncio.wait_for(began.wait(), TIMEOUT)
            self.assertTrue(ended.is_set())

        # A test client runs an app's lifespan again and again.
        for _ in range(2):
            asyncio.run(main())

    def test_the_end_of_the_block_does_not_wait_for_a_stubborn_task(self):
        async def main():
            began = asyncio.Event()
            released = asyncio.Event()

            async def task(token):
                try:
                    began.set()
                    await idle_async(token)
                finally:
                    await released.wait()

            async with async_while_leading(self.name, task):
                await asyncio.wait_for(began.wait(), TIMEOUT)
                stopping = time.monotonic()
            self.assertLess(time.monotonic() - stopping, BRIEF)
            released.set()

        asyncio.run(main())

    def test_the_end_of_the_block_repeats_a_swallowed_cancellation(self):
        async def main():
            began = asyncio.Event()
            ended = asyncio.Event()

            async def task(token):
                began.set()
                with suppress(asyncio.CancelledError):
                    await idle_async(token)
                try:
                    await idle_async(token)
                finally:
                    ended.set()

            async with async_while_leading(self.name, task):
                await asyncio.wait_for(began.wait(), TIMEOUT)
            await asyncio.wait_for(ended.wait(), BRIEF)

        asyncio.run(main())

    def test_an_error_in_the_block_passes_and_stops_the_task(self):
        async def main():
            for _ in range(2):
                with self.assertRaises(KeyError):
                    async with async_while_leading(self.name, idle_async):
                        raise KeyError

        asyncio.run(main())

    def test_a_coroutine_object_is_rejected(self):
        async def main():
            coroutine = idle_async(1)
            self.addCleanup(coroutine.close)
            async with async_while_leading(self.name, coroutine):
                pass

        with self.assertRaisesRegex(TypeError, "do not call it"):
            asyncio.run(main())
