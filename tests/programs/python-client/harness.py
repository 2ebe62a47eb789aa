"""Helpers for the tests in this directory. tests/it/python_client/rules.rs starts the sidecars, and names them.

REDLEADER_URL and OTHER_URL are the leaders of two locks with the default TTL, and nothing listens on CLOSED_URL.
STANDBY_URL is a standby of the first lock, which the shell command in RESIGN elects.
"""

import hashlib
import multiprocessing
import os
import select
import socket
import socketserver
import subprocess
import sys
import threading
import time
import unittest
from contextlib import suppress
from typing import NamedTuple
from unittest import mock
from urllib.parse import parse_qsl, urlsplit

from redleader_client import start_while_leading

TIMEOUT = 60


def wait_until(condition):
    deadline = time.monotonic() + TIMEOUT
    while not (result := condition()):
        assert time.monotonic() < deadline, "the condition never held"
        time.sleep(0.01)
    return result


def sidecar(url):
    return mock.patch.dict(os.environ, REDLEADER_URL=url)


def address_of(url):
    return urlsplit(url).hostname, urlsplit(url).port


def resign():
    subprocess.run(os.environ["RESIGN"], shell=True, check=True, capture_output=True, timeout=TIMEOUT)


def assert_safe(condition, description):
    """Fails with the text by which rules.rs recognises a safety violation."""
    if not condition:
        raise AssertionError(f"safety violation: {description}")


def idle(cancelled, token):
    cancelled.wait()


class Request(NamedTuple):
    at: float
    path: str
    parameters: dict
    closed: threading.Event


class Proxy(socketserver.ThreadingTCPServer):
    """Records the requests to a sidecar. If intercept(request, client) returns true, it does not forward one."""

    daemon_threads = True

    def __init__(self, url, intercept):
        super().__init__(("127.0.0.1", 0), None)
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self._upstream = address_of(url)
        self._intercept = intercept
        self._requests = []

    def requests(self, path):
        return [request for request in self._requests.copy() if request.path == path]

    def finish_request(self, client, _):
        head = client.recv(65536)
        if not head:
            return

        target = urlsplit(head.split()[1].decode())
        request = Request(time.monotonic(), target.path, dict(parse_qsl(target.query)), threading.Event())
        self._requests.append(request)
        with suppress(ConnectionError):
            if not self._intercept(request, client):
                self._forward(head, client)
        request.closed.set()

    def _forward(self, head, client):
        with socket.create_connection(self._upstream) as upstream:
            upstream.sendall(head)
            while client not in select.select([client, upstream], [], [])[0] and (data := upstream.recv(65536)):
                client.sendall(data)


class Case(unittest.TestCase):
    def setUp(self):
        # A process keeps its names, so each test has its own. Monitored work allows 64 characters.
        self.name = f"test-{hashlib.sha256(self.id().encode()).hexdigest()[:16]}"

    def enter(self, context):
        self.addCleanup(context.__exit__, None, None, None)
        return context.__enter__()

    def start_proxy(self, intercept=lambda request, client: False, variable="REDLEADER_URL"):
        """Starts a proxy for the sidecar in an environment variable, and replaces that variable."""
        proxy = self.enter(Proxy(os.environ[variable], intercept))
        threading.Thread(target=proxy.serve_forever, args=(0.05,)).start()
        self.addCleanup(proxy.shutdown)
        self.enter(mock.patch.dict(os.environ, {variable: proxy.url}))
        return proxy

    def start(self, task, name=None, **options):
        stop = start_while_leading(name or self.name, task, **options)
        self.addCleanup(stop)
        return stop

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
