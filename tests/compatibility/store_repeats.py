"""Drives the runs of tests/stores/repeats.tar.gz after they were stored, and checks what they have kept.

The name of a run begins with its age. The `first` runs are in a snapshot, and the `second` ones only in the journal.
tests/e2e/rewinds ends them too, after it has copied that store into PostgreSQL.
"""

from pathlib import Path
from typing import Any

from compatibility import store_payments
from kit import eventually

APPLICATION = (Path(__file__).parent / "repeats/desk.py").read_text()
VERSION = {"CRANE_CODE_VERSION": "v1"}
"""This code does not make the call of `grant` at most once, so only the stored note can."""
AGES = ("first", "second")
FACTS = {
    "forked": "repeats_foreseen",
    "insisted": "source_effects",
    "waiting turn": "earlier_turns_named",
    "resent child": "undo_above",
    "quoted": "reference_read",
    "stricter": "made_at_most_once",
}
"""The type, member or note that the events of each run have. They do not show the earlier turns in an order."""
EFFECTS = [f"paid {age} stricter" for age in AGES]
"""All that the worker has left to do. Neither of these payments was made before."""


class Desk(store_payments.Desk):
    """Also knows the only child of a run, as `NAME child`."""

    def path(self, name: str) -> str:
        path = super().path(name.removesuffix(" child"))
        if not name.endswith(" child"):
            return path
        (child,) = eventually(lambda: self.api(f"/runs?parent={path.removeprefix('/runs/')}"))
        return f"/runs/{child['run_id']}"


def missing_facts(desk: Desk, *ages: str) -> list[str]:
    wanted = [(f"{age} {name}", fact) for age in ages for name, fact in FACTS.items()]
    return [f"{name}: {fact}" for name, fact in wanted if not desk.has(name, fact)]


def continue_runs(desk: Desk) -> None:
    """Needs a worker with the application."""
    for age in AGES:
        _start_fork(desk, age)
        _hold_fork(desk, age)
        _end_children(desk, age)
        _end_tool_calls(desk, age)


def _start_fork(desk: Desk, age: str) -> None:
    """The fork is queued behind another run, and so has not warned yet."""
    assert "warnings" not in desk.api(desk.path(f"{age} forked"))
    for name in (f"{age} ahead", f"{age} forked"):
        desk.act(name, "signals/go", False)
    assert desk.outcome(f"{age} forked") == ("not charged", ["repeated_effect"])


def _hold_fork(desk: Desk, age: str) -> None:
    """The fork has kept the error of a call. Only its note says that the source has paid inside that call."""
    name = f"{age} insisted"
    path = desk.path(name)
    desk.act(name, "signals/go")
    run = eventually(lambda: desk.api(path), holds=lambda run: run["completed_at"] or _is_held(run))
    assert _is_held(run), f"{name} has paid again"
    desk.answer(name, "diverged", "fail")
    assert desk.outcome(name) == ("not booked", [])


def _is_held(run: Any) -> bool:
    return (run.get("waiting_for") or {}).get("kind") == "diverged"


def _end_children(desk: Desk, age: str) -> None:
    desk.act(f"{age} waiting turn child", "signals/go")
    assert desk.outcome(f"{age} waiting turn")[0] == "in doubt"
    desk.act(f"{age} resent child", "signals/go")
    desk.assume(f"{age} resent child")
    assert desk.outcome(f"{age} resent")[0] == "by hand"


def _end_tool_calls(desk: Desk, age: str) -> None:
    assert "warnings" not in desk.api(desk.path(f"{age} quoted"))
    desk.act(f"{age} quoted", "signals/go")
    assert desk.outcome(f"{age} quoted") == (None, ["repeated_effect"])
    desk.act(f"{age} stricter", "steps/granting.grant.1/approve")
    assert desk.outcome(f"{age} stricter")[0] == "tried"
