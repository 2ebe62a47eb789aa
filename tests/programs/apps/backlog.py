"""Python's single-threaded HTTP server, for the requests of server.go. Usage: backlog.py IP:PORT

Its listen backlog is the environment variable BACKLOG. It opens its port after OPEN_MS, and each request takes WORK_MS.
"""

import os
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import parse_qs, urlsplit


def seconds(variable: str) -> float:
    return float(os.environ.get(variable, "0")) / 1000


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        size = len(self.rfile.read(int(self.headers["Content-Length"])))
        time.sleep(seconds("WORK_MS"))
        body = f"{parse_qs(urlsplit(self.path).query)['id'][0]} {size}".encode()
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


class Server(HTTPServer):
    request_queue_size = int(os.environ["BACKLOG"])


def main() -> None:
    host, port = sys.argv[1].rsplit(":", 1)
    time.sleep(seconds("OPEN_MS"))
    Server((host, int(port)), Handler).serve_forever()


main()
