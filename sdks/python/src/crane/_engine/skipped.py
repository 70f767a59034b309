"""The calls in clean-up code that a cancel skips, for the warning `skipped_clean_up`.

A function whose attempt is over is unwound with `Abandoned`, a kind of `CancelledError`. Its `finally` blocks and the
like then make their calls in vain, which shows what a cancel would skip. One more entry lists those calls. The node
gives the warnings if the function has been cancelled, and keeps them for a later cancel if it is only suspended.
"""

import asyncio
import logging
import sys
import threading
import weakref
from typing import TYPE_CHECKING, Any

from pydantic_core import from_json

from .._errors import Error
from .._http.nodes import Nodes
from .._serialization.values import encode
from .._support import frames, greenlets
from .._support.detached import start_thread
from .._support.redaction import hidden
from .call import Call
from .record import RULES
from .scope import running_loop

if TYPE_CHECKING:
    from .attempt import Attempt

log = logging.getLogger("crane")

_KIND = "skipped_clean_up"
_MOST_WARNINGS = 32
_MOST_ENTRIES = 20
_MOST_CAUSES = 32
_PLACE_CHARACTERS = 500
# Most functions are unwound within this time, so that one entry has all their calls.
_GATHERING_SECONDS = 0.025
_REQUEST_SECONDS = 5

# The tasks that clean-up code has made, as with `asyncio.shield(release())`, and the place of that code.
_tasks: "weakref.WeakKeyDictionary[Any, str]" = weakref.WeakKeyDictionary()


class SkippedCalls:
    """Collects and sends those calls for the functions of one session."""

    def __init__(self, nodes: Nodes, session: str) -> None:
        self._nodes = nodes
        self._session = session
        self._messages: weakref.WeakKeyDictionary[Attempt, dict[str, None]] = weakref.WeakKeyDictionary()
        self._waiting: dict[Attempt, None] = {}
        self._changed = threading.Condition()
        self._is_sending = self._is_closed = False

    def watch(self, attempt: "Attempt") -> None:
        """Precedes the unwinding of a function that has not ended."""
        is_quiet = _KIND in attempt.definition.quiet or "replay_of" in attempt.task["workflow"]
        if attempt.has_drops and not (is_quiet or attempt.outbox.declared):
            with self._changed:
                self._messages[attempt] = {}

    def note(self, attempt: "Attempt", call: Call) -> None:
        """Hears of a call that is made after the end of its attempt, in the task or thread of its caller."""
        if call.form.is_wait or call.form.is_pure or not (place := _place_of_clean_up()):
            return
        message = hidden(
            f"the call of {call.form.what} at {place[-_PLACE_CHARACTERS:]} was skipped, because the code around it "
            "was cancelled or timed out; if it releases a resource, move it to the option clean_up=STEP of the step "
            "that acquires the resource"
        )
        with self._changed:
            messages = self._messages.get(attempt)
            if messages is None or message in messages or len(messages) >= _MOST_WARNINGS or self._is_closed:
                return
            messages[message] = self._waiting[attempt] = None
            if not self._is_sending:
                self._is_sending = True
                start_thread("crane-skipped", self._send_all)

    def close(self, timeout: float) -> None:
        """Waits up to `timeout` seconds for the entries that have not been sent."""
        with self._changed:
            self._changed.wait_for(lambda: not self._is_sending, timeout)
            self._is_closed = True

    def _send_all(self) -> None:
        while True:
            if len(self._waiting) < _MOST_ENTRIES:
                greenlets.sleep(_GATHERING_SECONDS)
            with self._changed:
                attempts = [] if self._is_closed else list(self._waiting)[:_MOST_ENTRIES]
                if not attempts:
                    self._is_sending = False
                    self._changed.notify_all()
                    return
                entries = [self._take(attempt) for attempt in attempts]
            if put_off := self._send(attempts, entries):
                greenlets.sleep(10 * _GATHERING_SECONDS)
                with self._changed:
                    self._waiting |= dict.fromkeys(put_off)

    def _take(self, attempt: "Attempt") -> dict[str, Any]:
        del self._waiting[attempt]
        outbox = attempt.outbox
        outbox.n += 1
        warnings = [{"kind": _KIND, "message": message} for message in self._messages[attempt]]
        head = {"task": attempt.task["task"], "n": outbox.n, "after": outbox.after, "rules": RULES}
        return head | {"if_cancelled": warnings}

    def _send(self, attempts: "list[Attempt]", entries: list[dict[str, Any]]) -> "list[Attempt]":
        """Returns the attempts whose entries the node has put off."""
        body = encode({"session": self._session, "entries": entries})
        try:
            data = self._nodes.request("POST", "/work/calls", body, lambda: self._is_closed, _REQUEST_SECONDS)
            answers = list(zip(attempts, from_json(data)["entries"], strict=True))
        except (Error, KeyError, TypeError, ValueError) as error:
            log.debug("cannot report the calls that a cancel skips: %s", error)
            return []
        for attempt, answer in answers:
            for warning in answer.get("warnings", ()):
                attempt.host.hosting.shown.log(attempt.task["run_id"], warning["kind"], warning["message"])
        return [attempt for attempt, answer in answers if answer["status"] == "later"]


def note_task(task: object) -> None:
    """Hears of a task that a function makes after the end of its attempt."""
    if place := _place_of_clean_up():
        _tasks[task] = place


def _place_of_clean_up() -> str | None:
    """Where the running code is, if it runs because of a cancellation.

    Other code also makes calls after the end: a thread that was between two calls, or a task that gets a semaphore.
    """
    error = sys.exc_info()[1]
    for _ in range(_MOST_CAUSES):
        if isinstance(error, asyncio.CancelledError):
            return frames.users_place()
        error = error and error.__context__
    task = asyncio.current_task() if running_loop() else None
    return _tasks.get(task) if task else None
