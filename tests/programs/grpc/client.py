"""The Python version of `app call` in tests/programs/proxy-app. Usage: client.py keep|cancel|wait ADDRESS...

With `wait`, calls wait for a ready channel.
"""

import itertools
import sys
import threading
import time

import grpc  # type: ignore


def call_repeatedly(channel: grpc.Channel, caller: str, cancels: bool, waits: bool) -> None:
    work = channel.unary_unary("/test.Worker/Work")
    for count in itertools.count(1):
        padding = "~" * 20_000 if count % 5 == 0 else ""
        filler = "x" * 100_000 if count % 7 == 0 else ""
        is_cancelled = cancels and count % 2 == 0
        name = f"{caller}{'.cancelled' if is_cancelled else ''}-{count}-{time.time_ns() // 1000}"
        request = f"{name} {300 if is_cancelled else count * 7 % 21} {filler}"
        call = work.future(request.encode(), timeout=30, metadata=[("padding", padding)], wait_for_ready=waits)
        if is_cancelled:
            time.sleep(0.02)
            call.cancel()
        try:
            is_answered = call.result() == name.encode() and dict(call.trailing_metadata())["padding"] == padding
            outcome = "200 " if is_answered else "0 wrong answer"
        except grpc.FutureCancelledError:
            outcome = "200 "
        except grpc.RpcError:
            outcome = f"0 {call.code()} {call.details()!r}"
        sys.stdout.write(f"{name} {outcome}\n")
        sys.stdout.flush()
        time.sleep(0.01)


def main() -> None:
    mode, *addresses = sys.argv[1:]
    options = [("grpc.enable_http_proxy", 0), ("grpc.max_metadata_size", 1 << 20)]
    for route, address in enumerate(addresses):
        channel = grpc.insecure_channel(address, options)
        for caller in range(3):
            arguments = (channel, f"python.{route}.{caller}", mode == "cancel" and caller == 0, mode == "wait")
            threading.Thread(target=call_repeatedly, args=arguments).start()
    threading.Event().wait()


main()
