"""What a plain run has done, in the form in which a trial repeats it and the referee expects it."""

import json
from dataclasses import dataclass
from typing import Any, NamedTuple

from workflows.oracle.programs import Node

ROOT = "0"
"""The place of the program's own function and run."""

Outcome = dict[str, Any]
"""`{"value": JSON}` or `{"error": TEXT}`."""


class Action(NamedTuple):
    """What the world does in a move.

    `do` is `start`, `finish` (a body), `skip` (a timer of Crane), `fire` (a timer of the language), `expire` (the
    `timeout` of a call of a workflow), `send` (a signal), `cancel` (the run) or `kill` (the worker).
    """

    do: str
    place: str = ""
    run: str = ROOT
    name: str = ""
    data: str = ""


class Note(NamedTuple):
    """What an interpreter or the body of a step reports.

    `kind` is `begin`, `finish`, `interrupt` or `undo` for a step, `outcome` for any node, `order` for a choice that is
    free as long as replays repeat it, and `enter` for a function, with the id of its run.
    """

    kind: str
    function: str
    place: str
    text: str = ""

    @classmethod
    def of(cls, message: dict[str, Any]) -> "Note":
        """Reads a message, whose content is written alike for both languages."""
        content = message.get("content", "")
        text = content if isinstance(content, str) else json.dumps(content)
        return cls(message["kind"], message["function"], message["place"], text)


class Wait(NamedTuple):
    """A wait as the node shows it. A sleep has no `signal`, and a wait without a timeout has no `place`."""

    signal: str
    place: str


@dataclass(frozen=True)
class End:
    """How a run ends."""

    status: str
    outcome: Outcome | None
    unused_signals: dict[str, int]
    undos: frozenset[str]
    """The steps whose undo or clean-up must have run."""
    undo_order: tuple[str, ...]
    """Those of the undos whose order is fixed."""
    warnings: frozenset[str]
    """Kinds of warnings that it must have."""
    needless_warnings: frozenset[str]
    """Kinds of warnings that it must not have."""


@dataclass(frozen=True)
class RunState:
    """A run when a move is over."""

    waits: tuple[Wait, ...]
    closing_waits: tuple[Wait, ...]
    """Waits that may still be open, since steps beside them are running to their end."""
    stopped_waits: dict[Wait, str]
    """All waits that have ended with a stopped function, each with what that function is."""
    end: End | None


@dataclass(frozen=True)
class Move:
    """An action, and all that follows from it until every function has blocked again."""

    time: int
    action: Action
    notes: tuple[Note, ...]
    runs: dict[str, RunState]
    """The runs that are open, or have just ended."""
    stopped: dict[str, str]
    """The functions in which nothing may begin any more, each with what it is, such as "a dropped child"."""
    may_undo: frozenset[str]
    may_interrupt: frozenset[str]


@dataclass(frozen=True)
class Trace:
    """A program and its moves."""

    program: Node
    moves: tuple[Move, ...]
    timers: tuple[str, ...]
    """The places of Crane's timers: first those that end, in that order, and then the others."""

    @property
    def expiry(self) -> str:
        """The place of the call whose `timeout` runs out, if there is one."""
        return next((move.action.place for move in self.moves if move.action.do == "expire"), "")

    @property
    def end(self) -> End:
        """How the program's own run ends."""
        return next(end for move in self.moves if ROOT in move.runs and (end := move.runs[ROOT].end))
