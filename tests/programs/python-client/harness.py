"""Helpers for the tests in this directory. tests/it/python_client/rules.rs starts the sidecars, and names them.

REDLEADER_URL and OTHER_URL are the leaders of two locks with the default TTL, and nothing listens on CLOSED_URL.
"""

import multiprocessing
import os
import subprocess
import sys
import time
import unittest
from unittest import mock

TIMEOUT = 60


def wait_until(condition):
    deadline = time.monotonic() + TIMEOUT
    while not (result := condition()):
        assert time.monotonic() < deadline, "the condition never held"
        time.sleep(0.01)
    return result


def sidecar(url):
    return mock.patch.dict(os.environ, REDLEADER_URL=url)


class Case(unittest.TestCase):
    def setUp(self):
        # A process keeps its names, so each test has its own.
        self.name = self.id()

    def run_python(self, code):
        """Runs code in a new interpreter, with the name of this test in `name`."""
        prelude = f"from redleader_client import *\nname = {self.name!r}\n"
        return subprocess.run([sys.executable, "-c", prelude + code], capture_output=True, text=True, timeout=TIMEOUT)

    def start_process(self, target):
        """Calls target(name, connection) in a new interpreter, and returns the process and the other connection."""
        ours, theirs = multiprocessing.Pipe()
        process = multiprocessing.get_context("spawn").Process(target=target, args=(self.name, theirs))
        process.start()
        theirs.close()

        self.addCleanup(ours.close)
        self.addCleanup(process.join)
        self.addCleanup(process.kill)
        return process, ours

    def receive(self, connection):
        self.assertTrue(connection.poll(TIMEOUT), "the process has sent nothing")
        return connection.recv()
