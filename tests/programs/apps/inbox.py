"""Python's single-threaded HTTP server, with a listen backlog of 5. Usage: inbox.py IP:PORT

It prints the target and the body of each request, and then works on it for 30 ms.
"""

import contextlib
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        print(self.path, body.decode(), flush=True)
        time.sleep(0.03)
        with contextlib.suppress(ConnectionError):
            self.wfile.write(b"HTTP/1.0 204 No Content\r\n\r\n")


class Server(HTTPServer):
    request_queue_size = 5


def main() -> None:
    host, port = sys.argv[1].rsplit(":", 1)
    Server((host, int(port)), Handler).serve_forever()


main()
