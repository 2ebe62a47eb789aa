"""The Tornado version of echo.go, with the same argument, query and log."""

import asyncio
import hashlib
import json
import sys

import tornado.web


@tornado.web.stream_request_body
class Echo(tornado.web.RequestHandler):
    def report(self, **fields: object) -> None:
        print(json.dumps({"id": self.request.headers.get("X-Id"), **fields}), flush=True)

    def prepare(self) -> None:
        request = self.request
        self.digest = hashlib.sha256()
        self.report(line=f"{request.method} {request.uri} {request.version}", headers=list(request.headers.get_all()))
        self.is_reading = self.get_query_argument("end") != "early"
        if not self.is_reading:
            self.report(body="unread")
            self.set_status(413)
            self.finish("too large")

    def data_received(self, chunk: bytes) -> None:
        self.digest.update(chunk)

    def on_connection_close(self) -> None:
        if self.is_reading:
            self.report(body="broken")
        super().on_connection_close()

    async def get(self) -> None:
        self.is_reading = False
        self.report(body=self.digest.hexdigest())
        end = self.get_query_argument("end")
        if end == "close-before-head":
            self.detach().close()
            return
        size = int(self.get_query_arguments("size")[0])
        body = (b"0123456789abcdefg" * (size // 17 + 1))[:size]
        self.set_status(int(self.get_query_arguments("status")[0]))
        self.add_header("Set-Cookie", "b=2")
        self.add_header("Set-Cookie", "a=1")
        if self.get_query_argument("framing") == "length":
            self.set_header("Content-Length", size)
        if not body:
            return
        self.write(body[: size // 2])
        await self.flush()
        if end == "close-in-body":
            self.detach().close()
            return
        self.write(body[size // 2 :])

    head = post = put = delete = options = get


async def main() -> None:
    host, port = sys.argv[1].split(":")
    tornado.web.Application([(".*", Echo)]).listen(int(port), host)
    await asyncio.Event().wait()


asyncio.run(main())
