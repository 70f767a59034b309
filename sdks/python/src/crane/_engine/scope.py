"""Where calls are made: the function of a workflow, or one attempt of a step inside it."""

import asyncio
import contextvars
import os
from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from .._http import caller
from .._protocol.call_facts import Approval, Facts, approval_in, reference_from, reference_in

if TYPE_CHECKING:
    from .._mutations.assignments import Latest
    from .._protocol.text_sender import Text
    from .attempt import Attempt
    from .call import Call
    from .host import Host
    from .order import Order
    from .times import Times
    from .transaction_permits import Permit

current: "contextvars.ContextVar[Scope | None]" = contextvars.ContextVar("crane_scope", default=None)
"""Set in a workflow's function, and inherited by its tasks and by the threads that copy its context."""

hosts: "set[Host]" = set()
"""Not empty while this process serves workflows."""

running_loop: Callable[[], asyncio.AbstractEventLoop | None] = asyncio._get_running_loop  # pyright: ignore[reportPrivateUsage]

_KEYLESS_CALLS = ("cancel_run", "stop_thread", "set_thread_state")


def _as_caller() -> caller.Caller | None:
    """Lets the requests of a workflow's code outlast an outage for as long as its scope is open."""
    if not (scope := current.get()):
        return None
    form = scope.call.form if scope.call else None
    may_repeat = form is not None and form.target in _KEYLESS_CALLS and not form.is_once
    return caller.Caller(scope.attempt.host.nodes, lambda: scope.is_closed, may_repeat, scope.attempt.task["run_id"])


caller.lookups.insert(0, _as_caller)


def _leave_workflows() -> None:
    """A child that a step has forked has none of the threads that would record its calls."""
    current.set(None)
    hosts.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_leave_workflows)


class Abandoned(asyncio.CancelledError):
    """Unwinds code whose attempt is over, as after a suspension. `except Exception` does not catch it."""


class Scope:
    """The function, or the body of a step. Equal calls are counted within one scope."""

    times: "Times | None" = None
    """Set at its first wait or read of the time."""

    latest: "Latest | None" = None
    """Set once its threads make recorded changes again."""

    published: dict[str, int] | None = None
    """How many values it has published under each name."""

    facts: Facts = {}
    """What has come with the start of a body that is approved, or whose reference is new or withheld."""

    outlasts: Callable[[], bool] | None = None
    """Set by a transaction, and asked under the lock at its deadline: whether it is spared the timeout."""

    permit: "Permit | None" = None
    """A transaction's right to a connection. Its body begins once that is granted."""

    committed: bytes | None = None
    """The output that a transaction has in its database."""

    asked_at = 0.0
    """When the entry was sent whose answer has started this body, on the clock of the lease."""

    is_ending = False
    """Whether its code has ended, and it stays open only until the tasks that were cancelled last have resumed."""

    def __init__(self, attempt: "Attempt", call: "Call | None", start: dict[str, Any]) -> None:
        self.attempt = attempt
        self.call = call
        self.id = call.id if call else ""
        self.key: str = start["key"]
        self.step: str = start["step"]
        self.number: int = start["attempt"]
        self.counts: dict[str, int] = {}
        self.twins: dict[str, tuple[object, list[Call]]] = {}
        """By digest: the `self` of equal calls, and those with a closure that may still be open."""
        self.open: dict[Call, None] = {}
        self.running = 0
        """How many bodies run directly inside."""
        self.is_closed = False
        self.is_working = False
        """Whether the code of a body has begun and not returned."""
        self.outcome: bytes | dict[str, Any] | None = None
        """The output or the error of a body or a function that has ended."""
        self.changes: bytes | None = None
        """What that body has changed in its arguments."""
        self.order: Order | None = None
        self.last: Call | None = None
        """The call whose end it has got last on the worker's loop."""
        self.task: asyncio.Task[None] | None = None
        self.text: Text | None = None
        self.logged: deque[str] | None = None
        """The last lines of `ctx.logger`."""
        self.deadline: float | None = None
        self.holds_loop = call.waiter.holds_loop if call else False
        """Whether the worker's event loop stands still until this body returns."""
        self.outer_loop: asyncio.AbstractEventLoop | None = None
        """The loop whose thread a body without `async` runs on."""

    @property
    def has_failed(self) -> bool:
        """Whether it has ended with an error."""
        return isinstance(self.outcome, dict)

    @property
    def reference(self) -> str:
        """Identifies the call to the outside. The node computes the same for its look-up."""
        of_function = reference_in(self.attempt.task.get("call", {}))
        return reference_from(f"{of_function}/{self.id}/{self.facts.get('repeats', 0)}") if self.call else of_function

    @property
    def approval(self) -> Approval | None:
        """The approval that the call has waited for."""
        return approval_in(self.facts if self.call else self.attempt.task.get("call", {}))

    def next_id(self, digest: str) -> str:
        """The id of the next call with this digest."""
        if digest not in self.counts:
            self.counts[digest] = 1
            return digest + ".1"
        self.counts[digest] = occurrence = self.counts[digest] + 1
        return f"{digest}.{occurrence}"


def running_scope(caller: str) -> Scope:
    """The scope of the calling code. `caller` names the function that needs one."""
    if scope := current.get():
        return scope
    raise RuntimeError(
        f"{caller} is called outside of a workflow; call it in a @crane.workflow function, and start any "
        "thread there with asyncio.to_thread or contextvars.copy_context().run"
    )
