"""Unit tests of an app with fake_election. tests/it/python_client/testing.rs expects those of Stubborn to fail."""

import asyncio
import queue
import threading
import time
import unittest
from functools import partial

from redleader_client import async_while_leading, leader_token, progress, start_while_leading
from redleader_client.testing import fake_election

TIMEOUT = 60


class Stubborn(unittest.TestCase):
    def run_thread(self, task, after_start=lambda election: None):
        began = threading.Event()
        with fake_election() as election:
            start_while_leading("work", lambda cancelled, _: (began.set(), task(cancelled)))
            election.elect()
            began.wait(TIMEOUT)
            after_start(election)

    async def run_coroutine(self, swallowed, wrap=lambda coroutine: coroutine):
        began = asyncio.Event()

        async def task(token):
            began.set()
            while True:
                try:
                    await asyncio.sleep(0.01)
                except swallowed:
                    pass

        with fake_election() as election:
            async with async_while_leading("work", lambda token: wrap(task(token))):
                election.elect()
                await asyncio.wait_for(began.wait(), TIMEOUT)
                election.depose()

    def test_a_thread_that_never_ends(self):
        self.run_thread(lambda _: threading.Event().wait())

    def test_a_thread_that_outlasts_the_validity(self):
        ended = threading.Event()

        def task(cancelled):
            cancelled.wait()
            time.sleep(4.5)
            ended.set()

        self.run_thread(task, lambda election: (election.depose(), ended.wait(TIMEOUT)))

    def test_a_coroutine_that_swallows_each_cancellation(self):
        asyncio.run(self.run_coroutine(asyncio.CancelledError))

    def test_a_subtask_that_swallows_each_cancellation(self):
        asyncio.run(self.run_coroutine(asyncio.CancelledError, wrap=asyncio.gather))

    def test_a_coroutine_whose_thread_outlasts_the_cancellation(self):
        async def main():
            began = threading.Event()

            def job():
                began.set()
                time.sleep(3)

            with fake_election() as election:
                async with async_while_leading("work", lambda _: asyncio.to_thread(job)):
                    election.elect()
                    await asyncio.to_thread(began.wait, TIMEOUT)
                    election.depose()

        asyncio.run(main())

    def test_a_coroutine_that_swallows_everything(self):
        asyncio.run(self.run_coroutine(BaseException))


class Orderly(unittest.TestCase):
    def test_a_check_follows_the_election(self):
        with fake_election() as election:
            self.assertIsNone(leader_token("work"))
            first = election.elect()
            self.assertEqual(leader_token("work", seconds=3, stalls_after=60), first)
            election.depose()
            self.assertIsNone(leader_token("work"))
            self.assertGreater(election.elect(), first)

    def test_the_end_of_the_block_restores_the_real_election(self):
        with self.assertRaises(KeyError), fake_election():
            raise KeyError
        with self.assertRaisesRegex(ValueError, "REDLEADER_URL"):
            leader_token("work")

    def test_a_thread_follows_the_election_and_ends_with_the_block(self):
        events = queue.Queue()

        def task(cancelled, token):
            progress("work")
            events.put(token)
            cancelled.wait()
            events.put("cancelled")

        with self.assertNoLogs("redleader_client", "WARNING"), fake_election() as election:
            start_while_leading("work", task, stalls_after=60)
            self.assertEqual(election.elect(), events.get(timeout=TIMEOUT))
            election.depose()
            self.assertEqual(events.get(timeout=TIMEOUT), "cancelled")
            self.assertEqual(election.elect(), events.get(timeout=TIMEOUT))
        self.assertEqual(events.get_nowait(), "cancelled")

    def test_a_planned_handover_cancels_only_a_fast_task_and_gives_it_time(self):
        events = queue.Queue()
        began = threading.Barrier(3)

        def task(name, seconds, cancelled, _):
            began.wait(TIMEOUT)
            cancelled.wait()
            time.sleep(seconds)
            events.put(name)

        with fake_election() as election:
            self.assertRaisesRegex(RuntimeError, "call elect first", election.plan_handover)
            start_while_leading("work", partial(task, "fast", 4.5), fast_handover=True)
            start_while_leading("other", partial(task, "ordinary", 0))
            election.elect()
            began.wait(TIMEOUT)

            election.plan_handover()
            self.assertEqual(events.get(timeout=TIMEOUT), "fast")
            self.assertIsNotNone(leader_token("check"))
            election.depose()
            self.assertEqual(events.get(timeout=TIMEOUT), "ordinary")
            self.assertEqual(began.n_waiting, 0, "a task has begun again")

    def test_a_coroutine_gets_its_results_and_exceptions_and_cleans_up(self):
        async def main():
            events = asyncio.Queue()

            async def task(token):
                with self.assertRaises(asyncio.TimeoutError):
                    await asyncio.wait_for(asyncio.Event().wait(), 0.01)
                try:
                    events.put_nowait(await asyncio.sleep(0.01, result=token))
                    await asyncio.Event().wait()
                finally:
                    events.put_nowait(await asyncio.sleep(0.01, result="cleaned up"))

            with fake_election() as election:
                async with async_while_leading("work", task, fast_handover=True):
                    self.assertEqual(election.elect(), await asyncio.wait_for(events.get(), TIMEOUT))
                    election.depose()
                    self.assertEqual(await asyncio.wait_for(events.get(), TIMEOUT), "cleaned up")

        asyncio.run(main())
