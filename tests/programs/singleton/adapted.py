"""adapted.py SECONDS [LIMIT]: examples/singleton/schedule.py, with a `work` that takes this long without a query."""

import logging
import sys
from datetime import datetime

import psycopg

import fenced
import schedule
from heartbeat import work_for


def work(db: psycopg.Connection, slot: datetime) -> None:
    logging.info("begin slot %d", slot.timestamp())
    work_for(int(sys.argv[1]))
    db.execute("INSERT INTO reports VALUES (%s)", (slot,))
    logging.info("end slot %d", slot.timestamp())


schedule.work = work
if len(sys.argv) > 2:
    fenced.WORK_SECONDS = int(sys.argv[2])
schedule.main()
