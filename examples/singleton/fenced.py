"""Runs units of work on the leader, each in one PostgreSQL transaction behind the SQL fence."""

import logging
import os
import time
from collections.abc import Callable

import psycopg

import leader


def run(name: str, unit: Callable[[psycopg.Connection], bool]) -> None:
    """Calls `unit` until SIGTERM, and pauses whenever it returns False because nothing is due.

    The fence stores the token under `name`, so no app with another lock may use the same one.
    """
    leader.set_up()
    with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as db:
        # A successor waits for the open transaction of a former leader, whose host may be lost.
        db.execute(f"SET idle_in_transaction_session_timeout = '{10 * leader.UNIT_SECONDS}s'")

        while not leader.is_stopping:
            has_worked = False
            if (token := leader.token()) is not None:
                try:
                    with db.transaction():
                        db.execute("SELECT redleader_fence(%s, %s)", (name, token))
                        has_worked = unit(db)
                except psycopg.Error as error:
                    if error.sqlstate != "RL001":
                        raise
                    logging.warning("a later leader has taken over: %s", error)

            if not has_worked:
                time.sleep(0.5)
