"""Calls the PostgreSQL fence with psycopg 3 in autocommit mode. tests/it/library/fence/drivers.rs has the contract."""

from collections.abc import Iterator
from contextlib import contextmanager

import psycopg

TOKEN = 1


@contextmanager
def reported(name: str) -> Iterator[str]:
    try:
        yield name
    except psycopg.DatabaseError as error:
        print(name, error.sqlstate)


def fence_then_write(db: psycopg.Connection, name: str) -> None:
    db.execute("SELECT redleader_fence('job', %s)", [TOKEN])
    db.execute("INSERT INTO journal VALUES (%s)", [name])


with psycopg.connect(autocommit=True) as db:
    with reported("autocommit") as name:
        fence_then_write(db, name)

    with reported("transaction") as name, db.transaction():
        fence_then_write(db, name)

    with reported("savepoint") as name, db.transaction(), db.transaction():
        fence_then_write(db, name)

    with reported("pipeline") as name, db.pipeline():
        fence_then_write(db, name)

    with reported("statement") as name:
        db.execute("INSERT INTO journal SELECT %s FROM redleader_fence('job', %s)", [name, TOKEN])
