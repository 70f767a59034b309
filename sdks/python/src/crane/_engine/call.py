"""One call that a workflow makes, from the moment that it is made until its caller has the result."""

import asyncio
import contextvars
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from .scope import Scope

if TYPE_CHECKING:
    from .changes import Watch
    from .options import Form
    from .origins import Origin
    from .recorded_outputs import Returns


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
