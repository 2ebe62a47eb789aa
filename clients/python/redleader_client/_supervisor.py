"""Decides when a task is called, when it is cancelled, when its promise is withdrawn, and when the process exits."""

import _thread
import inspect
import math
import os
import threading
import time
from collections.abc import Callable, Hashable
from contextlib import suppress
from dataclasses import dataclass, field
from enum import Enum, auto

from . import _clock
from ._election import NOT_LEADING, Promise, Request, Work
from ._log import warn
from ._process import ProcessState, state_of
from ._settings import find_election
from ._threads import Wakeup, start_thread

_TICK = 0.05
# Until its cancellation, a call is polled only for the stop event and for a suspension of the host.
_IDLE_TICK = 2 * _TICK
_ASK_INTERVAL = 0.25
_CALL_INTERVAL = 1.0
# The validity that a task asks for, and the time in which it must end after its cancellation.
_TASK_VALIDITY = 4.0
STOP_TIME = 1.0
# Two ticks are reserved for noticing the end of the validity, and for the exit.
_EXIT_TIME = 2 * _TICK
# A call begins only with this much validity, so that it is not cancelled at once.
_START_VALIDITY = 2 * STOP_TIME + _EXIT_TIME


class StopReason(Enum):
    # Only this reason ends the monitoring of the work. After the others, its absence must still raise the alert.
    REQUESTED = auto()
    FAILURE = auto()
    # The exit code is unknown to an exit handler, so the process may be failing.
    INTERPRETER_EXIT = auto()


@dataclass
class Call:
    """One call of a task, with the answer that permitted it."""

    token: int
    valid_until: float
    is_cancelled: bool = False
    has_ended: bool = False
    watcher: Wakeup = field(default_factory=Wakeup)


class _Supervisors(ProcessState):
    def __init__(self) -> None:
        # The key is the election's scope and the name.
        self.by_key: dict[tuple[Hashable, str], Supervisor] = {}


def supervisors() -> list[Supervisor]:
    """Returns the supervisors of this process that are not closed."""
    return list(state_of(_Supervisors).by_key.copy().values())


def progress(name: str) -> None:
    """Notes that the named task has done a unit of work, or has found nothing to do. It sends no request.

    The sidecar reports a stall if the leader's task has not called this for the seconds in its stalls_after.
    """
    named = [task for task in supervisors() if task.work.name == name and task.work.stalls_after is not None]
    if not named:
        warn("progress(%r) has no effect: start a task with that name and with stalls_after in this process", name)

    for supervisor in named:
        supervisor.progressed_at = _clock.now()


class Supervisor:
    """The state of one task, which three threads share: its caller, one that asks, and one that watches each call."""

    def __init__(self, work: Work, *, fast_handover: bool, stop_event: threading.Event | None = None) -> None:
        if not isinstance(fast_handover, bool):
            raise TypeError(f"fast_handover must be True or False, not {fast_handover!r}")
        # gevent and eventlet replace this function, and a busy task would keep their green threads from running.
        if not inspect.isbuiltin(_thread.get_ident):
            raise RuntimeError(
                "a task needs real threads, which gevent or eventlet has replaced: "
                "call leader_token before each unit of work instead"
            )

        self.work = work
        self.election = find_election()
        self.progressed_at: float | None = None
        self.wake_caller: Callable[[], None] = lambda: None
        # Set after `close`, as soon as nothing remains to be sent to the sidecar.
        self.finished = threading.Event()

        self._pid = os.getpid()
        self._key = (self.election.scope, work.name)
        self._stop_event = stop_event
        self._stop_reason: StopReason | None = None
        self._is_closed = False
        self._next_call = -math.inf

        self._asker = Wakeup()
        self._has_name = False
        self._fast_handover = fast_handover
        self._promise = Promise()
        self._must_keep_promise = False

        # The lock keeps a call from beginning on an answer whose promise is being withdrawn.
        self._lock = threading.Lock()
        self._latest = NOT_LEADING
        self._call: Call | None = None
        # True while a planned handover waits for this task, which must then end and not begin again.
        self._is_awaited = False

        if state_of(_Supervisors).by_key.setdefault(self._key, self) is not self:
            raise RuntimeError(
                f"the task {work.name!r} already runs in this process: start it once, or use another name"
            )
        start_thread(self._keep_asking)

    # Stopping

    def is_inherited(self) -> bool:
        """Returns true in a forked child, which has none of the task's threads, and may have their locks held."""
        return os.getpid() != self._pid

    def stop(self, reason: StopReason) -> None:
        """Cancels the current call, and permits no further one. The first reason counts."""
        self._stop_reason = self.stop_reason() or reason
        self._notify()

    def stop_reason(self) -> StopReason | None:
        # The event is polled, because its wait() can deadlock with a signal handler's set().
        if self._stop_reason is None and self._stop_event is not None and self._stop_event.is_set():
            return StopReason.REQUESTED
        return self._stop_reason

    def close(self) -> None:
        """Ends the requests, and lets the name be started again in this process."""
        state_of(_Supervisors).by_key.pop(self._key, None)
        self._is_closed = True
        self._asker.notify()

        if not self._fast_handover and self._work_to_forget() is None:
            self.finished.set()

    # The caller

    def permit_call(self) -> Call | None:
        """Returns a call if one may begin now."""
        with self._lock:
            now = _clock.now()
            answer = self._latest
            if answer.token is None or answer.valid_until - now <= _START_VALIDITY or now < self._next_call:
                return None
            if self._is_awaited:
                return None

            self._next_call = now + _CALL_INTERVAL
            self._call = Call(answer.token, answer.valid_until)
            return self._call

    def is_calling(self) -> bool:
        call = self._call
        return call is not None and not call.has_ended

    def retry_delay(self) -> float:
        """Returns the longest wait before the next `permit_call`. An election calls `wake_caller`."""
        return _ASK_INTERVAL if self._latest.token is None else _TICK

    def keep_promise(self) -> None:
        """Prevents the next withdrawal, because a call's clean-up is interrupted and its work may outlive it."""
        self._must_keep_promise = True

    def end_call(self, call: Call) -> None:
        call.has_ended = True
        call.watcher.notify()
        if self._fast_handover and self._is_leaving():
            self._asker.notify()

    def _is_leaving(self) -> bool:
        """Returns true if no further call begins in the latest leadership."""
        return self._latest.token is None or self._is_awaited

    # The watching thread

    def watch(self, call: Call, cancel: Callable[[], None], repeat_time: float = 0) -> None:
        """Cancels a call in time, and exits the process if the call outlasts the validity.

        The cancellation is repeated during the last repeat_time before the exit, which is added to the call's second.
        """
        exit_at = call.valid_until - _EXIT_TIME
        lead_time = STOP_TIME + repeat_time
        stop_time_left = STOP_TIME - _TICK
        ticked_at = _clock.now()
        while True:
            cancel_in = max(0, exit_at - lead_time - ticked_at)
            call.watcher.wait(_TICK if call.is_cancelled else min(cancel_in, _IDLE_TICK))
            if call.has_ended:
                return

            now = _clock.now()
            answer = self._latest
            if answer.token == call.token:
                exit_at = max(exit_at, answer.valid_until - _EXIT_TIME)

            if call.is_cancelled:
                # A pause of the process gives the task no time to stop, so it hardly counts.
                stop_time_left -= min(now - ticked_at, 2 * _TICK)
            elif self.stop_reason() or self._is_awaited or answer.token != call.token or exit_at - now <= lead_time:
                call.is_cancelled = True
                cancel()
            ticked_at = now
            if stop_time_left > 0:
                continue

            if not self._is_awaited:
                self.election.note_overdue(self.work.name)
            exit_in = max(exit_at - now, stop_time_left + repeat_time)
            if exit_in <= 0:
                self.election.abort(self.work.name)
                return
            if exit_in <= repeat_time:
                self.keep_promise()
                cancel()

    # The asking thread

    def _keep_asking(self) -> None:
        # The requests go on while a cancelled task stops, and have their own thread so that they never delay `watch`.
        while not self._is_closed:
            self._survive(self._refresh)
            self._asker.wait(_ASK_INTERVAL)

        self._survive(self._report_end)
        self.finished.set()

        # The interpreter now waits for thread pools, in which the work of such a task may go on.
        while not self._fast_handover and self.stop_reason() is StopReason.INTERPRETER_EXIT:
            self._survive(self._ask)
            time.sleep(_ASK_INTERVAL)

    def _survive(self, step: Callable[[], None]) -> None:
        """Runs a step of the asking thread, without which this process would keep the name and never work."""
        try:
            step()
        except Exception as error:
            with suppress(Exception):  # the app's logging may be the cause
                warn("a request to the redleader sidecar for %r has failed unexpectedly: %r", self.work.name, error)

    def _refresh(self) -> None:
        self._ask()
        if self._is_leaving() and (promise := self._give_up_promise()):
            self.election.report_done(withdraw=promise, forget=None)

    def _ask(self) -> None:
        self._has_name = self.election.claim(self.work.name)
        if not self._has_name:
            return

        # Other work may outlive its task, and an earlier start of its successor would lengthen that overlap.
        if self._fast_handover:
            self.election.subscribe(self._asker.notify)

        request = self._next_request()
        answer = self.election.ask(request)
        if answer is None:
            return  # the last answer stays valid

        if request.promise is not None and answer.token is not None:
            request.promise.token = answer.token
        is_awaited = self._fast_handover and answer.is_handover_planned
        has_changed = answer.token != self._latest.token or is_awaited != self._is_awaited
        with self._lock:
            self._is_awaited = is_awaited
            self._latest = answer
        if has_changed:
            self._notify()

    def _next_request(self) -> Request:
        progressed_at = self.progressed_at
        progress_age = None if progressed_at is None else _clock.now() - progressed_at
        if not self._fast_handover:
            return Request(self.work, _TASK_VALIDITY, _START_VALIDITY, progress_age)

        # The handover proceeds when the last promise has ended, so a task that has ended makes no new one.
        if self._is_awaited and not self.is_calling():
            return Request(self.work, 0, 0, progress_age)

        # An app that is stopping no longer serves, so its clients would wait for as long as the task.
        finish = self.stop_reason() is None
        return Request(self.work, _TASK_VALIDITY, _START_VALIDITY, progress_age, self._promise, finish)

    def _give_up_promise(self) -> Promise | None:
        """Returns the promise if it may be withdrawn, after making sure that no call relies on it, or ever will."""
        promise = self._promise
        if promise.token is None:
            return None

        with self._lock:
            if self.is_calling():
                return None
            self._latest = NOT_LEADING

        # Later calls rely on a new ID, which a late or repeated withdrawal cannot name.
        self._promise = Promise()
        if self._must_keep_promise:
            self._must_keep_promise = False
            return None
        return promise

    def _report_end(self) -> None:
        self.election.unsubscribe(self._asker.notify)

        promise = self._give_up_promise()
        work = self._work_to_forget() if self._has_name else None
        if promise is not None or work is not None:
            self.election.report_done(withdraw=promise, forget=work)

    def _work_to_forget(self) -> Work | None:
        is_monitored = self.work.stalls_after is not None
        return self.work if is_monitored and self.stop_reason() is StopReason.REQUESTED else None

    def _notify(self) -> None:
        """Lets a call begin or be cancelled now, and not at the next tick."""
        self.wake_caller()
        if call := self._call:
            call.watcher.notify()


def stop_all(tasks: list[Supervisor], reason: StopReason, timeout: float = STOP_TIME) -> None:
    """Cancels tasks, and waits for their end until the timeout. A task that takes longer is still watched."""
    tasks = [task for task in tasks if not task.is_inherited()]
    for task in tasks:
        task.stop(reason)

    deadline = _clock.now() + timeout
    for task in tasks:
        task.finished.wait(deadline - _clock.now())
