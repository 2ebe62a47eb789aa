"""examples/singleton/consumer.py, with a `work` that outlasts the validity."""

import logging

import consumer
from heartbeat import work_for


def work(message_id: str, fields: dict[str, str], token: int) -> None:
    logging.info("begin message %s", message_id)
    work_for(6)
    logging.info("end message %s", message_id)


if __name__ == "__main__":
    consumer.work = work
    consumer.main()
