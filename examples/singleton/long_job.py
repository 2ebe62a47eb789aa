"""Works through the table `jobs` one step at a time, so that any leader resumes where the last one stopped."""

import logging
import time

import psycopg

import fenced


def work(db: psycopg.Connection, job: int, step: int) -> None:
    """Replace this with one step of your job, such as a batch of rows, for about a second.

    Only writes through `db` are fenced.
    """
    logging.info("begin step %d of job %d", step, job)
    time.sleep(0.3)
    db.execute("INSERT INTO batches VALUES (%s, %s)", (job, step))
    logging.info("end step %d of job %d", step, job)


def run_next_step(db: psycopg.Connection) -> bool:
    # Read the progress for each step, because another replica may have led since the last one.
    row = db.execute("SELECT id, finished FROM jobs WHERE finished < steps ORDER BY id LIMIT 1 FOR UPDATE").fetchone()
    if row is None:
        return False

    job, finished = row
    work(db, job, finished + 1)
    db.execute("UPDATE jobs SET finished = finished + 1 WHERE id = %s", (job,))
    return True


if __name__ == "__main__":
    fenced.run("jobs", run_next_step)
