"""Drives the runs of tests/stores/payments.tar.gz after they were stored, and checks what they have kept.

The name of a run begins with its age. The `first` runs are in a snapshot, and the `second` ones only in the journal.
tests/e2e/rewinds ends them too, after it has copied that store into PostgreSQL.
"""

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from kit import eventually, fetch

APPLICATION = (Path(__file__).parent / "payments/desk.py").read_text()
VERSION = {"CRANE_CODE_VERSION": "v2"}
AGES = ("first", "second")
FACTS = {
    "joined": ["call_joined"],
    "deferred": ["call_deferred"],
    "refused": ["result_assumed", "assumption_refused", "returns"],
    "sought": ["outcome_asked", "next_at"],
    "quoted": ["reference_read"],
    "renamed": ["reference_withheld"],
    "forked": ["copied_from"],
    "stricter": ["made_at_most_once"],
    "ordered": ["other_run_seen"],
    "waiting turn": ["earlier_turns_named"],
    "split": ["doubt_outlives_run"],
    "settled": ["call_settled_late"],
    "withheld": ["undo_withheld"],
    "allowed": ["undo_allowed"],
}
"""The types, members and notes that the events of each run have."""
EFFECTS = [
    "paid second repeated",
    *(f"paid {age} deferred" for age in AGES),
    *(f"refunded {age} {name}" for age in AGES for name in ("split found", "withheld")),
]
"""All that the worker has left to do. Neither of these payments was made before."""


@dataclass
class Desk:
    """The runs of a node. Each is known by the `name` in its input, and a fork hides its source."""

    url: str

    def api(self, path: str, body: object = None) -> Any:
        data = None if body is None else json.dumps(body)
        response = fetch(f"{self.url}/api/v1{path}", data, {"content-type": "application/json"})
        assert response.status < 300, (path, response.text)
        return response.json

    def path(self, name: str) -> str:
        return next(f"/runs/{run['run_id']}" for run in self.api("/runs?limit=100") if run["input"].get("name") == name)

    def start(self, workflow: str, name: str, **more: str) -> None:
        self.api("/runs", {"workflow": workflow, "input": {"name": name, **more}})

    def act(self, name: str, action: str, body: object = None) -> Any:
        return self.api(f"{self.path(name)}/{action}", {} if body is None else body)

    def has(self, name: str, *facts: str) -> bool:
        events = json.dumps(self.api(f"{self.path(name)}/events?limit=1000"))
        return all(f'"{fact}"' in events for fact in facts)

    def waits(self, name: str, kind: str, count: int = 1) -> Any:
        """Returns the waits of this kind, once a run has as many."""
        path, query = (self.path(name), f"kind={kind}&limit=100" + "&all_doubts=true" * (kind == "outcome"))
        return eventually(
            lambda: [wait for wait in self.api(f"/waits?{query}") if path.endswith(wait["run_id"])],
            holds=lambda waits: len(waits) == count,
        )

    def answer(self, name: str, kind: str, answer: object) -> None:
        (wait,) = self.waits(name, kind)
        self.act(name, f"steps/{wait['step']}/answer", answer)

    def assume(self, name: str, output: object = "by hand") -> None:
        self.answer(name, "outcome", {"outcome": "assume", "output": output})

    def ended(self, name: str) -> Any:
        path = self.path(name)
        return eventually(lambda: self.api(path), holds=lambda run: run["completed_at"])

    def outcome(self, name: str) -> tuple[object, list[str]]:
        """The result of a run that completes, and the kinds of its warnings."""
        run = self.ended(name)
        assert run["status"] == "completed", run
        return run["result"], [warning["kind"] for warning in run.get("warnings", [])]

    def undone(self, name: str, count: int = 1) -> None:
        path = self.path(name)
        eventually(
            lambda: self.api(path),
            holds=lambda run: run["completed_at"] and run.get("undo", {}).get("completed") == count,
        )


def missing_facts(desk: Desk) -> list[str]:
    wanted = [(f"{age} {name}", fact) for age in AGES for name, facts in FACTS.items() for fact in facts]
    return [f"{name}: {fact}" for name, fact in [*wanted, ("second repeated", "repeat")] if not desk.has(name, fact)]


def continue_runs(desk: Desk) -> None:
    """Needs a worker with the application."""
    for age in AGES:
        _end_equal_calls(desk, age)
        _end_questions(desk, age)
        _end_edited_runs(desk, age)
        _end_turns(desk, age)
        _settle_ended_runs(desk, age)
    # The node was killed in the look-up before this repeat.
    assert desk.outcome("second repeated") == ("paid second repeated", [])


def _end_equal_calls(desk: Desk, age: str) -> None:
    desk.assume(f"{age} joined")
    desk.answer(f"{age} deferred", "outcome", {"outcome": "fail"})
    desk.act(f"{age} quoted", "signals/go")
    receipt, warnings = desk.outcome(f"{age} joined")
    assert receipt == "by hand" and "joined_call" in warnings
    assert desk.outcome(f"{age} deferred") == (f"paid {age} deferred", [])
    assert desk.outcome(f"{age} quoted") == (32, ["repeated_effect"])
    desk.answer(f"{age} ordered", "diverged", "fail")
    assert desk.outcome(f"{age} ordered")[0] == "not shipped"


def _end_questions(desk: Desk, age: str) -> None:
    (refused,) = desk.waits(f"{age} refused", "outcome")
    assert refused["outcome"]["result_schema"]["type"] == "string"
    assert "7 does not fit" in refused["outcome"]["refused_result"]
    for name in (f"{age} refused", f"{age} stricter"):
        desk.assume(name)
        assert desk.outcome(name)[0] == "by hand"

    # The store is two days old, so a look-up was due at the start. It finds nothing if it comes before the worker.
    path = desk.path(f"{age} sought")

    def days_with_look_ups() -> set[str]:
        return {one["at"][:10] for one in desk.api(f"{path}/events?limit=1000") if one["type"] == "look_up_started"}

    eventually(days_with_look_ups, holds=lambda days: len(days) == 2)

    def look_again() -> object:
        fetch(f"{desk.url}/api/v1{path}/steps/paying.pay.1/try-now", "{}", {"content-type": "application/json"})
        return desk.api(path)["result"]

    assert eventually(look_again) == f"found {age} sought"


def _end_edited_runs(desk: Desk, age: str) -> None:
    desk.act(f"{age} forked", "signals/go")
    for name in (f"{age} renamed", f"{age} forked"):
        desk.answer(name, "diverged", "keep")
        assert desk.outcome(name)[0] == f"charged {name}"


def _end_turns(desk: Desk, age: str) -> None:
    """The waiting turn has the earlier one in its events. A new turn learns of it from the thread's row."""
    desk.start("chatting", f"{age} new turn", chat=f"{age} chat")
    for name in (f"{age} waiting turn", f"{age} new turn"):
        desk.act(name, "signals/go")
        assert desk.outcome(name)[0] == "in doubt"


def _settle_ended_runs(desk: Desk, age: str) -> None:
    split = desk.ended(f"{age} split")
    (settlement,), (doubt,) = (split["late_settlements"], desk.waits(f"{age} split", "outcome"))
    assert (settlement["how"], settlement["comment"], split["undos_kept_back"]) == ("failed", "not booked", True)
    assert (doubt["outcome"]["ended"], doubt["outcome"]["found"]) == (True, f"found {age} split found")
    desk.assume(f"{age} split")
    desk.undone(f"{age} split")

    assert [one["output"] for one in desk.ended(f"{age} settled")["late_settlements"]] == ["by hand"]
    assert desk.ended(f"{age} withheld")["undo"]["failed"] == 1
    desk.act(f"{age} withheld", "undo", {"anyway": True})
    for name in ("withheld", "settled", "allowed"):
        desk.undone(f"{age} {name}")
