"""A call, and the place where it is made: the function of a workflow, or one attempt of a step inside it."""

import asyncio
import contextvars
import os
from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from .._protocol.text_sender import Text
    from .attempt import Attempt
    from .changes import Watch
    from .host import Host
    from .options import Form
    from .order import Order
    from .origins import Origin
    from .recorded_outputs import Returns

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
        self.holds_loop = call.holds_loop if call else False
        """Whether the worker's event loop stands still until this body returns."""
        self.outer_loop: asyncio.AbstractEventLoop | None = None
        """The loop whose thread a body without `async` runs on."""

    def next_id(self, digest: str) -> str:
        """The id of the next call with this digest."""
        if digest not in self.counts:
            self.counts[digest] = 1
            return digest + ".1"
        self.counts[digest] = occurrence = self.counts[digest] + 1
        return f"{digest}.{occurrence}"


class Call:
    """One call that a scope makes."""

    __slots__ = (
        "body",
        "changed",
        "changes",
        "context",
        "digest",
        "error",
        "form",
        "function",
        "future",
        "holds_loop",
        "id",
        "is_ahead",
        "is_async",
        "is_cancelled",
        "is_checked",
        "is_inline",
        "is_ordered",
        "is_sent",
        "is_settled",
        "is_watched",
        "long_integer",
        "members",
        "origin",
        "output",
        "owner",
        "raised",
        "read_back",
        "remedy",
        "returns",
        "scope",
        "seq",
        "step",
        "turn",
        "watch",
        "written",
    )

    def __init__(self, scope: Scope, form: "Form", digest: str, members: bytes, returns: "Returns") -> None:
        self.scope = scope
        self.form = form
        self.digest = digest
        self.members = members
        """Its JSON without the braces, the id and the parent."""
        self.returns = returns
        self.id = ""
        self.body: Callable[[], Any] | None = None
        """For a step: its function with the arguments."""
        self.owner: object = None
        """The object of a method."""
        self.function: object = None
        """The function of a step that may have captured variables."""
        self.origin: Origin | None = None
        self.watch: Watch | None = None
        self.changes: list[dict[str, Any]] | None = None
        """What the record says that it has changed, until that has been done again."""
        self.changed: bytes | None = None
        """What its body has changed last."""
        self.read_back: tuple[bytes, Any] | None = None
        """An output with the value that it gives, if that is known already."""
        self.remedy: str | None = None
        """What to do if it cannot be told from an equal call, unless a label would help."""
        self.is_async = False
        self.context: contextvars.Context | None = None
        """The caller's variables, for a body that runs in another task or thread."""
        self.future: asyncio.Future[None] | None = None
        """What the caller awaits, unless it blocks."""
        self.is_ordered = False
        """Whether the caller awaits it on the worker's loop, and so gets it in the recorded order."""
        self.is_inline = False
        """Whether the caller's own thread runs the body."""
        self.holds_loop = False
        self.is_watched = False
        """Whether the caller waits for it, which it need not do after `ctx.start`."""
        self.is_checked = False
        """Whether it has been compared with equal calls."""
        self.is_cancelled = False
        self.is_sent = False
        self.long_integer: str | None = None
        """What to say if the node refuses its input, in which it has made a string of an integer."""
        self.is_ahead = False
        self.is_settled = False
        """Whether the caller can go on: with `output`, with `error`, or else because the call is abandoned."""
        self.turn: Scope | None = None
        """The body that the caller's thread has to run next."""
        self.seq: float | None = None
        self.written: bytes | None = None
        """What its body has returned."""
        self.raised: BaseException | None = None
        """What its body has raised last."""
        self.output: bytes | None = None
        self.error: dict[str, Any] | None = None
        self.step: str | None = None

    @property
    def place(self) -> str:
        """Where the function of a step is."""
        return self.origin.place if self.origin else ""

    def encode(self) -> bytes:
        """The call as an entry has it."""
        if parent := self.scope.id:
            return b'{"id":"%b","parent":"%b",%b}' % (self.id.encode(), parent.encode(), self.members)
        return b"".join((b'{"id":"', self.id.encode(), b'",', self.members, b"}"))
