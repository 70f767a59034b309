"""The runs, functions and calls of a plain run, and its virtual clock."""

import itertools
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from workflows.oracle.programs import Node
from workflows.oracle.traces import Action, Outcome, Wait


class Undecided(Exception):
    """The program has several right outcomes, because two things happen at once whose order nothing fixes."""


class Signal(NamedTuple):
    """A signal. They sort in the order of their arrival."""

    number: int
    name: str

    @property
    def data(self) -> str:
        return f"{self.name} #{self.number}"


@dataclass(eq=False)
class Run:
    """The program's run, a child or a started run."""

    place: str
    signals: list[Signal] = field(default_factory=list[Signal])
    """Those that no wait has."""
    completed: "list[Call]" = field(default_factory=lambda: list[Call]())
    """The steps that have completed before anything stopped their functions, in that order."""
    warnings: set[str] = field(default_factory=set[str])
    is_cancelled: bool = False
    has_unknown_outcome: bool = False


@dataclass(eq=False)
class Function:
    """The function of a workflow. It is closed when its code has ended or is stopped, and none of its calls is open."""

    place: str
    node: Node
    run: Run
    caller: "Call | None"
    calls: "list[Call]" = field(default_factory=lambda: list[Call]())
    outcome: Outcome | None = None
    stopped: str = ""
    """What it is, if it was stopped from outside."""
    stopped_waits: list[Wait] = field(default_factory=list[Wait])
    is_cut_off: bool = False
    """Whether the timeout of its call, or of one above it, has run out."""
    has_ended_by_timer: bool = False
    """Whether its code has ended at once when a timer of the language fired."""
    has_reported: bool = False
    """Whether its outcome has reached the node."""
    is_undoing: bool = False
    """Whether its run has its outcome, and only an undo still waits for a body."""
    is_closed: bool = False

    @property
    def is_running(self) -> bool:
        return self.outcome is None and not self.stopped

    @property
    def is_closing(self) -> bool:
        """Whether nothing begins under it any more."""
        return self.has_reported or bool(self.stopped)

    @property
    def has_failed(self) -> bool:
        return self.has_reported and "error" in (self.outcome or {})

    def open_calls(self, *ops: str) -> "list[Call]":
        return [call for call in self.calls if call.stage == "open" and (not ops or call.op in ops)]


@dataclass(eq=False)
class Call:
    """A step, a wait, or a call of a workflow."""

    place: str
    node: Node
    function: Function
    turn: int
    """Calls with the same turn were made before their function blocked again."""
    stage: Literal["made", "open", "ended"] = "made"
    is_awaited: bool = True
    is_dropped: bool = False
    is_new: bool = True
    """Whether it was made, or made again, in this move."""
    is_unsure: bool = False
    """Whether Crane may or may not have begun it at this point of the move."""
    is_interrupted: bool = False
    """Whether the call has ended before its body."""
    fate: Literal["", "completed", "failed", "unanswered"] = ""
    """How the body of a step has ended."""
    unread: Signal | None = None
    callee: Function | None = None

    @property
    def op(self) -> str:
        return self.node["op"]

    @property
    def is_overdue(self) -> bool:
        """Whether its body goes on although the call has ended."""
        return self.is_interrupted and not self.fate

    @property
    def wait(self) -> Wait:
        if self.op == "sleep":
            return Wait("", self.place)
        return Wait(self.node["name"], self.place if self.node["timeout"] else "")


class Clock:
    """Has at most one action for each place. Of those that are due together, the one that was set first comes first."""

    def __init__(self) -> None:
        self.now = 0
        self._numbers = itertools.count()
        self._due: dict[str, tuple[int, int, Action]] = {}

    @property
    def next_time(self) -> int | None:
        return min(self._due.values())[0] if self._due else None

    def set(self, ticks: int, action: Action) -> None:
        self._due[action.place] = (self.now + ticks, next(self._numbers), action)

    def clear(self, place: str) -> None:
        self._due.pop(place, None)

    def advance(self) -> Action:
        self.now, _, action = min(self._due.values())
        self.clear(action.place)
        return action
