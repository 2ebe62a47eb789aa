"""A name belongs to one process of the pod, until that process exits."""

import ctypes
import hashlib
import os
import resource
import socket
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from harness import Case, sidecar, wait_until
from redleader_client import leader_token, start_while_leading


def check_once(name, connection):
    connection.send(leader_token(name))
    connection.recv()


def run_task(name, connection):
    def task(cancelled, token):
        connection.send(time.monotonic())
        cancelled.wait()

    start_while_leading(name, task)
    connection.send("started")
    threading.Event().wait()


def check_and_fork(name, connection, fork):
    """Forks a child that checks at each message, and ends with the connection."""
    assert leader_token(name)
    if fork() != 0:
        threading.Event().wait()

    try:
        connection.send("forked")
        while connection.recv():
            connection.send(leader_token(name))
    finally:
        os._exit(0)


def fork_with_hooks(name, connection):
    check_and_fork(name, connection, os.fork)


def fork_without_hooks(name, connection):
    # uWSGI calls the C library's function too.
    check_and_fork(name, connection, ctypes.PyDLL(None).fork)


class Names(Case):
    def start_holder(self):
        process, connection = self.start_process(check_once)
        self.assertIsNotNone(self.receive(connection))
        return process

    def test_a_name_stays_with_its_first_process_until_that_exits(self):
        holder = self.start_holder()
        self.assertIsNone(leader_token(self.name))
        self.assertIsNotNone(leader_token(self.name + " other"))

        holder.kill()
        holder.join()
        self.assertIsNotNone(leader_token(self.name))

    def test_a_task_moves_when_its_process_is_killed(self):
        first, from_first = self.start_process(run_task)
        self.receive(from_first)
        self.receive(from_first)
        _, from_second = self.start_process(run_task)
        self.assertEqual(self.receive(from_second), "started")
        self.assertFalse(from_second.poll(1), "both processes work")

        killed = time.monotonic()
        first.kill()
        print(f"a task moved {self.receive(from_second) - killed:.2f} s after SIGKILL")

    def test_every_thread_of_the_process_gets_the_token(self):
        with ThreadPoolExecutor(8) as pool:
            tokens = set(pool.map(leader_token, [self.name] * 8))
        self.assertEqual(len(tokens), 1)
        self.assertNotIn(None, tokens)

    def test_a_forked_child_does_not_keep_the_name_of_a_dead_parent(self):
        parent, child = self.start_process(fork_with_hooks)
        self.assertEqual(self.receive(child), "forked")
        self.assertIsNone(leader_token(self.name))

        parent.kill()
        wait_until(lambda: leader_token(self.name))
        child.send("check")
        self.assertIsNone(self.receive(child))

    def test_a_child_forked_without_hooks_gets_no_token_while_its_parent_lives(self):
        parent, child = self.start_process(fork_without_hooks)
        self.assertEqual(self.receive(child), "forked")
        child.send("check")
        self.assertIsNone(self.receive(child))

        parent.kill()
        wait_until(lambda: leader_token(self.name))

    def test_two_spellings_of_one_sidecar_share_a_name(self):
        self.start_holder()
        with sidecar(os.environ["REDLEADER_URL"].replace("127.0.0.1", "localhost")):
            self.assertIsNone(leader_token(self.name))
            self.assertIsNotNone(leader_token(self.name + " other"))

    def test_two_sidecars_do_not_share_a_name(self):
        self.start_holder()
        with sidecar(os.environ["OTHER_URL"]):
            self.assertIsNotNone(leader_token(self.name))

    def test_the_socket_has_the_address_that_all_versions_use(self):
        port = os.environ["REDLEADER_URL"].rsplit(":", 1)[1]
        with socket.socket(socket.AF_UNIX) as other_version:
            other_version.bind(f"\0redleader-work-{port}-{hashlib.sha256(self.name.encode()).hexdigest()}")
            self.assertIsNone(leader_token(self.name))
        self.assertIsNotNone(leader_token(self.name))

    def test_any_text_is_a_name(self):
        for name in ["x" * 10_000, "tâche\n%s\0", "\udc80"]:
            self.assertIsNotNone(leader_token(name))

    def test_a_process_that_cannot_bind_the_socket_says_so_and_does_not_work(self):
        limits = resource.getrlimit(resource.RLIMIT_NOFILE)
        self.addCleanup(resource.setrlimit, resource.RLIMIT_NOFILE, limits)

        with self.assertLogs("redleader_client") as log:
            resource.setrlimit(resource.RLIMIT_NOFILE, (0, limits[1]))
            self.assertIsNone(leader_token(self.name))
        self.assertIn("limit of open files", log.output[0])

    def test_every_process_works_on_another_system(self):
        """The tests have no other system, so this only changes sys.platform."""
        self.start_holder()
        with mock.patch.object(sys, "platform", "darwin"), self.assertLogs("redleader_client"):
            self.assertIsNotNone(leader_token(self.name))
