"""The grpcio version of `app work` in tests/programs/proxy-app. Usage: server.py ADDRESS

The time of a call whose ID contains `.expiring` counts from its sending, so that it ends a fixed time after its
deadline however long it was on its way.
"""

import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import grpc  # type: ignore


def log(event: str, name: str) -> None:
    os.write(sys.stdout.fileno(), f"{event} {name} 0 {time.time_ns() // 1000}\n".encode())


def work(request: bytes, context: grpc.ServicerContext) -> bytes:
    name, milliseconds, _ = request.decode().split(" ")
    elapsed = time.time() - int(name.rsplit("-", 1)[1]) / 1e6 if ".expiring" in name else 0
    log("start", name)
    time.sleep(max(0, int(milliseconds) / 1000 - elapsed))
    log("end", name)
    context.set_trailing_metadata([("padding", dict(context.invocation_metadata()).get("padding", ""))])
    return name.encode()


def main() -> None:
    service = grpc.method_handlers_generic_handler("test.Worker", {"Work": grpc.unary_unary_rpc_method_handler(work)})
    server = grpc.server(ThreadPoolExecutor(32), [service], options=[("grpc.max_metadata_size", 1 << 20)])
    server.add_insecure_port(sys.argv[1])
    server.start()
    server.wait_for_termination()


main()
