"""One handover for each class, which therefore needs sidecars of its own. Both replicas' tasks run in this process."""

import asyncio
import os
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from unittest import mock

from asgiref.sync import sync_to_async
from harness import TIMEOUT, Case, address_of, assert_safe, resign, sidecar, wait_until
from redleader_client import async_while_leading

# The validity that a task asks for.
PROMISE = 4


class Task:
    """Records the times of one call, whose clean-up takes a while."""

    def __init__(self):
        self.began = None
        self.cancelled = None
        self.ended = None

    def in_thread(self, cancelled, token):
        self.began = time.monotonic()
        cancelled.wait()
        self.cancelled = time.monotonic()
        time.sleep(0.2)
        self.ended = time.monotonic()

    def blocking_job(self):
        self.began = time.monotonic()
        time.sleep(PROMISE + 2)
        self.ended = time.monotonic()

    async def in_coroutine(self, token, clean_up_seconds=0.4):
        self.began = time.monotonic()
        # This also swallows the cancellation, as some libraries do.
        with suppress(asyncio.CancelledError):
            await asyncio.Event().wait()

        self.cancelled = time.monotonic()
        try:
            await asyncio.sleep(clean_up_seconds)
        finally:
            self.ended = time.monotonic()

    async def in_slow_coroutine(self, token):
        await self.in_coroutine(token, TIMEOUT)

    async def in_subtask(self, token):
        """Passes the first cancellation on to a subtask, and abandons that at the second."""
        subtask = asyncio.create_task(self.in_slow_coroutine(token))
        try:
            await asyncio.wait([subtask])
        finally:
            subtask.cancel()
            await asyncio.wait([subtask])


class Handover(Case):
    def start_coroutine(self, task, name, **options):
        entered = threading.Event()
        stop = threading.Event()

        async def main():
            async with async_while_leading(name, task, **options):
                entered.set()
                await asyncio.to_thread(stop.wait)

        thread = threading.Thread(target=asyncio.run, args=(main(),))
        thread.start()
        self.addCleanup(thread.join)
        self.addCleanup(stop.set)
        self.assertTrue(entered.wait(TIMEOUT))

    def start_successor(self, **options):
        successor = Task()
        with sidecar(os.environ["STANDBY_URL"]):
            self.start(successor.in_thread, **options)
        return successor

    def hand_over(self, tasks, successor):
        wait_until(lambda: all(task.began for task in tasks))
        resigned = time.monotonic()
        resign()
        wait_until(lambda: successor.began)

        for task in tasks:
            has_ended = task.ended and task.ended <= successor.began
            # A host that stalls at the end of the validity delays a cancellation, so only a withdrawal is sure to wait.
            is_early = successor.began - resigned < PROMISE / 2
            assert_safe(has_ended or not is_early, "the successor has begun before a task's end")
            self.assertTrue(has_ended)


class Fast(Handover):
    def test_the_successor_begins_when_the_last_task_has_ended(self):
        in_thread, in_coroutine = tasks = [Task(), Task()]
        self.start(in_thread.in_thread, fast_handover=True)
        self.start_coroutine(in_coroutine.in_coroutine, "coroutine", fast_handover=True)
        successor = self.start_successor(fast_handover=True)

        self.hand_over(tasks, successor)
        self.assertLess(successor.began - in_coroutine.cancelled, PROMISE / 2)
        print(f"{(successor.began - in_coroutine.ended) * 1000:.0f} ms from the end of a task to its successor")


class Ordinary(Handover):
    def test_a_task_without_the_keyword_keeps_its_promise(self):
        proxy = self.start_proxy()
        task = Task()
        self.start(task.in_thread)
        self.start(Task().in_thread, "fast", fast_handover=True)
        standby = self.start_proxy(variable="STANDBY_URL")
        successor = self.start_successor()

        wait_until(lambda: task.began)
        promised_at = [ask.at for ask in proxy.requests("/leader") if "promise" not in ask.parameters][0]
        self.hand_over([task], successor)
        self.assertGreaterEqual(successor.began, promised_at + PROMISE)
        self.assertEqual(standby.requests("/leader/stream"), [])


class SwallowedCancellation(Handover):
    def test_a_coroutine_is_cancelled_again_and_the_process_lives(self):
        task = Task()
        self.start_coroutine(task.in_slow_coroutine, self.name)
        nested = Task()
        self.start_coroutine(nested.in_subtask, "nested")

        self.hand_over([task, nested], self.start_successor())
        self.assertGreater(task.ended - task.cancelled, 1, "the clean-up has lost its second")


class InterruptedCleanUp(Handover):
    def test_a_coroutine_that_was_cancelled_again_does_not_withdraw(self):
        proxy = self.start_proxy()
        task = Task()
        self.start_coroutine(task.in_slow_coroutine, self.name, fast_handover=True)

        self.hand_over([task], self.start_successor(fast_handover=True))
        assert_safe(not proxy.requests("/leader/done"), "an interrupted clean-up has withdrawn its promise")


class Threads(Handover):
    def test_the_successor_waits_for_the_threads_of_a_coroutine(self):
        pool = self.enter(ThreadPoolExecutor())

        async def in_default_executor(job):
            await asyncio.to_thread(job)

        async def in_own_executor(job):
            await asyncio.get_running_loop().run_in_executor(pool, job)

        async def in_asgiref(job):
            await sync_to_async(job, thread_sensitive=False)()

        tasks = []
        for run in [in_default_executor, in_own_executor, in_asgiref]:
            tasks.append(task := Task())
            self.start_coroutine(lambda _, run=run, task=task: run(task.blocking_job), run.__name__, fast_handover=True)

        self.hand_over(tasks, self.start_successor(fast_handover=True))


class BackgroundTask(Handover):
    def test_a_task_that_nothing_awaits_outlives_the_second_cancellation(self):
        background = set()
        task = Task()

        async def start_in_background(token):
            background.add(subtask := asyncio.create_task(asyncio.Event().wait()))
            subtask.add_done_callback(background.discard)
            await task.in_slow_coroutine(token)

        self.start_coroutine(start_in_background, self.name)
        self.hand_over([task], self.start_successor())
        self.assertEqual([subtask.cancelling() for subtask in background], [0])


class Stream(Handover):
    def test_an_event_wakes_a_standby_even_if_it_was_missed(self):
        """Both successors would poll only once, and one gets no stream until after the election."""
        self.enter(mock.patch("redleader_client._supervisor._ASK_INTERVAL", 10 * TIMEOUT))
        direct = self.start_proxy(variable="STANDBY_URL")
        connected = self.start_successor(fast_handover=True)
        wait_until(lambda: direct.requests("/leader") and direct.requests("/leader/stream"))

        def drop_stream(request, client):
            return request.path == "/leader/stream" and not connected.began

        broken = self.start_proxy(drop_stream, variable="STANDBY_URL")
        disconnected = self.start_successor(fast_handover=True)
        wait_until(lambda: any(request.closed.is_set() for request in broken.requests("/leader")))

        self.hand_over([], connected)
        wait_until(lambda: disconnected.began)


class Degraded(Handover):
    def test_a_rejected_stream_and_a_rejected_withdrawal_only_cost_time(self):
        def reject_withdrawal(request, client):
            if request.path == "/leader/done":
                client.sendall(b"HTTP/1.1 500 Internal Server Error\r\ncontent-length: 0\r\n\r\n")
                return True

        for _ in range(64):
            stream = self.enter(socket.create_connection(address_of(os.environ["STANDBY_URL"])))
            stream.sendall(b"GET /leader/stream?for=0s HTTP/1.1\r\nhost: sidecar\r\n\r\n")
            self.assertIn(b"200", stream.recv(16))
        proxy = self.start_proxy(reject_withdrawal)

        with self.assertLogs("redleader_client", "WARNING") as log:
            task = Task()
            self.start(task.in_thread, fast_handover=True)
            self.hand_over([task], self.start_successor(fast_handover=True))

        [withdrawal] = proxy.requests("/leader/done")
        self.assertRegex("\n".join(log.output), "stream has returned the status 503.*\n.*status 500")
        self.assertNotIn(withdrawal.parameters["promise"], str(log.output))
