"""Warnings: what a replay may not repeat. Each goes to the worker's log, and with the next entry to the run."""

import logging
from collections import deque
from collections.abc import Collection
from typing import Any, Literal, TypeVar

from .._serialization.values import encode
from .._support import frames
from .._support.log_text import log_text
from .._support.redaction import hidden
from .call import Call
from .scope import Scope, current

log = logging.getLogger("crane")

E = TypeVar("E", bound=Exception)

Kind = Literal[
    "paid_again",
    "unrecorded_io",
    "changed_value",
    "dropped_header",
    "unrecorded_change",
    "same_name",
    "unawaited",
    "misuse",
    "local_timer",
    "unfit_signal",
    "failed_hook",
    "changed_prompt",
    "unrecorded_tools",
    "unmatched_calls",
    "large_state",
    "unrecorded_read",
    "dropped_fields",
    "replaced_result",
    "constant_key",
    "crossed_caps",
    "unanswered_call",
    "text_arithmetic",
    "repeated_effect",
    "abandoned_effect",
    "hidden_answer",
    "model_failed",
    "answer_cut",
    "over_budget",
    "skipped_clean_up",
    "joined_call",
    "request_in_transaction",
    "write_beside_transaction",
    "stale_answer",
    "not_retried",
    "lost_publication",
]

standing: list[str] = []
"""The warnings that each run gets."""

_MISUSE = "__crane_misuse__"
_MESSAGE_CHARACTERS = 1000
_MOST_PER_ATTEMPT = 1000
_MOST_SHOWN = 1000


class ReplayWarning(UserWarning):
    """A warning of a run, as the testing kit raises it. `kind` and `step` are those of the run's `warnings`."""

    def __init__(self, message: str, kind: str = "", step: str | None = None) -> None:
        super().__init__(log_text(f"{kind}: {message}" if kind else message))
        self.kind = kind
        self.step = step


class Shown:
    """The warnings that a worker has logged, so that it logs each kind once for each place."""

    def __init__(self) -> None:
        self._seen: set[tuple[str, str]] = set()

    def log(self, run_id: str, kind: str, message: str) -> None:
        """Logs a warning, unless that has happened before."""
        # The host has its own words for these, also with nodes that know no warnings.
        if kind != "unrecorded_tools" and (kind, message) not in self._seen and len(self._seen) < _MOST_SHOWN:
            self._seen.add((kind, message))
            log.warning("run %s has the warning %s: %s", run_id, kind, message)


class Unsent:
    """The warnings of an attempt that no entry has taken. Adding needs no lock, since finalizers do it, too."""

    def __init__(self) -> None:
        self.waiting = deque[tuple[str, str, str]]()
        self._room = _MOST_PER_ATTEMPT
        self._known: set[tuple[str, str]] = set()

    def add(self, kind: str, message: str, step: str) -> None:
        """Counts a warning. After very many, only new ones count."""
        if self._room > 0 or ((kind, message) not in self._known and len(self._known) < _MOST_PER_ATTEMPT):
            self._room -= 1
            self._known.add((kind, message))
            self.waiting.append((kind, message, step))

    def take(self) -> bytes:
        """The member `warnings` of an entry."""
        merged: dict[tuple[str, str], dict[str, Any]] = {}
        while self.waiting and len(merged) < 32:
            kind, message, step = self.waiting.popleft()
            one = merged.setdefault((kind, message), {"kind": kind, "message": message, "step": step, "count": 0})
            one["count"] += 1
        return encode(list(merged.values()))


def warn(scope: Scope, kind: Kind, message: str, step: str | None = None) -> None:
    """Gives a run a warning. The message says what was seen, where, and what to do, and is the same for one place."""
    attempt = scope.attempt
    quiet: Collection[str] = attempt.definition.quiet
    if kind not in quiet:
        message, half = hidden(message), _MESSAGE_CHARACTERS // 2
        # The advice is at the end.
        message = message if len(message) <= 2 * half else f"{message[:half]}…{message[-half:]}"
        attempt.host.hosting.shown.log(attempt.task["run_id"], kind, message)
        if attempt.has_rules and not attempt.is_over:
            attempt.outbox.warnings = unsent = attempt.outbox.warnings or Unsent()
            unsent.add(kind, message, step or scope.step)


def warn_every_run(message: str) -> None:
    """Says of the calling run, and of all that this process works on from now on, that it may not be recorded whole."""
    if message not in standing:
        standing.append(message)
        if scope := current.get():
            warn(scope, "unrecorded_io", message)


def misused(error: E, scope: Scope | None = None) -> E:
    """Gives the warning for an error in using Crane, since a framework may show that only to its model."""
    vars(error)[_MISUSE] = True
    if scope := scope or current.get():
        warn(scope, "misuse", f"{error} (at {frames.users_place()})")
    return error


def is_misuse(error: Exception) -> bool:
    """Whether the error has passed `misused`."""
    return _MISUSE in vars(error)


def warn_of_abandoned(call: Call) -> None:
    """Warns of an at-most-once step that has succeeded in this process, although its caller has given it up."""
    problem = "had its effect, although its caller stopped waiting for it"
    advice = "reverse what it did if you do not want that, and always await such a call until it ends"
    warn(call.scope, "abandoned_effect", f"{call.form.what} {problem}; {advice}", call.step)
