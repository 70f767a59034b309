"""Plays programs that pay in Crane.

The trials of a stage take their turns together. When the worker has nothing more to report, each trial does the one
thing that is due next on its own clock of ticks.
"""

import heapq
import itertools
import json
import time
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any

from workflows.oracle.ledger.books import Books, Fault, Payment
from workflows.oracle.ledger.operator import Operator, node_of
from workflows.oracle.ledger.programs import SHARED
from workflows.oracle.node_clock import JUMP_SECONDS
from workflows.oracle.programs import Node
from workflows.oracle.stage import Stage
from workflows.oracle.traces import ROOT, Note

_MOST_TURNS = 150
_PATIENCE = 7
"""The idle turns after which an open run counts as at rest. Each skips a timer, and a question needs five look-ups."""
_IDLE_SECONDS = 0.2
"""The SDKs wait for a second before they let a run be held."""
_ANSWER_TICKS = 2


class PayingStage(Stage):
    """Each new worker is a deployment of another version."""

    app = "oracle/payer"
    generation = 0

    def replace_worker(self) -> None:
        # A worker has several sessions, and a run stays with its version while the node knows any of them.
        sessions = [one["session"] for one in self.request("GET", "/workers")[1] if one["worker"] == self.flow]
        self.generation += 1
        super().replace_worker()
        for session in sessions:
            self.request("DELETE", f"/workers/{session}")

    def own_settings(self) -> dict[str, Any]:
        # Bodies keep their slots until their turns come.
        version = {"generation": self.generation, "version": f"v{self.generation}"}
        return {**version, "timeout": JUMP_SECONDS, "slots": 1000}


@dataclass(frozen=True)
class Outcome:
    """How a trial has gone."""

    program: Node
    fault: Fault | None
    history: tuple[str, ...]
    requests: int
    second_payments: int
    has_stalled: bool
    """Whether runs were left open that had no question for anybody. A slow machine can cause that."""


def play(stage: PayingStage, programs: list[Node]) -> list[Outcome]:
    """Runs trials side by side. They form groups by their shared event, which happens once all wait for it."""
    groups: defaultdict[str, list[int]] = defaultdict(list)
    for index, program in enumerate(programs):
        shared = (event["op"] for event in program["events"] if event["op"] in SHARED)
        groups[next(shared, SHARED[0])].append(index)
    outcomes: dict[int, Outcome] = {}
    for indices in groups.values():
        trials = [_Trial(stage, programs[index]) for index in indices]
        _play_together(stage, trials)
        outcomes |= {index: trial.close() for index, trial in zip(indices, trials, strict=True)}
    return [outcomes[index] for index in range(len(programs))]


def _play_together(stage: PayingStage, trials: "list[_Trial]") -> None:
    while trials := [trial for trial in trials if not trial.is_over]:
        has_news = True
        while has_news:
            stage.pulse.await_beat(stage.pulse.begun)
            has_news = any([trial.take_notes() for trial in trials])
        moving = [trial for trial in trials if not trial.awaited]
        if not moving:
            (stage.replace_worker if trials[0].awaited == "deploy" else stage.let_timeouts_run_out)()
            for trial in trials:
                trial.awaited = ""
            continue
        waits = _open_waits(stage)
        if not all([trial.take_turn(waits) for trial in moving]):
            time.sleep(_IDLE_SECONDS)


def _open_waits(stage: Stage) -> dict[str, list[dict[str, Any]]]:
    """The open waits of all runs, by run."""
    waits: defaultdict[str, list[dict[str, Any]]] = defaultdict(list)
    for wait in stage.pages("/waits?outcomes=true&limit=100"):
        waits[wait["run_id"]].append(wait)
    return waits


class _Trial:
    def __init__(self, stage: PayingStage, program: Node) -> None:
        self.is_over = False
        self.awaited = ""
        """The shared event for which it waits."""
        self._stage = stage
        self._program = program
        self._number, self._notes = stage.admit()
        self._books = Books()
        self._history: list[str] = []
        self._operator = Operator(stage, program, self._books, self._log)
        self._agenda: list[tuple[int, int, Callable[[], object]]] = []
        self._order = itertools.count()
        self._seen: set[object] = set()
        self._now = self._turns = self._idle_turns = 0
        self._is_asking = False
        self._late = [event for event in program["events"] if event["late"]]
        for event in program["events"]:
            if not event["late"]:
                # An event comes after all else of its tick.
                heapq.heappush(self._agenda, (event["at"], 10**6 + next(self._order), partial(self._happen, event)))
        self._start()

    def take_notes(self) -> bool:
        """Returns whether the worker has reported anything."""
        has_news = not self._notes.empty()
        while not self._notes.empty():
            self._take(self._notes.get())
        return has_news

    def take_turn(self, waits: dict[str, list[dict[str, Any]]]) -> bool:
        """Returns false if it could only wait."""
        for wait in (wait for run in self._operator.runs for wait in waits.get(run, ())):
            if self._is_new((wait["run_id"], wait["step"], wait["since"])):
                self._plan(_ANSWER_TICKS, partial(self._operator.answer, wait))
        self._is_asking = any(run in waits for run in self._operator.runs)
        self._turns += 1
        self.is_over = self._turns > _MOST_TURNS
        if self._agenda:
            self._now, _, act = heapq.heappop(self._agenda)
            act()
        elif self._idle_turns < _PATIENCE and (runs := self._open_runs()):
            self._idle_turns += 1
            for run in runs:
                self._skip_timer(run)
            return False
        elif self._late:
            self._happen(self._late.pop(0))
        else:
            self.is_over = True
        self._idle_turns = 0
        return True

    def close(self) -> Outcome:
        """Judges what has happened so far, and then ends the runs."""
        self.take_notes()
        runs = [self._stage.request("GET", f"/runs/{run}?view=summary")[1] for run in self._operator.runs]
        warnings = {warning["kind"] for run in runs for warning in run.get("warnings", ())}
        self._log(f"the runs are {', '.join(run['status'] for run in runs)}; warnings: {sorted(warnings)}")
        for run in (left_open := self._open_runs()):
            self._stage.request("DELETE", f"/runs/{run}")
        self._stage.dismiss(self._number)
        books = self._books
        requests = sum(account.requests for account in books.accounts.values())
        fault = books.verdict("repeated_effect" in warnings)
        has_stalled = bool(left_open) and not self._is_asking
        return Outcome(self._program, fault, tuple(self._history), requests, books.second_payments, has_stalled)

    def _start(self) -> None:
        code = json.loads(json.dumps(self._program | {"events": []}), object_hook=self._for_this_generation)
        input = {"trial": self._number, "claim": ROOT, "code": json.dumps(code)}
        flow = self._stage.flow + "_blocking" * self._program["blocks"]
        status, run = self._stage.request("POST", "/runs?view=summary", {"workflow": flow, "input": input})
        assert status < 300, run
        self._operator.runs.append(run["run_id"])

    def _for_this_generation(self, node: Node) -> Node:
        """Chooses the step that has the first safeguard now, and the second after a deployment."""
        is_reversed = "safeguards" in node and self._stage.generation % 2
        return node | {"safeguards": node["safeguards"][::-1]} if is_reversed else node

    def _take(self, note: Note) -> None:
        run, claim, content = note.function, note.place, json.loads(note.text)
        if run not in self._operator.runs:
            self._operator.runs.append(run)
        if note.kind in ("call", "timer"):
            if self._is_new((content["name"], content.get("earlier"))):
                self._take_call(note.kind, run, claim, content)
            return
        step = node_of(self._program, claim)
        if note.kind == "refund":
            self._log(f"{claim} is refunded")
            self._books.refund(step, claim, content["reference"])
        elif note.kind == "search":
            word = self._books.search(step, claim, content["reference"])
            self._stage.tell(self._number, word, content["ticket"])
            if word == "finish":
                self._log(f"a look-up finds {claim}")
        else:
            word = "decline" if step["fails"] else "finish"
            if note.kind == "pay":
                word = self._books.request(step, Payment(claim, run, content["safeguard"], content["reference"]))
                count, number = len(self._books.account(claim).standing), self._operator.runs.index(run)
                self._log(f"run {number} asks to pay {claim} with `{content['safeguard']}`; payments: {count}")
            self._plan(step["ticks"], partial(self._end_body, claim, word, content["ticket"]))

    def _take_call(self, kind: str, run: str, claim: str, call: dict[str, Any]) -> None:
        if kind == "timer":
            self._plan(call["ticks"], partial(self._fire, claim, call["name"]))
        elif call["op"] == "sleep":
            self._plan(call["ticks"], partial(self._skip_timer, run))
        elif call["op"] in ("step", "workflow"):
            self._log(f"{claim} is called{call['earlier'] and ', and an equal call is ' + call['earlier']}")
            # Crane warns of a call beside an equal step that has been running, and can tell no more than that.
            is_running = call["op"] == "step" and self._books.account(claim).requests > 0
            if call["earlier"] == "read" or (call["earlier"] == "open" and not is_running):
                self._books.allow_repeat(claim)

    def _happen(self, event: Node) -> None:
        self._books.note_event(event["op"])
        if event["op"] in SHARED:
            self._log(event["op"])
            self.awaited = event["op"]
        else:
            self._operator.act(event)

    def _end_body(self, claim: str, word: str, ticket: str) -> None:
        self._log(f"the body of {claim} {'returns' if word == 'finish' else 'raises'}")
        self._stage.tell(self._number, word, ticket)

    def _fire(self, claim: str, name: str) -> None:
        self._log(f"the timer of {claim} fires")
        self._stage.tell(self._number, "fire", name)

    def _skip_timer(self, run: str) -> None:
        self._stage.request("POST", f"/runs/{run}/skip-timer")

    def _open_runs(self) -> list[str]:
        def is_open(run: str) -> bool:
            status = self._stage.request("GET", f"/runs/{run}?view=summary")[1]["status"]
            return status not in ("completed", "failed", "cancelled")

        return list(filter(is_open, self._operator.runs))

    def _plan(self, ticks: int, act: Callable[[], object]) -> None:
        heapq.heappush(self._agenda, (self._now + ticks, next(self._order), act))

    def _is_new(self, name: object) -> bool:
        is_new = name not in self._seen
        self._seen.add(name)
        return is_new

    def _log(self, text: str) -> None:
        self._history.append(f"at {self._now}: {text}")
