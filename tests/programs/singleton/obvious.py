"""The obvious and wrong versions of examples/singleton, which the same checks must reject."""

import logging
import sys
import threading
import time
from typing import Any

import consumer
import leader


def work(number: int) -> None:
    logging.info("begin unit %d", number)
    time.sleep(0.3)
    logging.info("end unit %d", number)


def check_at_each_tick() -> None:
    while True:
        tick = int(time.time()) + 1
        time.sleep(max(0, tick - time.time()))
        if leader.token() is not None:
            work(tick)


def check_once_for_the_whole_job() -> None:
    while leader.token() is None:
        time.sleep(0.5)
    for step in range(1000):
        work(step)


def trust_the_stream() -> None:
    queue = consumer.connect()
    awake = threading.Event()
    threading.Thread(target=consumer.follow, args=(awake,), daemon=True).start()
    while awake.wait():
        reply: Any = queue.xreadgroup(consumer.GROUP, consumer.CONSUMER, {consumer.STREAM: ">"}, count=1, block=1000)
        for _, [(message_id, fields)] in reply:
            consumer.work(message_id, fields, token=0)
            queue.xack(consumer.STREAM, consumer.GROUP, message_id)


leader.set_up()
{"schedule": check_at_each_tick, "long_job": check_once_for_the_whole_job, "consumer": trust_the_stream}[sys.argv[1]]()
