"""A call, and the place where it is made: the function of a workflow, or one attempt of a step inside it."""

import asyncio
import contextvars
import os
from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from .._texts import Text
    from .attempt import Attempt
    from .changes import Watch
    from .host import Host
    from .options import Form
    from .order import Order
    from .origins import Origin
    from .returns import Returns

current: "contextvars.ContextVar[Scope | None]" = contextvars.ContextVar("crane_scope", default=None)
"""Set in a workflow's function, and inherited by its tasks and by the threads that copy its context."""

hosts: "set[Host]" = set()
"""Not empty while this process serves workflows."""

running_loop: Callable[[], asyncio.AbstractEventLoop | None] = asyncio._get_running_loop  # pyright: ignore[reportPrivateUsage]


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

    __slots__ = (
        "attempt",
        "call",
        "changes",
        "counts",
        "deadline",
        "holds_loop",
        "id",
        "is_closed",
        "is_working",
        "key",
        "last",
        "logged",
        "number",
        "open",
        "order",
        "outer_loop",
        "outcome",
        "running",
        "step",
        "task",
        "text",
        "twins",
    )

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
        self.holds_loop = bool(call and call.holds_loop)
        """Whether the worker's event loop stands still until this body returns."""
        self.outer_loop: asyncio.AbstractEventLoop | None = None
        """The loop whose thread a body without `async` runs on."""

    def next_id(self, digest: str) -> str:
        """The id of the next call with this digest."""
        self.counts[digest] = occurrence = self.counts.get(digest, 0) + 1
        return f"{digest}.{occurrence}"


class Call:
    """One call that a scope makes. Most members keep the default of the class."""

    id = ""
    body: Callable[[], Any] | None = None
    """For a step: its function with the arguments."""
    owner: object = None
    """The object of a method."""
    function: object = None
    """The function of a step that may have captured variables."""
    origin: "Origin | None" = None
    watch: "Watch | None" = None
    changes: list[dict[str, Any]] | None = None
    """What the record says that it has changed, until that has been done again."""
    changed: bytes | None = None
    """What its body has changed last."""
    read_back: tuple[bytes, Any] | None = None
    """An output with the value that it gives, if that is known already."""
    remedy: str | None = None
    """What to do if it cannot be told from an equal call, unless a label would help."""
    is_async = False
    context: contextvars.Context | None = None
    """The caller's variables, for a body that runs in another task or thread."""
    future: "asyncio.Future[None] | None" = None
    """What the caller awaits, unless it blocks."""
    is_ordered = False
    """Whether the caller awaits it on the worker's loop, and so gets it in the recorded order."""
    is_inline = False
    """Whether the caller's own thread runs the body."""
    holds_loop = False
    is_watched = False
    """Whether the caller waits for it, which it need not do after `ctx.start`."""
    is_checked = False
    """Whether it has been compared with equal calls."""
    is_cancelled = False
    is_sent = False
    long_integer: str | None = None
    """What to say if the node refuses its input, in which it has made a string of an integer."""
    is_ahead = False
    is_settled = False
    """Whether the caller can go on: with `output`, with `error`, or else because the call is abandoned."""
    turn: Scope | None = None
    """The body that the caller's thread has to run next."""
    seq: float | None = None
    written: bytes | None = None
    """What its body has returned."""
    raised: BaseException | None = None
    """What its body has raised last."""
    output: bytes | None = None
    error: dict[str, Any] | None = None
    step: str | None = None

    def __init__(self, scope: Scope, form: "Form", digest: str, members: bytes, returns: "Returns") -> None:
        self.scope = scope
        self.form = form
        self.digest = digest
        self.members = members
        """Its JSON without the braces, the id and the parent."""
        self.returns = returns

    @property
    def place(self) -> str:
        """Where the function of a step is."""
        return self.origin.place if self.origin else ""

    def encode(self) -> bytes:
        """The call as an entry has it."""
        if parent := self.scope.id:
            return b'{"id":"%b","parent":"%b",%b}' % (self.id.encode(), parent.encode(), self.members)
        return b'{"id":"%b",%b}' % (self.id.encode(), self.members)
