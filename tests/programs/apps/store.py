"""An HTTP server that acknowledges writes from memory, and saves them when it gets SIGTERM or SIGQUIT.

Usage: store.py IP:PORT DESTINATION SAVE_MS. The destination is a file, or the Unix socket of a Redis server.
It answers and logs requests like server.go. At the signal it closes its port, waits SAVE_MS, and saves.
A second signal ends it without saving, as it does a Node.js app that uses `process.once`.

On stderr it logs "ready", "saved", and "signal NAME from parent" or "signal NAME from other". The sender reveals a
duplicate even if the kernel has merged two pending signals.
"""

import os
import signal
import socket
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from socketserver import TCPServer
from typing import TextIO
from urllib.parse import parse_qs, urlsplit

STOP_SIGNALS = {signal.SIGTERM, signal.SIGQUIT}
writes: list[str] = []


def log(line: str, stream: TextIO = sys.stderr) -> None:
    # One system call keeps the lines of several threads apart.
    os.write(stream.fileno(), f"{line}\n".encode())


def log_signal(received: signal.struct_siginfo) -> None:
    sender = "parent" if received.si_pid == os.getppid() else "other"
    log(f"signal {signal.Signals(received.si_signo).name} from {sender}")


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        [key] = parse_qs(urlsplit(self.path).query)["id"]
        token = self.headers.get("Redleader-Token", "0")
        log(f"start {key} {token} {time.time_ns() // 1000}", sys.stdout)
        size = len(self.rfile.read(int(self.headers["Content-Length"])))
        writes.append(key)
        log(f"end {key} {token} {time.time_ns() // 1000}", sys.stdout)
        body = f"{key} {size}".encode()
        self.send_response_only(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Server(ThreadingHTTPServer):
    # The requests that the proxy has held arrive at once.
    request_queue_size = 512

    def server_bind(self) -> None:
        # HTTPServer would look up the host's name.
        TCPServer.server_bind(self)

    def handle_error(self, request: object, client_address: object) -> None:
        # The proxy closes idle connections with a reset.
        if not isinstance(sys.exc_info()[1], ConnectionResetError):
            log(f"error {sys.exc_info()[1]!r}")

    def accept_until_closed(self) -> None:
        try:
            while True:
                self.process_request(*self.get_request())
        except OSError:
            return


def save(destination: Path) -> None:
    if destination.suffix != ".sock":
        with destination.open("a") as file:
            file.writelines(f"{key}\n" for key in writes)
        return
    with socket.socket(socket.AF_UNIX) as database:
        database.connect(str(destination))
        database.sendall(f"RPUSH writes - {' '.join(writes)}\r\n".encode())
        if not database.recv(64).startswith(b":"):
            sys.exit("the database has rejected the writes")


def main() -> None:
    address, destination, save_ms = sys.argv[1:]
    host, port = address.split(":")
    signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
    server = Server((host, int(port)), Handler)
    threading.Thread(target=server.accept_until_closed, daemon=True).start()
    log("ready")
    log_signal(signal.sigwaitinfo(STOP_SIGNALS))
    server.socket.shutdown(socket.SHUT_RDWR)
    if second := signal.sigtimedwait(STOP_SIGNALS, int(save_ms) / 1000):
        log_signal(second)
        sys.exit(128 + second.si_signo)
    save(Path(destination))
    log("saved")


main()
