"""The referee accepts a run that follows its trace, and names each planted difference."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from workflows.oracle.examples import race
from workflows.oracle.plain import Plain
from workflows.oracle.programs import program, send, signal, sleep, step, together, workflow
from workflows.oracle.referee import Difference, Referee, Seen
from workflows.oracle.traces import ROOT, Move, Note, RunState, Trace, Wait
from workflows.programs import throw

Notes = list[Note]
Runs = dict[str, Seen]
Plant = Callable[[Notes, Runs], object]

PROGRAM = program(
    together("gather", step(1, undo=True), step(2, undo=True)),  # 1 to 3
    race("python", signal("add"), signal("remove")),  # 4 to 6
    race("python", workflow(sleep(9), step(pays=True)), step(2)),  # 7 to 11
    race("python", step(5, undo=True), sleep(1)),  # 12 to 14
    throw("declined"),
    events=[send(0, "remove"), send(0, "add")],
)
LAST = "13"
"""The place of the last move."""


def shown(state: RunState) -> Seen:
    """What a faultless node shows."""
    seen = Seen(waits={str(wait): wait for wait in state.waits})
    if end := state.end:
        seen.ended = {"status": end.status, "error": "[[declined]]", "unused_signals": dict(end.unused_signals)}
    return seen


def verdict(trace: Trace, at: str, plant: Plant) -> str:
    """The kind of difference in a run that is faultless, but for the move that ends the call `at`."""
    referee = Referee(trace)

    def follow(move: Move) -> None:
        referee.begin(move)
        undos = [Note("undo", ROOT, place) for run in move.runs.values() if run.end for place in run.end.undo_order]
        notes, runs = [*move.notes, *undos], {place: shown(state) for place, state in move.runs.items()}
        if move.action.place == at:
            plant(notes, runs)
        for note in notes:
            referee.take(note)
        if lack := referee.lack(runs):
            raise lack

    try:
        for move in trace.moves:
            follow(move)
    except Difference as difference:
        return difference.kind
    return "none"


def first(*note: str) -> Plant:
    return lambda notes, _: notes.insert(0, Note(*note))


def last(*note: str) -> Plant:
    return lambda notes, _: notes.append(Note(*note))


def without(kind: str, place: str) -> Plant:
    return lambda notes, _: notes.remove(next(one for one in notes if (one.kind, one.place) == (kind, place)))


def seen_as(**members: Any) -> Plant:
    return lambda _, runs: runs.update({ROOT: replace(runs[ROOT], **members)})


def ended_with(**members: Any) -> Plant:
    return lambda _, runs: (runs[ROOT].ended or {}).update(members)


PLANTS: dict[str, tuple[str, Plant]] = {
    "none": ("11", last("outcome", ROOT, "2", '{"value": "2"}')),
    "a replay goes another way": ("11", last("outcome", ROOT, "2", '{"value": "3"}')),
    "a replay is held": ("11", seen_as(hold="it has made another call")),
    "a function goes another way": ("2", first("outcome", ROOT, "2", '{"error": "declined"}')),
    "a function does not go on": ("2", without("outcome", "2")),
    "a later signal wins": ("3", first("outcome", ROOT, "5", '{"value": "add #2"}')),
    "a signal is lost": ("3", without("outcome", "6")),
    "a signal is neither read nor unused": (LAST, ended_with(unused_signals={})),
    "a step begins in a dropped inner workflow": ("14", last("begin", "8", "10")),
    "a wait stays open in a dropped inner workflow": ("14", seen_as(waits={"sleep": Wait("", "9")})),
    "a wait is not open": ("11", seen_as(waits={})),
    "a step does not begin": ("11", without("begin", "13")),
    "a step runs again": ("11", last("begin", ROOT, "2")),
    "steps begin in another order": ("", lambda notes, _: notes.reverse()),
    "a step is interrupted": ("14", last("interrupt", ROOT, "13")),
    "a step is undone that should stand": ("11", last("undo", ROOT, "2")),
    "an undo overtakes its step": (LAST, first("undo", ROOT, "13")),
    "undos run in another order": (LAST, lambda notes, _: notes.insert(-2, notes.pop())),
    "a step is not undone": (LAST, without("undo", "3")),
    "an undo runs twice": (LAST, last("undo", ROOT, "3")),
    "a run does not end": (LAST, seen_as(ended=None)),
    "a run ends too early": ("11", seen_as(ended={"status": "failed", "error": "a bug"})),
    "a run ends differently": (LAST, ended_with(error="a bug")),
}


@pytest.mark.parametrize("language", ["python"])
def test_objects_to_warning_in_run_that_has_skipped_nothing(plain: Plain):
    trace = plain.trace(program(sleep(1), throw("declined")))
    warned = ended_with(warnings=[{"kind": "skipped_clean_up"}])
    assert verdict(trace, "1", warned) == "the warning skipped_clean_up is needless"


@pytest.mark.parametrize("language", ["python"])
def test_names_each_planted_difference(plain: Plain):
    trace = plain.trace(PROGRAM)
    assert {kind: verdict(trace, *planted) for kind, planted in PLANTS.items()} == {kind: kind for kind in PLANTS}
