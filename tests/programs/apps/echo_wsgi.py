"""The WSGI version of echo.go, for gunicorn and uWSGI, with the same query and log."""

import hashlib
import json
import os
from collections.abc import Callable, Iterator
from http import HTTPStatus
from typing import Any
from urllib.parse import parse_qsl

Environment = dict[str, Any]
StartResponse = Callable[[str, list[tuple[str, str]]], object]


def report(environment: Environment, **fields: object) -> None:
    # uWSGI redirects `sys.stdout` to standard error.
    os.write(1, json.dumps({"id": environment.get("HTTP_X_ID"), **fields}).encode() + b"\n")


def report_head(environment: Environment) -> None:
    headers = [
        (name.removeprefix("HTTP_").replace("_", "-"), value)
        for name, value in environment.items()
        if name.startswith(("HTTP_", "CONTENT_"))
    ]
    line = "{REQUEST_METHOD} {PATH_INFO}?{QUERY_STRING} {SERVER_PROTOCOL}".format_map(environment)
    report(environment, line=line, headers=headers)


def read_body(environment: Environment) -> str:
    """Returns the digest of the request's body, or "broken"."""
    try:
        upload = environment["wsgi.input"].read()
    except OSError:
        return "broken"
    # gunicorn returns a short body without an error.
    is_short = len(upload) < int(environment.get("CONTENT_LENGTH") or 0)
    return "broken" if is_short else hashlib.sha256(upload).hexdigest()


def application(environment: Environment, start_response: StartResponse) -> Iterator[bytes]:
    query = dict(parse_qsl(environment["QUERY_STRING"]))
    report_head(environment)
    if query["end"] == "early":
        report(environment, body="unread")
        start_response("413 Content Too Large", [("Content-Length", "9")])
        yield b"too large"
        return
    report(environment, body=read_body(environment))
    # An exception is the only way in which a WSGI app can abort. gunicorn answers it with 500 if it still can.
    if query["end"] == "close-before-head":
        raise RuntimeError("aborted before the head")
    status = HTTPStatus(int(query["status"]))
    size = int(query["size"])
    headers = [("Set-Cookie", "b=2"), ("Set-Cookie", "a=1")]
    if query["framing"] == "length":
        headers.append(("Content-Length", str(size)))
    start_response(f"{status.value} {status.phrase}", headers)
    if environment["REQUEST_METHOD"] == "HEAD":
        return
    body = (b"0123456789abcdefg" * (size // 17 + 1))[:size]
    yield body[: size // 2]
    if query["end"] == "close-in-body":
        raise RuntimeError("aborted in the body")
    yield body[size // 2 :]
