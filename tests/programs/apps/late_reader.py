"""A server that answers an upload at once, reads it with a lag, and dies at SIGTERM. Usage: late_reader.py IP:PORT

It prints the size of each body that it has read.
"""

import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.wfile.write(b"HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n")
        first = self.rfile.read(1)
        time.sleep(0.2)
        print(len(first + self.rfile.read(int(self.headers["Content-Length"]) - 1)), flush=True)


def main() -> None:
    host, port = sys.argv[1].rsplit(":", 1)
    HTTPServer((host, int(port)), Handler).serve_forever()


main()
