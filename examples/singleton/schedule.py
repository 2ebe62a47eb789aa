"""Runs each slot of a cron schedule once, and catches up on those that were due while nobody led."""

import logging
import os
import time
from datetime import datetime, timezone

import psycopg
from croniter import croniter

import fenced

NAME = "report"
# In UTC. An optional sixth field has the seconds.
SCHEDULE = os.environ.get("SCHEDULE", "0 3 * * *")


def work(db: psycopg.Connection, slot: datetime) -> None:
    """Replace this with your work, for at most leader.UNIT_SECONDS."""
    logging.info("begin slot %d", slot.timestamp())
    time.sleep(0.3)
    db.execute("INSERT INTO reports VALUES (%s)", (slot,))
    logging.info("end slot %d", slot.timestamp())


def run_next_slot(db: psycopg.Connection) -> bool:
    # The database's clock decides, so the clocks of the replicas may differ. A new schedule begins now.
    db.execute("INSERT INTO schedules VALUES (%s, now()) ON CONFLICT DO NOTHING", (NAME,))
    [(finished, now)] = db.execute("SELECT finished, now() FROM schedules WHERE name = %s FOR UPDATE", (NAME,))
    slot = croniter(SCHEDULE, finished.astimezone(timezone.utc)).get_next(datetime)
    if slot > now:
        return False

    work(db, slot)
    db.execute("UPDATE schedules SET finished = %s WHERE name = %s", (slot, NAME))
    return True


if __name__ == "__main__":
    if not croniter.is_valid(SCHEDULE):
        raise SystemExit("SCHEDULE must be a cron expression, such as '0 3 * * *'")
    fenced.run(NAME, run_next_slot)
