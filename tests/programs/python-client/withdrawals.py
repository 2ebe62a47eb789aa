"""The requests of tasks with fast_handover, while their replica leads."""

import asyncio
import os
import threading
from contextlib import suppress

from harness import TIMEOUT, Case, assert_safe, idle, wait_until
from redleader_client import async_while_leading, leader_token, start_while_leading, while_leading

NOT_LEADING = b'HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{"leading": false}'


def fork_with_stream(name, connection):
    start_while_leading(name, idle, fast_handover=True)
    connection.recv()
    if os.fork() == 0:
        connection.send("forked")
        with suppress(EOFError):
            connection.recv()
        os._exit(0)
    threading.Event().wait()


class Withdrawals(Case):
    def setUp(self):
        super().setUp()
        self.is_deposed = False
        self.proxy = self.start_proxy(self.intercept)
        self.addCleanup(self.wait_for_end_of_threads)

    def intercept(self, request, client):
        if self.is_deposed and request.path == "/leader":
            client.sendall(NOT_LEADING)
            return True

    def withdrawals(self):
        return [request for request in self.proxy.requests("/leader/done") if "promise" in request.parameters]

    def wait_for_requests(self, count):
        before = len(self.proxy.requests("/leader"))
        wait_until(lambda: len(self.proxy.requests("/leader")) >= before + count)

    def wait_for_end_of_threads(self):
        wait_until(lambda: all(thread.name != "redleader" for thread in threading.enumerate()))

    def run_block(self, clean_up):
        async def main():
            began = asyncio.Event()

            async def task(token):
                try:
                    began.set()
                    await asyncio.Event().wait()
                finally:
                    await clean_up()

            async with async_while_leading(self.name, task, fast_handover=True):
                await asyncio.wait_for(began.wait(), TIMEOUT)
            return self.withdrawals()

        return asyncio.run(main())

    def test_a_stop_withdraws_once_the_task_has_ended(self):
        released = threading.Event()
        self.addCleanup(released.set)
        tokens = []
        stop = self.start(lambda _, token: (tokens.append(token), released.wait()), fast_handover=True)
        wait_until(lambda: tokens)

        stop()
        assert_safe(not self.withdrawals(), "a running task has withdrawn its promise")

        released.set()
        [withdrawal] = wait_until(self.withdrawals)
        promise = self.proxy.requests("/leader")[0].parameters["promise"]
        self.assertEqual(withdrawal.parameters, {"promise": promise, "token": str(tokens[0])})

    def test_no_call_relies_on_a_withdrawn_promise(self):
        """A real step-down is final. If it were not, a repeated withdrawal would still have to be harmless."""
        released = threading.Event()
        self.addCleanup(released.set)
        calls = []

        def task(cancelled, token):
            calls.append(cancelled)
            cancelled.wait()
            released.wait()

        self.start(task, fast_handover=True)
        wait_until(lambda: calls)
        self.is_deposed = True
        self.assertTrue(calls[0].wait(TIMEOUT))
        self.wait_for_requests(2)
        assert_safe(not self.withdrawals(), "a running task has withdrawn its promise")

        released.set()
        [withdrawal] = wait_until(self.withdrawals)
        self.is_deposed = False
        wait_until(lambda: len(calls) == 2)
        later = {ask.parameters["promise"] for ask in self.proxy.requests("/leader") if ask.at > withdrawal.at}
        self.assertEqual(len(later), 1)
        assert_safe(withdrawal.parameters["promise"] not in later, "a call relies on a withdrawn ID")

    def test_the_end_of_the_block_waits_for_the_withdrawal(self):
        self.assertEqual(len(self.run_block(lambda: asyncio.sleep(0.1))), 1)

    def test_a_clean_up_that_the_end_of_the_block_cuts_short_does_not_withdraw(self):
        self.run_block(lambda: asyncio.sleep(TIMEOUT))
        self.wait_for_end_of_threads()
        assert_safe(not self.withdrawals(), "an interrupted clean-up has withdrawn its promise")

    def test_an_interrupted_task_does_not_withdraw(self):
        def task(cancelled, token):
            raise KeyboardInterrupt

        with self.assertRaises(KeyboardInterrupt):
            while_leading(self.name, task, threading.Event(), fast_handover=True)
        assert_safe(not self.withdrawals(), "an interrupted task has withdrawn its promise")

    def test_the_exit_of_the_interpreter_withdraws_and_logs_no_id(self):
        result = self.run_python(
            "import logging, threading\n"
            "logging.basicConfig(level=logging.DEBUG)\n"
            "began = threading.Event()\n"
            "start_while_leading(name, lambda cancelled, _: (began.set(), cancelled.wait()), fast_handover=True)\n"
            "began.wait()\n"
        )
        [withdrawal] = self.withdrawals()
        self.assertIn("has ended", result.stderr)
        self.assertNotIn(withdrawal.parameters["promise"], result.stderr)

    def test_tasks_share_one_stream_until_the_last_one_stops(self):
        began = threading.Barrier(3)

        def task(cancelled, token):
            began.wait()
            cancelled.wait()

        first, second = [self.start(task, f"{self.name}-{number}", fast_handover=True) for number in range(2)]
        began.wait(TIMEOUT)
        first()
        self.wait_for_requests(2)
        [stream] = wait_until(lambda: self.proxy.requests("/leader/stream"))
        self.assertEqual(stream.parameters, {"for": "0s"})
        self.assertFalse(stream.closed.is_set())

        second()
        self.assertTrue(stream.closed.wait(TIMEOUT))

    def test_a_process_without_the_name_sends_nothing(self):
        leader_token(self.name)
        result = self.run_python("import time\nstart_while_leading(name, print, fast_handover=True)\ntime.sleep(0.5)")
        self.assertEqual((result.returncode, result.stdout), (0, ""))
        self.assertEqual([len(self.proxy.requests(f"/leader{path}")) for path in ["", "/stream", "/done"]], [1, 0, 0])

    def test_a_forked_child_does_not_keep_the_stream_of_a_dead_parent(self):
        parent, child = self.start_process(fork_with_stream)
        [stream] = wait_until(lambda: self.proxy.requests("/leader/stream"))
        self.wait_for_requests(2)
        child.send("fork")
        self.assertEqual(self.receive(child), "forked")

        parent.kill()
        self.assertTrue(stream.closed.wait(TIMEOUT))
        self.assertEqual(self.withdrawals(), [])
