"""Switches a safeguard of the SDK off, for the negative controls."""

from collections.abc import Callable
from contextlib import ExitStack
from typing import Any
from unittest.mock import patch

from crane._client import recorded_requests
from crane._engine import callers, changes, lost_changes, order, origins, times, turn, warnings
from crane._engine.record import Record
from crane._serialization.outputs import Output

_patches = ExitStack()
_selected = [""]


def select(name: str) -> None:
    """Takes the last fault back, and applies this one."""
    if _selected != [name]:
        _selected[0] = name
        _patches.close()
        if name:
            _patches.enter_context(_FAULTS[name]() if name in _FAULTS else _without_warning(name))


def _nothing(*_: Any) -> None:
    pass


def _same(value: object) -> object:
    return value


def _without_notes(of_timers: bool) -> Any:
    note = vars(order.Order)["_note"]

    def fewer(self: order.Order, arrival: order.Arrival) -> None:
        if bool(arrival.number) != of_timers:
            note(self, arrival)

    return patch.object(order.Order, "_note", fewer)


def _without_warning(name: str) -> Any:
    add = warnings.Unsent.add

    def fewer(self: warnings.Unsent, kind: str, message: str, step: str) -> None:
        if kind != name:
            add(self, kind, message, step)

    return patch.object(warnings.Unsent, "add", fewer)


_FAULTS: dict[str, Callable[[], Any]] = {
    "changes": lambda: patch.object(changes.Watch, "replay", _nothing),
    "timer_notes": lambda: _without_notes(of_timers=True),
    "answer_order": lambda: _without_notes(of_timers=False),
    "origins": lambda: patch.object(origins, "_is_other", _nothing),
    "other_runs": lambda: patch.object(recorded_requests, "recording", _nothing),
    "hidden_changes": lambda: patch.object(lost_changes, "report", _nothing),
    "contexts": lambda: patch.object(callers, "is_context", _nothing),
    "validators": lambda: patch.object(Output, "restorer", property(_nothing)),
    "times": lambda: patch.object(times.Times, "wait", _nothing),
    "default_state": lambda: patch.object(turn, "copy_of", _same),
    # The jobs of a pool stay outside while a function repeats what an earlier release has recorded.
    "threads": lambda: patch.object(Record, "follows_first_rules", True),
}
