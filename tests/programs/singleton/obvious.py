"""The obvious and wrong versions of examples/singleton, which the same checks must reject."""

import logging
import sys
import time

from redleader_client import leader_token

import consumer
import leader
import slow_consumer


def work(number: int) -> None:
    logging.info("begin unit %d", number)
    time.sleep(0.3)
    logging.info("end unit %d", number)


def check_at_each_tick() -> None:
    while True:
        tick = int(time.time()) + 1
        time.sleep(max(0, tick - time.time()))
        if leader_token("obvious") is not None:
            work(tick)


def check_once_for_the_whole_job() -> None:
    while leader_token("obvious") is None:
        time.sleep(0.5)
    for step in range(1000):
        work(step)


def check_before_each_message() -> None:
    consumer.work = slow_consumer.work
    queue = consumer.connect()
    while True:
        if token := leader_token("obvious"):
            consumer.handle_next(queue, token)
        else:
            time.sleep(0.1)


PROGRAMS = {
    "schedule": check_at_each_tick,
    "long_job": check_once_for_the_whole_job,
    "consumer": check_before_each_message,
}

leader.set_up_logging()
PROGRAMS[sys.argv[1]]()
