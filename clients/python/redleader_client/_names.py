"""Gives each name to one process of the pod."""

import errno
import hashlib
import os
import socket
import sys
import threading

from ._log import warn
from ._process import ProcessState, state_of


class _Names(ProcessState):
    def __init__(self) -> None:
        self.lock = threading.RLock()
        # The bound sockets, indexed by the sidecar's port and the name.
        self.descriptors: dict[tuple[int, str], int] = {}

    def close_inherited(self) -> None:
        # The child would keep the names of a dead parent.
        for descriptor in self.descriptors.values():
            os.close(descriptor)


if hasattr(os, "register_at_fork"):
    # The lock keeps a child from inheriting a socket that is not recorded yet.
    os.register_at_fork(
        before=lambda: state_of(_Names).lock.acquire(),
        after_in_parent=lambda: state_of(_Names).lock.release(),
    )


def claim_name(port: int, name: str) -> bool:
    """Returns true if this process has the name, which it then keeps until it exits.

    Releasing it earlier would let a sibling repeat a short job. An abstract socket needs no writable file, spans the
    containers of a pod, and is freed by the kernel.
    """
    if sys.platform != "linux":
        warn("only Linux can keep work to one process, so every process of redleader's leader works")
        return True

    names = state_of(_Names)
    try:
        with names.lock:
            if (port, name) not in names.descriptors:
                with socket.socket(socket.AF_UNIX) as claim:
                    claim.bind(_address(port, name))
                    # The interpreter would close a socket object before the process has ended.
                    names.descriptors[port, name] = claim.detach()
    except OSError as error:
        if error.errno != errno.EADDRINUSE:
            warn(
                "cannot bind the abstract Unix socket for %r, so it cannot run: %r. Check the limit of open files "
                "and the container's security profile",
                name, error,
            )
        return False
    return True


def _address(port: int, name: str) -> str:
    # Never change this address: all versions in one pod must agree on it. The port separates two sidecars, and the host
    # is left out because it has several spellings.
    digest = hashlib.sha256(name.encode(errors="surrogatepass")).hexdigest()
    return f"\0redleader-work-{port}-{digest}"
