"""The hypercorn version of `app work` in tests/programs/proxy-app, without a gRPC library.

Usage: asgi_server.py ADDRESS
"""

import asyncio
import sys
import time
from typing import Any

from hypercorn.asyncio import serve  # type: ignore
from hypercorn.config import Config  # type: ignore

# A gRPC message follows a compression flag and its length.
PREFIX_BYTES = 5


async def work(scope: Any, receive: Any, send: Any) -> None:
    if scope["type"] != "http":
        return
    body, has_more = b"", True
    while has_more:
        event = await receive()
        if event["type"] == "http.disconnect":
            return
        body, has_more = body + event["body"], event["more_body"]
    name, milliseconds, _ = body[PREFIX_BYTES:].decode().split(" ")
    print("start", name, 0, time.time_ns() // 1000, flush=True)
    await asyncio.sleep(int(milliseconds) / 1000)
    print("end", name, 0, time.time_ns() // 1000, flush=True)

    headers = [(b"content-type", b"application/grpc")]
    trailers = [(b"grpc-status", b"0"), (b"padding", dict(scope["headers"])[b"padding"])]
    await send({"type": "http.response.start", "status": 200, "headers": headers, "trailers": True})
    await send({"type": "http.response.body", "body": len(name).to_bytes(PREFIX_BYTES, "big") + name.encode()})
    await send({"type": "http.response.trailers", "headers": trailers})


# By default, hypercorn closes a connection after 1,000 requests, and drops its open calls.
config = Config.from_mapping(bind=[sys.argv[1]], keep_alive_max_requests=sys.maxsize)
asyncio.run(serve(work, config, mode="asgi"))
