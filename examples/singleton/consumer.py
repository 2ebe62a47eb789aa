"""Handles the messages of a Redis stream in order, one at a time, and only on the leader."""

import logging
import os
import time
from typing import Any

import redis

import leader

STREAM = "orders"
GROUP = "billing"
# All replicas use one name, so a successor gets the messages that its predecessor has not acknowledged.
CONSUMER = "leader"
# An alert fires if one message takes longer.
STALL_SECONDS = 60


def work(message_id: str, fields: dict[str, str], token: int) -> None:
    """Replace this with your work. If a crash or a handover cuts it short, the next leader gets the message again."""
    logging.info("begin message %s with %s under token %d", message_id, fields, token)
    time.sleep(0.3)
    logging.info("end message %s", message_id)


def handle_next(queue: redis.Redis, token: int) -> bool:
    reply: Any = queue.xreadgroup(GROUP, CONSUMER, {STREAM: "0"}, count=1)
    [(_, pending)] = reply
    if not pending:
        # This only makes a new message pending, so the oldest one always comes first.
        # A handover waits for this read, so keep it short.
        queue.xreadgroup(GROUP, CONSUMER, {STREAM: ">"}, count=1, block=200)
        return True

    [(message_id, fields)] = pending
    if fields:
        work(message_id, fields, token)
    else:
        logging.warning("message %s was trimmed or deleted before it was handled", message_id)
    queue.xack(STREAM, GROUP, message_id)
    return True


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
    queue = connect()
    leader.run(STREAM, lambda token: handle_next(queue, token), STALL_SECONDS)


if __name__ == "__main__":
    main()
