"""A WSGI app with a thread that hands over fast. It is also gunicorn's configuration file."""

from collections.abc import Callable

from idle import NAME, wait_in_thread
from redleader_client import start_while_leading


def post_worker_init(_: object) -> None:
    start_while_leading(NAME, wait_in_thread, fast_handover=True)


def app(_: object, start_response: Callable[[str, list[tuple[str, str]]], object]) -> list[bytes]:
    start_response("200 OK", [])
    return []
