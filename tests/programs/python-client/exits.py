"""The exit of the interpreter, and the end of a child that a task has forked."""

import time

from harness import Case

# Its job waits for the cancellation, but not forever.
POOLED_TASK = """
import threading
from concurrent.futures import ThreadPoolExecutor

began = threading.Event()

def job(cancelled):
    began.set()
    print("cancelled:", cancelled.wait(10))

def task(cancelled, token):
    with ThreadPoolExecutor() as pool:
        pool.submit(job, cancelled)

start_while_leading(name, task)
"""

FORKING_TASK = """
import asyncio, os, sys, threading, warnings

warnings.simplefilter("ignore")  # about a fork with threads
parent = os.getpid()
stop = threading.Event()

def task(*_):
    if os.getpid() != parent:
        os._exit(99)
    if child := os.fork():
        print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), flush=True)
        os._exit(0)
    {ending}

async def coroutine(token):
    task()

async def main():
    async with async_while_leading(name, coroutine):
        await asyncio.Event().wait()

{start}
"""


class InterpreterExit(Case):
    def assert_prints(self, code, expected):
        result = self.run_python(code)
        self.assertEqual((result.returncode, result.stdout, result.stderr), (0, expected, ""))

    def test_a_task_is_cancelled_before_its_thread_pool_is_joined(self):
        self.assert_prints(POOLED_TASK + "began.wait()", "cancelled: True\n")

    def test_a_task_can_use_pools_until_its_cancellation(self):
        """A scheduler loses a job that it cannot submit. The app's own pool has a thread that is no daemon."""
        for pool in ["ThreadPoolExecutor", "ProcessPoolExecutor"]:
            code = f"""
import concurrent.futures, threading
began = threading.Event()

def task(cancelled, token):
    pool = concurrent.futures.{pool}(1)
    began.set()
    cancelled.wait()
    print(pool.submit(abs, -1).result())

own_pool = concurrent.futures.ThreadPoolExecutor()
own_pool.submit(abs, 0)
start_while_leading(name, task)
began.wait()
"""
            with self.subTest(pool):
                self.assert_prints(code, "1\n")

    def test_a_task_runs_on_while_another_thread_serves(self):
        code = """
def serve():
    threading.main_thread().join()
    threading.Event().wait(0.5)
    print("served")

began.wait()
threading.Thread(target=serve).start()
"""
        # The main thread would be joined only after the pool.
        task = POOLED_TASK.replace("pool.submit(job, cancelled)", "job(cancelled)")
        self.assert_prints(task + code, "served\ncancelled: True\n")

    def test_a_task_is_cancelled_when_the_last_serving_thread_ends(self):
        code = "began.wait()\nthreading.Timer(0.5, print, ['served']).start()"
        self.assert_prints(POOLED_TASK + code, "served\ncancelled: True\n")

    def test_a_job_that_outlives_its_task_keeps_the_promise_until_the_process_ends(self):
        """This is the case of a scheduler whose task only pauses it."""
        proxy = self.start_proxy()
        result = self.run_python("""
import threading, time
from concurrent.futures import ThreadPoolExecutor
began = threading.Event()

def task(cancelled, token):
    ThreadPoolExecutor().submit(lambda: (began.set(), cancelled.wait(10), time.sleep(2)))
    cancelled.wait()
    print(time.monotonic())

start_while_leading(name, task)
began.wait()
""")
        self.assertGreater(proxy.requests("/leader")[-1].at, float(result.stdout) + 1)

    def test_the_exit_waits_only_once_for_a_stubborn_task(self):
        result = self.run_python("""
import threading, time
began = threading.Event()
start_while_leading(name, lambda *_: (began.set(), threading.Event().wait()))
began.wait()
print(time.monotonic())
""")
        self.assertLess(time.monotonic() - float(result.stdout), 2)


class ForkedChild(Case):
    def test_a_child_exits_when_it_leaves_the_task(self):
        starts = [
            "while_leading(name, task, stop)", "start_while_leading(name, task)\nstop.wait()", "asyncio.run(main())"
        ]
        endings = [("return", 0, ""), ("sys.exit(3)", 3, ""), ("sys.exit('bad')", 1, "bad"), ("{}[0]", 1, "KeyError")]

        # A child that stays in the package is ended by the alarm.
        alarm = "import os, signal\nos.register_at_fork(after_in_child=lambda: signal.alarm(5))\n"
        for start in starts:
            for ending, code, message in endings:
                with self.subTest(start=start, ending=ending):
                    result = self.run_python(alarm + FORKING_TASK.format(start=start, ending=ending))
                    self.assertEqual(result.stdout, f"{code}\n")
                    self.assertIn(message, result.stderr)
