"""Runs each slot of a cron schedule once, and catches up on those that were due while nobody led."""

import logging
import os
import time
from datetime import datetime, timezone
from functools import lru_cache

import psycopg
from croniter import croniter

import fenced

# Each schedule needs its own name, and its own process.
NAME = os.environ.get("SCHEDULE_NAME", "report")
# In UTC. An optional sixth and last field has the seconds.
SCHEDULE = os.environ.get("SCHEDULE", "0 3 * * *")


def work(db: psycopg.Connection, slot: datetime) -> None:
    """Replace this with your work, for at most fenced.WORK_SECONDS. Only writes through `db` are fenced."""
    logging.info("begin slot %d", slot.timestamp())
    time.sleep(0.3)
    db.execute("INSERT INTO reports VALUES (%s)", (slot,))
    logging.info("end slot %d", slot.timestamp())


@lru_cache(maxsize=1)
def log_once(slot: datetime) -> None:
    logging.info("the next slot of %s is due at %s", NAME, slot)


def run_next_slot(db: psycopg.Connection) -> bool:
    # The database's clock decides, so the clocks of the replicas may differ. A new schedule begins now.
    db.execute("INSERT INTO schedules VALUES (%s, now()) ON CONFLICT DO NOTHING", (NAME,))
    [(finished, now)] = db.execute("SELECT finished, now() FROM schedules WHERE name = %s FOR UPDATE", (NAME,))
    slot = croniter(SCHEDULE, finished.astimezone(timezone.utc)).get_next(datetime)
    log_once(slot)
    if slot > now:
        return False

    # The transaction is idle while the work computes or calls other services.
    db.execute(f"SET LOCAL idle_in_transaction_session_timeout = '{fenced.WORK_SECONDS}s'")
    work(db, slot)
    db.execute("UPDATE schedules SET finished = %s WHERE name = %s", (slot, NAME))
    return True


def main() -> None:
    if not croniter.is_valid(SCHEDULE):
        raise SystemExit("SCHEDULE must be a cron expression, such as '0 3 * * *'")
    fenced.run(NAME, run_next_slot, fenced.WORK_SECONDS)


if __name__ == "__main__":
    main()
