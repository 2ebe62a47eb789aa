"""Runs work in one process of the pod that the redleader sidecar has elected.

Each piece of work has a name. The name belongs to the first process of the pod that uses it, until that process exits.
That process works while the sidecar at REDLEADER_URL reports that the pod leads.
"""

import _thread
import asyncio
import atexit
import errno
import hashlib
import inspect
import json
import logging
import math
import os
import re
import select
import socket
import sys
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, closing
from http.client import HTTPConnection, HTTPException
from typing import NamedTuple

__all__ = ["async_while_leading", "leader_token", "start_while_leading", "while_leading"]

_DEFAULT_URL = "http://127.0.0.1:9797"
_URL = re.compile(r"http://(?P<host>[\w.-]+|\[[0-9a-f:.]+\])(:(?P<port>\d{1,5}))?/*", re.ASCII | re.IGNORECASE)
_MAX_RESPONSE_BYTES = 1 << 20

# All times are in seconds.
_REQUEST_TIMEOUT = 1.0
_WARNING_INTERVAL = 60.0
_TICK = 0.05
_ASK_INTERVAL = 0.25
_CALL_INTERVAL = 1.0
# The validity that a task asks for, and the time in which it must end after its cancellation.
_TASK_VALIDITY = 4.0
_STOP_TIME = 1.0
# Two ticks are reserved for noticing the end of the validity, and for the exit.
_EXIT_TIME = 2 * _TICK
# A call begins only with this much validity, so that it is not cancelled at once.
_START_VALIDITY = 2 * _STOP_TIME + _EXIT_TIME

_logger = logging.getLogger(__name__)


def leader_token(name: str, *, seconds: float = 1) -> int | None:
    """Returns the fencing token if this process may do the named work for so many seconds, or else None.

    No other replica is elected within that time. The sidecar's TTL must be at least 2 * (seconds + 1), so its default
    allows 3. The call blocks for a second if the sidecar hangs.

    The first call takes the name for this process, so call it only where the work runs.
    """
    if isinstance(seconds, bool) or not isinstance(seconds, (int, float)):
        raise TypeError(f"seconds must be a number, not {type(seconds).__name__}")
    if not 0 <= seconds < math.inf:
        raise ValueError(f"seconds must be the duration of the work, such as 1, not {seconds}")

    validity = seconds + _REQUEST_TIMEOUT
    answer = _Work(name).ask(validity, needed=validity)
    if answer is None or answer.token is None or not answer.is_sufficient:
        return None

    # The validity counts from before the request, which may have been slow.
    return answer.token if answer.valid_until - time.monotonic() >= seconds else None


def while_leading(name: str, task: Callable[[threading.Event, int], object], stop: threading.Event) -> None:
    """Calls task(cancelled, token) in this thread whenever this process may work, until stop is set and the task ends.

    The event cancelled is set before another replica can lead. The task must then end within a second, or the whole
    process exits, so sleep with cancelled.wait(). Returning or raising also sets cancelled, and asks for another call.
    At most one call begins each second. SystemExit and KeyboardInterrupt end this function.

    Subprocesses, and C calls that hold the GIL, need redleader's process wrapper.
    """
    _check_blocking_task(task)
    if not hasattr(stop, "is_set"):
        raise TypeError(f"stop must be a threading.Event, not {type(stop).__name__}")

    _call_repeatedly(_Supervisor(name, stop), task, logged=Exception)


def start_while_leading(name: str, task: Callable[[threading.Event, int], object]) -> Callable[[], None]:
    """Runs while_leading in a daemon thread, and returns a function that stops it.

    That function cancels the task, and waits a second at most. The exit of the interpreter does the same. Start the
    thread in a server's worker, and not at import, because it does not survive a fork.
    """
    _check_blocking_task(task)

    # SystemExit would end only the thread, silently, while this process kept the name.
    supervisor = _Supervisor(name, threading.Event())
    _start_thread(_call_repeatedly, supervisor, task, BaseException)

    def stop() -> None:
        _stop_all([supervisor])

    return stop


@asynccontextmanager
async def async_while_leading(name: str, task: Callable[[int], Awaitable[object]]) -> AsyncIterator[None]:
    """Awaits task(token) in the background whenever this process may work, for as long as the block runs.

    The task is cancelled before another replica can lead. It must then end within a second, or the whole process exits,
    as it does if the event loop is blocked. Returning or raising asks for another call, at most once a second. The end
    of the block cancels the task, and waits a second at most.

    A cancellation does not stop asyncio.to_thread, so blocking work needs start_while_leading.
    """
    if not callable(task):
        raise TypeError("task must be an async def that takes the token: pass the function, and do not call it")

    supervisor = _Supervisor(name, threading.Event())
    calls = asyncio.create_task(_await_repeatedly(supervisor, task))
    calls.add_done_callback(lambda _: supervisor.close())
    try:
        yield
    finally:
        supervisor.stop.set()
        await asyncio.wait([calls], timeout=_STOP_TIME)


# The state of a process


class _Process:
    """The state that a forked child must not share with its parent."""

    def __init__(self) -> None:
        self.lock = threading.RLock()
        # These two are indexed by _Work.address.
        self.bound_descriptors: dict[str, int] = {}
        self.supervisors: dict[str, _Supervisor] = {}
        # The time of each kind of warning, indexed by its format string.
        self.warned_at: dict[str, float] = {}


_processes: dict[int, _Process] = {}


def _this_process() -> _Process:
    """Returns the state of this process, and closes inherited sockets, which would keep a dead parent's names.

    The process ID reveals a fork even under uWSGI, which forks without Python's hooks.
    """
    pid = os.getpid()
    for other_pid in _processes.copy():
        if other_pid != pid and (parent := _processes.pop(other_pid, None)):
            for descriptor in parent.bound_descriptors.values():
                os.close(descriptor)

    return _processes.setdefault(pid, _Process())


if hasattr(os, "register_at_fork"):
    # The lock keeps a child from inheriting a socket that is not recorded yet.
    os.register_at_fork(
        before=lambda: _this_process().lock.acquire(),
        after_in_parent=lambda: _this_process().lock.release(),
        after_in_child=_this_process,
    )


def _warn(message: str, *arguments: object) -> None:
    """Logs each kind of warning at most once a minute."""
    process = _this_process()
    now = time.monotonic()
    with process.lock:
        if now - process.warned_at.get(message, -math.inf) < _WARNING_INTERVAL:
            return
        process.warned_at[message] = now

    _logger.warning(message, *arguments)


# The sidecar, and the names


class _Sidecar(NamedTuple):
    host: str
    port: int


class _Answer(NamedTuple):
    # None unless this replica leads.
    token: int | None
    # No other replica is elected before this value of time.monotonic().
    valid_until: float
    # True if the sidecar has reported all the validity that the work needs.
    is_sufficient: bool


_NOT_LEADING = _Answer(None, -math.inf, False)
_ALWAYS_LEADING = _Answer(1, math.inf, True)


def _find_sidecar() -> _Sidecar | None:
    """Parses REDLEADER_URL, and returns None for the value `none`."""
    url = os.environ.get("REDLEADER_URL", "").strip() or _DEFAULT_URL
    # A template that lacks a value prints `None`, which must not turn off the election.
    if url == "none":
        return None

    match = _URL.fullmatch(url)
    port = int(match["port"] or 80) if match else 0
    if match is None or not 0 < port < 65536:
        # The value is not quoted, because it may be a Redis URL with a password.
        raise ValueError(
            f"REDLEADER_URL must be the address of the redleader sidecar without a path, such as {_DEFAULT_URL}, "
            "or `none` to work without an election"
        )
    return _Sidecar(match["host"].strip("[]"), port)


def _request(sidecar: _Sidecar, validity_ms: int) -> tuple[int | None, int]:
    """Returns the token if this replica leads, and the reported validity in milliseconds."""
    # Unlike urllib, this client ignores http_proxy and follows no redirect.
    with closing(HTTPConnection(sidecar.host, sidecar.port, timeout=_REQUEST_TIMEOUT)) as connection:
        connection.request("GET", f"/leader?for={validity_ms}ms")
        with connection.getresponse() as response:
            if response.status != 200:
                raise ValueError(f"/leader has returned the status {response.status}")
            status = json.loads(response.read(_MAX_RESPONSE_BYTES))

    match status:
        case {"leading": True, "token": int(token), "validForMs": int(valid_for_ms)}:
            return token, valid_for_ms
        case {"leading": False}:
            return None, 0
    raise ValueError("the response to /leader is not redleader's")


class _Work:
    """A named piece of work, which one process of the leader's pod may do."""

    def __init__(self, name: str) -> None:
        if not isinstance(name, str):
            raise TypeError(f'name must be a string that identifies the work, such as "report", not {name!r}')
        if not name:
            raise ValueError('name must not be empty: use a constant that identifies the work, such as "report"')

        self.name = name
        self.sidecar = _find_sidecar()

        # Never change this address: all versions in one pod must agree on it. The port separates two sidecars, and the
        # host is left out because it has several spellings.
        port = self.sidecar.port if self.sidecar else 0
        digest = hashlib.sha256(name.encode(errors="surrogatepass")).hexdigest()
        self.address = f"\0redleader-work-{port}-{digest}"

    def ask(self, validity: float, needed: float) -> _Answer | None:
        """Asks the sidecar for a validity, if this process has the name. Returns None if no sidecar answers."""
        if self.sidecar is None:
            _warn("REDLEADER_URL is `none`, so every process works without an election: never use that in production")
            return _ALWAYS_LEADING
        if not self._claim_name():
            return _NOT_LEADING

        sent = time.monotonic()
        try:
            token, valid_for_ms = _request(self.sidecar, math.ceil(validity * 1000))
        except (OSError, HTTPException, ValueError) as error:
            _warn(
                "no redleader sidecar answers at %s, port %d, so %r cannot run: %r. Start the sidecar or correct "
                "REDLEADER_URL; on a laptop or in unit tests, set REDLEADER_URL=none",
                self.sidecar.host, self.sidecar.port, self.name, error,
            )
            return None

        is_sufficient = valid_for_ms >= needed * 1000
        if token is not None and not is_sufficient:
            _warn(
                "redleader's lock has only %g s left, but %r needs %g s. Raise the sidecar's TTL to at least %g s; "
                "if it is that long already, look for failed extends in the sidecar's log",
                valid_for_ms / 1000, self.name, needed, 2 * validity,
            )
        return _Answer(token, sent + valid_for_ms / 1000, is_sufficient)

    def _claim_name(self) -> bool:
        """Returns true if this process has the name, which it then keeps until it exits.

        Releasing it earlier would let a sibling repeat a short job. An abstract socket needs no writable file, spans
        the containers of a pod, and is freed by the kernel.
        """
        if sys.platform != "linux":
            _warn("only Linux can keep work to one process, so every process of redleader's leader works")
            return True

        process = _this_process()
        try:
            with process.lock:
                if self.address not in process.bound_descriptors:
                    with socket.socket(socket.AF_UNIX) as claim:
                        claim.bind(self.address)
                        # The interpreter would close a socket object before the process has ended.
                        process.bound_descriptors[self.address] = claim.detach()
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                _warn(
                    "cannot bind the abstract Unix socket for %r, so it cannot run: %r. Check the limit of open files "
                    "and the container's security profile",
                    self.name, error,
                )
            return False
        return True


# Tasks


class _Call(NamedTuple):
    """One call of a task, with the answer that permitted it."""

    token: int
    valid_until: float
    ended: threading.Event


class _Supervisor:
    """The threads that decide when a task is called, when it is cancelled, and when the process must exit."""

    def __init__(self, name: str, stop: threading.Event) -> None:
        # gevent and eventlet replace this function, and a busy task would keep their green threads from running.
        if not inspect.isbuiltin(_thread.get_ident):
            raise RuntimeError(
                "a task needs real threads, which gevent or eventlet has replaced: "
                "call leader_token before each unit of work instead"
            )

        self.work = _Work(name)
        self.stop = stop
        self.closed = threading.Event()
        self._latest = _NOT_LEADING
        self._next_call = -math.inf

        if _this_process().supervisors.setdefault(self.work.address, self) is not self:
            raise RuntimeError(f"the task {name!r} already runs in this process: start it once, or use another name")
        _start_thread(self._keep_asking)

    def close(self) -> None:
        """Ends the requests, and lets the name be started again in this process."""
        _this_process().supervisors.pop(self.work.address, None)
        self.closed.set()

    def permit_call(self) -> _Call | None:
        """Returns a call if one may begin now."""
        now = time.monotonic()
        answer = self._latest
        if answer.token is None or answer.valid_until - now <= _START_VALIDITY or now < self._next_call:
            return None

        self._next_call = now + _CALL_INTERVAL
        return _Call(answer.token, answer.valid_until, threading.Event())

    def watch(self, call: _Call, cancel: Callable[[], object]) -> None:
        """Cancels a call in time, and exits the process if the call outlasts the validity."""
        exit_at = call.valid_until - _EXIT_TIME
        is_cancelled = False
        stopping_for = 0.0
        ticked_at = time.monotonic()
        while not call.ended.wait(_TICK):
            now = time.monotonic()
            answer = self._latest
            if answer.token == call.token:
                exit_at = max(exit_at, answer.valid_until - _EXIT_TIME)

            if is_cancelled:
                # A pause of the process gives the task no time to stop, so it hardly counts.
                stopping_for += min(now - ticked_at, 2 * _TICK)
            elif self.stop.is_set() or answer.token != call.token or exit_at - now <= _STOP_TIME:
                is_cancelled = True
                cancel()
            ticked_at = now

            if stopping_for >= _STOP_TIME - _TICK and now >= exit_at:
                _exit_process(self.work.name)

    def _keep_asking(self) -> None:
        # The requests go on while a cancelled task stops, and have their own thread so that they never delay `watch`.
        while not self.closed.is_set():
            # Without an answer, the last one stays valid.
            self._latest = self.work.ask(_TASK_VALIDITY, needed=_START_VALIDITY) or self._latest
            time.sleep(_ASK_INTERVAL)


def _check_blocking_task(task: object) -> None:
    if not callable(task):
        raise TypeError("task must be a function that takes (cancelled, token): pass it, and do not call it")
    if inspect.iscoroutinefunction(task) or inspect.iscoroutinefunction(type(task).__call__):
        raise TypeError("task is an async def, which needs `async with async_while_leading(name, task)`")


def _call_repeatedly(
    supervisor: _Supervisor, task: Callable[[threading.Event, int], object], logged: type[BaseException]
) -> None:
    with closing(supervisor):
        while not supervisor.stop.is_set():
            if call := supervisor.permit_call():
                try:
                    _call_once(supervisor, task, call)
                except logged:
                    _logger.exception("the task has failed: %r", supervisor.work.name)
            time.sleep(_TICK)  # stop.wait() can deadlock with a signal handler's stop.set()


def _call_once(supervisor: _Supervisor, task: Callable[[threading.Event, int], object], call: _Call) -> None:
    cancelled = threading.Event()
    try:
        _start_thread(supervisor.watch, call, cancelled.set)
        result = task(cancelled, call.token)
    finally:
        # Nothing watches the leadership for a thread that the task has left running.
        cancelled.set()
        call.ended.set()

    # A lambda or a decorator hides an async def from the check at the start.
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError("task has returned a coroutine, which needs `async with async_while_leading(name, task)`")


async def _await_repeatedly(supervisor: _Supervisor, task: Callable[[int], Awaitable[object]]) -> None:
    # Each call has an asyncio task of its own, so that a late cancellation cannot reach the next call.
    while not supervisor.stop.is_set():
        await asyncio.wait([asyncio.create_task(_await_next_call(supervisor, task))])


async def _await_next_call(supervisor: _Supervisor, task: Callable[[int], Awaitable[object]]) -> None:
    loop = asyncio.get_running_loop()
    this_task = asyncio.current_task()
    assert this_task is not None

    # Nothing may be awaited between the permission and the call, because the event loop could be blocked meanwhile.
    call = None
    while call is None:
        await asyncio.sleep(_TICK)
        if supervisor.stop.is_set():
            return
        call = supervisor.permit_call()

    def cancel() -> None:
        try:
            loop.call_soon_threadsafe(this_task.cancel)
        except RuntimeError:
            call.ended.set()  # the loop is closed, so the coroutine cannot run again

    # A thread watches the deadline, because a blocked event loop cannot. The call counts until the coroutine has ended.
    try:
        _start_thread(supervisor.watch, call, cancel)
        await task(call.token)
    except Exception:
        _logger.exception("the task has failed: %r", supervisor.work.name)
    finally:
        call.ended.set()


def _start_thread(target: Callable[..., None], *arguments: object) -> None:
    threading.Thread(target=target, args=arguments, name="redleader", daemon=True).start()


def _stop_all(supervisors: list[_Supervisor]) -> None:
    """Cancels tasks, and waits a second at most. A task that takes longer is still watched."""
    for supervisor in supervisors:
        supervisor.stop.set()

    deadline = time.monotonic() + _STOP_TIME
    for supervisor in supervisors:
        supervisor.closed.wait(deadline - time.monotonic())


atexit.register(lambda: _stop_all(list(_this_process().supervisors.values())))


def _exit_process(name: str) -> None:
    # Nothing may delay the exit: the task may hold the lock of a logging handler, and the pipe of stderr may be full.
    try:
        _, writable, _ = select.select([], [2], [], 0)
        if writable:
            os.write(2, f"exiting: the task {name!a:.200} has not stopped, and another replica may lead\n".encode())
    finally:
        os._exit(1)  # sys.exit would end only this thread
