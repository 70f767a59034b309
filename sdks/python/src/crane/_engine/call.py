"""One call that a workflow makes, from the moment that it is made until its caller has the result."""

import asyncio
import contextvars
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from .scope import Scope

if TYPE_CHECKING:
    from .changes import Watch
    from .identity import Parameters
    from .lost_changes import Unrecorded
    from .options import Form
    from .origins import Origin
    from .recorded_outputs import Returns


class Waiter:
    """How the caller waits for a call."""

    race: "Sequence[Call]" = ()
    """The calls, with this one, of which a blocked thread waits for the first."""
    is_read = False
    """Whether the handle of a started call has given out its outcome."""

    def __init__(self) -> None:
        self.future: asyncio.Future[None] | None = None
        """What the caller awaits, unless it blocks."""
        self.is_ordered = False
        """Whether the caller awaits the call on the worker's loop, and so gets its end in the recorded order."""
        self.is_inline = False
        """Whether the caller's own thread runs the body."""
        self.due_body: Scope | None = None
        """The attempt of the body that the caller's thread has to run next."""
        self.holds_loop = False
        """Whether the worker's event loop stands still until the call has ended."""
        self.is_watched = False
        """Whether the caller waits for the call, which it need not do after `ctx.start`."""
        self.is_cancelled = False


class Body:
    """The code of a step, and how its latest attempt in this process has ended. Other calls leave it empty."""

    def __init__(self) -> None:
        self.function: Callable[[], Any] | None = None
        """The step's function with its arguments."""
        self.is_async = False
        self.context: contextvars.Context | None = None
        """The caller's variables, for a body that runs in another task or thread."""
        self.written: bytes | None = None
        """The encoded output."""
        self.read_back: tuple[bytes, Any] | None = None
        """An output with the value that it gives, if that is known already."""
        self.raised: BaseException | None = None
        self.changed: bytes | None = None
        """The encoded changes of the arguments."""
        self.unrecorded: Unrecorded | None = None


@dataclass(slots=True)
class Hidden:
    """What the record cannot see of a call, and what may still tell it from a call with equal arguments."""

    owner: object
    """The object of a method."""
    function: object
    """A function that may have captured variables."""
    remedy: str | None = None
    """What to do if the two calls cannot be told apart, unless a label would help."""
    is_checked: bool = False


class Call:
    """One call that a scope makes: what identifies it, and how far the node has got with it."""

    is_exempt = False
    """Whether `when` has spared it the approval of its form."""
    bound: "tuple[Parameters, Mapping[str, Any]] | None" = None
    """The parameters and the given arguments of a step, unless all are scalars without defaults."""
    positional = 0
    """How many of those are passed by position. They are the last in the `partial` that is its body."""

    def __init__(self, scope: Scope, form: "Form", digest: str, members: bytes, returns: "Returns") -> None:
        self.scope = scope
        self.form = form
        self.digest = digest
        self.members = members
        """The call's JSON without the braces, the id and the parent."""
        self.returns = returns
        self.id = ""
        self.waiter = Waiter()
        self.body = Body()
        self.hidden: Hidden | None = None
        self.origin: Origin | None = None
        self.watch: Watch | None = None
        self.changes: list[dict[str, Any]] | None = None
        """The recorded changes of the arguments, until they have been made again."""
        self.long_integer: str | None = None
        """What to say if the node refuses the input, in which it has made a string of an integer."""
        self.is_sent = False
        self.is_ahead = False
        """Whether the caller has gone on with the output before the node has stored it."""
        self.is_settled = False
        """Whether the caller can go on: with `output`, with `error`, or else because the call is abandoned."""
        self.seq: float | None = None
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
