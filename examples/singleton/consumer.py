"""Handles the messages of a Redis stream in order, one at a time, and only on the leader."""

import json
import logging
import os
import threading
import time
from typing import Any

import redis
import requests

import leader

STREAM = "orders"
GROUP = "billing"
# All replicas use one name, so a successor gets the messages that its predecessor has not acknowledged.
CONSUMER = "leader"


def work(message_id: str, fields: dict[str, str], token: int) -> None:
    """Replace this with your work, for at most leader.UNIT_SECONDS. After a crash, it gets the last message again."""
    logging.info("begin message %s with %s under token %d", message_id, fields, token)
    time.sleep(0.3)
    logging.info("end message %s", message_id)


def follow(awake: threading.Event) -> None:
    """Keeps `awake` set while the sidecar's events say that this replica leads. They repeat at each extend."""
    sidecar = leader.session()
    while True:
        try:
            # The sidecar sends something at least every 15 s, whatever the TTL.
            with sidecar.get(f"{leader.URL}/leader/stream?for=0s", stream=True, timeout=(1, 20)) as events:
                events.raise_for_status()
                for line in events.iter_lines():
                    if not line.startswith(b"data:"):
                        continue
                    if json.loads(line.removeprefix(b"data:"))["leading"]:
                        awake.set()
                    else:
                        awake.clear()
        except (requests.RequestException, ValueError) as error:
            leader.warn("no redleader sidecar sends events. Start it, or correct REDLEADER_URL: %s", error)
        awake.clear()
        time.sleep(1)


def handle_next(queue: redis.Redis) -> None:
    reply: Any = queue.xreadgroup(GROUP, CONSUMER, {STREAM: "0"}, count=1)
    [(_, pending)] = reply
    if not pending:
        # This only makes a new message pending, so the oldest one always comes first.
        queue.xreadgroup(GROUP, CONSUMER, {STREAM: ">"}, count=1, block=1000)
        return

    # An event promises nothing, and a hung sidecar sends none, so ask before each message.
    token = leader.token()
    if token is None:
        time.sleep(0.1)
        return

    [(message_id, fields)] = pending
    if fields:
        work(message_id, fields, token)
    else:
        logging.warning("message %s was trimmed or deleted before it was handled", message_id)
    queue.xack(STREAM, GROUP, message_id)


def connect() -> redis.Redis:
    # Bytes that are not UTF-8 reach `work` too, where `text.encode(errors="surrogateescape")` restores them.
    url = os.environ["QUEUE_URL"]
    queue = redis.Redis.from_url(url, decode_responses=True, encoding_errors="surrogateescape", socket_timeout=5)
    try:
        queue.xgroup_create(STREAM, GROUP, id="0", mkstream=True)
    except redis.ResponseError as error:
        if "BUSYGROUP" not in str(error):
            raise
    return queue


def main() -> None:
    leader.set_up()
    queue = connect()
    awake = threading.Event()
    threading.Thread(target=follow, args=(awake,), daemon=True).start()
    while not leader.is_stopping:
        if awake.wait(timeout=0.5):
            handle_next(queue)


if __name__ == "__main__":
    main()
