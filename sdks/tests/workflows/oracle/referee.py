"""Compares what Crane does with a trace, move by move. It makes no request, and reads no clock."""

import json
from collections import Counter
from dataclasses import dataclass, field
from typing import Any

from workflows.oracle.programs import walk
from workflows.oracle.traces import ROOT, End, Move, Note, RunState, Trace, Wait

_LACKS = {"begin": "a step does not begin", "interrupt": "a step is not interrupted"}
_VERBS = {"begin": "begins", "finish": "finishes", "interrupt": "is told to stop"}


class Difference(Exception):
    """Something that the plain run has not done. One that `is_certain` would be wrong in any order of events."""

    def __init__(self, kind: str, detail: str, *, is_certain: bool = False) -> None:
        super().__init__(f"{kind}: {detail}")
        self.kind = kind
        self.detail = detail
        self.is_certain = is_certain


@dataclass
class Seen:
    """A run as the node shows it."""

    waits: dict[str, Wait] = field(default_factory=dict[str, Wait])
    """The open waits, by their addresses."""
    hold: str = ""
    """Why the guard has held it."""
    ended: dict[str, Any] | None = None
    """The whole run, once it has ended."""


class Referee:
    """Follows one trial. Its methods raise `Difference` for what is wrong, and `lack` tells what has yet to happen."""

    def __init__(self, trace: Trace) -> None:
        self.move: Move = trace.moves[0]
        self.missing: list[Note] = []
        self._ops = {str(node["id"]): node["op"] for node in walk(trace.program)}
        self._first: dict[tuple[str, str], str] = {}
        """What the first attempt has reported for each kind and place."""
        self._begun: set[str] = set()
        self._working: set[str] = set()
        self._undone: list[str] = []
        self._was_killed = False

    def begin(self, move: Move) -> None:
        """Expects the consequences of the next move."""
        self.move, self.missing = move, list(move.notes)
        if move.action.do == "kill":
            self._was_killed = True
            self._working.clear()

    def take(self, note: Note) -> None:
        """Checks a report of the worker."""
        match note.kind:
            case "begin":
                self._take_begin(note)
            case "finish":
                self._working.discard(note.place)
                self._expect(note)
            case "undo":
                self._take_undo(note)
            case "interrupt":
                if note in self.missing:
                    self.missing.remove(note)
                elif note.place not in self.move.may_interrupt:
                    raise Difference("a step is interrupted", f"the body at {note.place} is told to stop")
            case _:
                self._take_outcome(note)

    def lack(self, runs: dict[str, Seen]) -> Difference | None:
        """What is wrong if nothing more happens in this move."""
        for place, seen in runs.items():
            if seen.hold:
                raise Difference("a replay is held", f"run {place}: {seen.hold}", is_certain=True)
        if self.missing:
            note = self.missing[0]
            kind = _LACKS.get(note.kind, "a function does not go on")
            return Difference("a signal is lost" if self._signal_in(note) else kind, f"missing: {_told(note)}")
        # A run ends after its children, so these come first.
        for place, expected in reversed(self.move.runs.items()):
            if lack := self._lack_of_run(place, expected, runs.get(place)):
                return lack
        return None

    def _expect(self, note: Note) -> None:
        if note not in self.missing:
            instead = [_told(one) for one in self.missing if one.place == note.place] or map(_told, self.missing[:1])
            raise Difference(self._kind_of(note), f"{_told(note)}; expected: {', '.join(instead) or 'nothing more'}")
        self.missing.remove(note)

    def _expect_in_order(self, note: Note) -> None:
        """Signals are read in the order of the plain run. Other outcomes of one move may come in any."""
        before = self.missing[: self.missing.index(note)] if note in self.missing and self._signal_in(note) else []
        if overtaken := next(filter(self._signal_in, before), None):
            raise Difference("a later signal wins", f"{_told(note)}; expected first: {_told(overtaken)}")
        self._expect(note)

    def _kind_of(self, note: Note) -> str:
        if note.kind != "outcome":
            if stopped := self.move.stopped.get(note.function):
                return f"a step begins in {stopped}"
            return "a step runs again" if note.place in self._begun else "a step begins that should not"
        if read := self._signal_in(note):
            earlier = [due for due in map(self._signal_in, self.missing) if due and due[1] < read[1]]
            if earlier:
                return "a signal is lost" if earlier[0][0] == read[0] else "a later signal wins"
            return "a signal goes to the wrong wait"
        is_error = self._op_at(note.place) == "signal" and "error" in json.loads(note.text)
        return "a wait for a signal fails" if is_error else "a function goes another way"

    def _take_begin(self, note: Note) -> None:
        """The steps that a function makes together begin in that order. After a kill, they may begin in any."""
        before = self.missing[: self.missing.index(note)] if note in self.missing else []
        self._expect(note)
        self._begun.add(note.place)
        self._working.add(note.place)
        overtaken = [one.place for one in before if one.kind == "begin" and one.function == note.function]
        if overtaken and self.move.action.do != "kill":
            raise Difference("steps begin in another order", f"{note.place} begins before {overtaken[0]}")

    def _take_undo(self, note: Note) -> None:
        place = note.place
        if place in self._working:
            raise Difference("an undo overtakes its step", f"the body at {place} is still running", is_certain=True)
        if place not in self.move.may_undo:
            raise Difference("a step is undone that should stand", f"the step at {place} is undone")
        if place not in self._undone:
            self._undone.append(place)
        elif not self._was_killed:
            raise Difference("an undo runs twice", f"the step at {place} is undone again", is_certain=True)

    def _take_outcome(self, note: Note) -> None:
        """A replay reports all again. The code of a stopped function may do as it likes, since it begins nothing."""
        key = (note.kind, note.place)
        if note.function in self.move.stopped and note not in self.missing:
            return
        if key not in self._first:
            self._first[key] = note.text
            if note.kind == "outcome":
                self._expect_in_order(note)
        elif self._first[key] != note.text:
            kind = "a set has another order in a replay" if note.kind == "order" else "a replay goes another way"
            raise Difference(kind, f"{_told(note)}; before: {self._first[key]}", is_certain=True)

    def _lack_of_run(self, place: str, expected: RunState, seen: Seen | None) -> Difference | None:
        what = self.move.stopped.get(place, "a run")
        if not seen:
            return Difference("a run does not begin", f"run {place} has not reached a worker")
        if expected.end and seen.ended:
            return self._check_end(place, expected.end, seen.ended)
        if seen.ended and place not in self.move.stopped:
            raise Difference("a run ends too early", f"run {place} is {seen.ended['status']}: {seen.ended['error']}")
        waits = Counter(seen.waits.values())
        if extra := waits - Counter(expected.waits + expected.closing_waits):
            wait = next(iter(extra))
            where = f" in {expected.stopped_waits[wait]}" if wait in expected.stopped_waits else ""
            return Difference(f"a wait stays open{where}", f"run {place} has {_named(wait)}")
        if absent := Counter(expected.waits) - waits:
            return Difference("a wait is not open", f"run {place} lacks {_named(next(iter(absent)))}")
        return (
            Difference(f"{what} does not end", f"run {place} should be {expected.end.status}") if expected.end else None
        )

    def _check_end(self, place: str, end: End, run: dict[str, Any]) -> Difference | None:
        status, outcome = run["status"], end.outcome or {}
        # A child that is stopped while it fails may show either.
        is_same = status == end.status or (place != ROOT and "completed" not in (status, end.status))
        if is_same and status == "completed":
            is_same = run["result"] == outcome["value"]
        elif is_same and status == end.status == "failed":
            is_same = f"[[{outcome['error']}]]" in run["error"]
        if not is_same:
            shown = run["error"] or run["result"]
            kind = f"{self.move.stopped.get(place, 'a run')} ends differently"
            raise Difference(kind, f"run {place} is {status}: {shown}; expected: {end.status}")
        unused: dict[str, int] = run.get("unused_signals") or {}
        if unused != end.unused_signals:
            is_lost = Counter(end.unused_signals) - Counter(unused)
            kind = "a signal is neither read nor unused" if is_lost else "a signal is both read and unused"
            raise Difference(kind, f"run {place} lists {unused} as unused; expected: {end.unused_signals}")
        if left := end.undos - set(self._undone):
            # The worker's report may still be on its way.
            return Difference("a step is not undone", f"run {place} has ended without the undo of {min(left)}")
        if (order := tuple(one for one in self._undone if one in end.undo_order)) != end.undo_order:
            raise Difference("undos run in another order", f"run {place} undid {order}; expected: {end.undo_order}")
        if needless := end.needless_warnings & warnings_of(run):
            raise Difference(f"the warning {min(needless)} is needless", f"run {place} has {run['warnings']}")
        if unwarned := end.warnings - warnings_of(run):
            # A function that is cancelled with its run reports what it has skipped only after that.
            return Difference(f"the warning {min(unwarned)} is missing", f"run {place} has ended without it")
        return None

    def _op_at(self, place: str) -> str:
        return self._ops[place.partition(".")[0]]

    def _signal_in(self, note: Note) -> tuple[str, int] | None:
        """The name and the number of the signal that a wait has returned."""
        if note.kind != "outcome" or self._op_at(note.place) != "signal":
            return None
        name, _, number = json.loads(note.text).get("value", "").partition(" #")
        return (name, int(number)) if number else None


def warnings_of(run: dict[str, Any]) -> set[str]:
    """The kinds of a run's warnings."""
    return {warning["kind"] for warning in run.get("warnings", ())}


def _told(note: Note) -> str:
    return f"{note.place} gives {note.text}" if note.text else f"{note.place} {_VERBS[note.kind]}"


def _named(wait: Wait) -> str:
    return f'a wait for "{wait.signal}"' if wait.signal else f"the sleep at {wait.place}"
