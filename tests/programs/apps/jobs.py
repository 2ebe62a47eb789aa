"""A Celery app, whose worker queues three jobs when it is ready. BROKER_URL names a Redis server.

A job adds an entry to the list "started", waits for an entry in the list "proceed", and adds one to "finished".
"""

# Only `make soak` installs Celery, which has no type hints.
import io
import os
import sys

from celery import Celery  # type: ignore
from celery.signals import worker_ready  # type: ignore
from redis import Redis  # type: ignore

JOBS = 3
app = Celery(broker=os.environ["BROKER_URL"])

# The wrapper logs to the same stderr. With line buffering, Celery writes a line and its end separately, and an event
# between the two would not be valid JSON.
assert isinstance(sys.__stderr__, io.TextIOWrapper)
sys.__stderr__.reconfigure(line_buffering=False, write_through=False)


def work() -> None:
    database = Redis.from_url(os.environ["BROKER_URL"])
    database.rpush("started", os.getpid())
    database.blpop(["proceed"])
    database.rpush("finished", os.getpid())


def queue_jobs(**_: object) -> None:
    for _job in range(JOBS):
        task.delay()


task = app.task(work)
worker_ready.connect(queue_jobs)
