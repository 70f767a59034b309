"""Plays programs that pay in Crane.

The trials of a stage take their turns together. When the worker has nothing more to report, each trial does the one
thing that is due next on its own clock of ticks.
"""

import heapq
import itertools
import json
import time
from collections import Counter, defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any

from workflows.oracle.ledger.books import Books, Fault
from workflows.oracle.ledger.excuses import Payment, Reason, Warned, is_within
from workflows.oracle.ledger.journals import repeated_effects, top_of
from workflows.oracle.ledger.operator import Operator, node_of
from workflows.oracle.ledger.programs import SHARED
from workflows.oracle.node_clock import JUMP_SECONDS
from workflows.oracle.programs import Node
from workflows.oracle.stage import Stage
from workflows.oracle.traces import ROOT, Note

ORDERED_REFUNDS = "refunds of unpaid claims on a person's order"

_SIDE_BY_SIDE = 250
_MOST_TURNS = 150
_PATIENCE = 7
"""The idle turns after which an open run counts as at rest. Each skips a timer, and a question needs five look-ups."""
_IDLE_SECONDS = 0.2
"""The least time of an idle turn. The SDKs wait for a second before they let a run be held."""
_ANSWER_TICKS = 2
_ENDED = ("completed", "failed", "cancelled")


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
        self.await_suspects()

    def own_settings(self) -> dict[str, Any]:
        # Bodies keep their slots until their turns come.
        version = {"generation": self.generation, "version": f"v{self.generation}"}
        return {**version, "timeout": JUMP_SECONDS, "slots": 1000}


@dataclass(frozen=True)
class Outcome:
    """How a trial has gone."""

    program: Node
    faults: list[Fault]
    history: tuple[str, ...]
    """If there are faults, it leaves out the other claims."""
    counts: Counter[str]
    """What has happened how often."""
    excused: Counter[Reason]
    has_stalled: bool
    """Whether runs were left open that had no question for anybody. A slow machine can cause that."""


def play(stage: PayingStage, programs: list[Node]) -> list[Outcome]:
    """Runs trials side by side. They form groups by their shared event, which happens once all wait for it."""
    groups: defaultdict[str, list[int]] = defaultdict(list)
    for index, program in enumerate(programs):
        shared = (event["op"] for event in program["events"] if event["op"] in SHARED)
        groups[next(shared, SHARED[0])].append(index)
    outcomes: dict[int, Outcome] = {}
    for indices in (it[at : at + _SIDE_BY_SIDE] for it in groups.values() for at in range(0, len(it), _SIDE_BY_SIDE)):
        trials = [_Trial(stage, programs[index]) for index in indices]
        _play_together(stage, trials)
        outcomes |= {index: trial.close() for index, trial in zip(indices, trials, strict=True)}
    return [outcomes[index] for index in range(len(programs))]


def _play_together(stage: PayingStage, trials: "list[_Trial]") -> None:
    while trials := [trial for trial in trials if not trial.is_over]:
        has_news, began = True, time.monotonic()
        while has_news:
            stage.pulse.await_beat(stage.pulse.begun)
            has_news = any([trial.take_notes() for trial in trials])
        moving = [trial for trial in trials if not trial.awaited]
        if not moving:
            (stage.replace_worker if trials[0].awaited == "deploy" else stage.let_timeouts_run_out)()
            for trial in trials:
                trial.resume()
            continue
        waits = _open_waits(stage)
        if not all([trial.take_turn(waits) for trial in moving]):
            time.sleep(max(0, began + _IDLE_SECONDS - time.monotonic()))


def _open_waits(stage: Stage) -> dict[str, list[dict[str, Any]]]:
    """The open waits of all runs, by run."""
    waits: defaultdict[str, list[dict[str, Any]]] = defaultdict(list)
    for wait in stage.pages("/waits?outcomes=true&limit=100"):
        waits[wait["run_id"]].append(wait)
    return waits


def _step_of(key: str) -> str:
    """`RUN/ADDRESS` for the key of a step, or of its function or undo."""
    return key.rpartition("/")[0].partition(":")[0]


class _Trial:
    def __init__(self, stage: PayingStage, program: Node) -> None:
        self.is_over = False
        self.awaited = ""
        """The shared event for which it waits."""
        self._stage = stage
        self._program = program
        self._number, self._notes = stage.admit()
        self._books = Books()
        self._history: list[tuple[str, str]] = []
        """Lines, each with the call that it is about."""
        self._operator = Operator(stage, program, self._books, self._log)
        self._agenda: list[tuple[int, int, Callable[[], object]]] = []
        self._order = itertools.count()
        self._seen: set[object] = set()
        self._counts = Counter[str]()
        self._bodies: dict[str, tuple[str, str]] = {}
        """The claim and the call of each payment that waits for the bank's answer, by its ticket."""
        self._safeguards: dict[str, str] = {}
        """The safeguard with which the attempts of each step key have begun."""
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

    def resume(self) -> None:
        """The shared event has happened."""
        if self.awaited == "deploy":
            for claim, call in self._bodies.values():
                self._books.lose_body(claim, call)
        self.awaited = ""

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
        self._log(f"the runs are {', '.join(run['status'] for run in runs)}")
        warnings = self._warnings(runs) if self._books.second_payments else []
        for run in (left_open := [run["run_id"] for run in runs if run["status"] not in _ENDED]):
            self._stage.request("DELETE", f"/runs/{run}")
        self._stage.dismiss(self._number)
        verdict = self._books.verdict(warnings)
        counts = self._counts + self._operator.done + Counter({"second payments": self._books.second_payments})
        counts[ORDERED_REFUNDS] = self._books.ordered_refunds
        has_stalled = bool(left_open) and not self._is_asking
        for fault in verdict.faults:
            self._log(f"nothing excuses {self._name(fault.call)}")
        claims = [fault.claim for fault in verdict.faults]
        history = [line for call, line in self._history if not claims or any(is_within(one, call) for one in claims)]
        return Outcome(self._program, verdict.faults, tuple(history), counts, verdict.excused, has_stalled)

    def _warnings(self, runs: list[dict[str, Any]]) -> list[Warned]:
        tops = {run["run_id"]: top_of(self._stage, run["run_id"]) for run in runs}
        warnings: list[Warned] = []
        for run in runs:
            if any(warning["kind"] == "repeated_effect" for warning in run.get("warnings", ())):
                family = frozenset(other for other, top in tops.items() if top == tops[run["run_id"]])
                warnings += repeated_effects(self._stage, run["run_id"], family)
        for warning in warnings:
            self._log(f"{warning.reason.value}: {self._name(warning.call)}", warning.claim)
        return warnings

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
            if self._is_new(content["name"]):
                self._take_call(note.kind, run, claim, content)
            if content.get("op") in ("step", "workflow") and content["number"] > 1:
                self._take_equal_call(claim, content)
            return
        step = node_of(self._program, claim)
        if note.kind == "refund":
            call = _step_of(content["key"])
            self._log(f"{claim} is refunded for {self._name(call)}", claim)
            self._counts["refunds"] += 1
            self._books.refund(step, claim, call, content["reference"])
        elif note.kind == "search":
            word = self._books.search(step, claim, content["reference"])
            self._counts["look-ups"] += 1
            self._stage.tell(self._number, word, content["ticket"])
            if word == "finish":
                self._log(f"a look-up finds {claim}", claim)
        else:
            word = self._pay(step, claim, content) if note.kind == "pay" else "decline" if step["fails"] else "finish"
            self._plan(step["ticks"], partial(self._end_body, claim, word, content, self._stage.generation))

    def _pay(self, step: Node, claim: str, request: dict[str, Any]) -> str:
        # Further attempts keep the options of the first, but only code that sends a key has one.
        own, call = request["safeguard"], _step_of(request["key"])
        first = self._safeguards.setdefault(request["key"], own)
        safeguard = own if own in ("none", "reference") or first not in ("none", "reference") else first
        word = self._books.request(step, Payment(claim, call, safeguard, request["reference"]))
        self._bodies[request["ticket"]] = claim, call
        self._counts["requests"] += 1
        self._counts["lost answers"] += word == "lose"
        self._counts["requests after a change of options"] += own != step["safeguards"][0]
        count = len(self._books.account(claim).standing)
        self._log(f"{self._name(call)} asks to pay {claim} with `{own}`; payments: {count}", claim)
        return word

    def _take_call(self, kind: str, run: str, claim: str, call: dict[str, Any]) -> None:
        if kind == "timer":
            self._plan(call["ticks"], partial(self._fire, claim, call["name"]))
        elif call["op"] == "sleep":
            self._plan(call["ticks"], partial(self._skip_timer, run))
        elif call["op"] in ("step", "workflow"):
            self._log(f"{claim} is called; equal calls: {call['number'] - 1}, kept: {call['kept']}", claim)

    def _take_equal_call(self, claim: str, call: dict[str, Any]) -> None:
        """A replay reports all calls again. Only the latest may be new, if a hold or a cancel has cut it off.

        After a retry of the run, a function may keep a workflow that had given it no result before.
        """
        function, number = _step_of(call["key"]), call["number"]
        is_latest = (function, claim, number + 1) not in self._seen
        is_new = self._is_new((function, claim, number))
        if call["op"] == "step":
            if is_latest:
                self._books.step_called_again(function, claim, number, call["kept"])
        elif is_new or self._books.keeps_more(function, claim, call["kept"]):
            others = self._operator.runs_of_other_forks(function.partition("/")[0])
            self._books.workflow_called_again(function, claim, call["kept"], call["is_running"], others)

    def _happen(self, event: Node) -> None:
        self._books.note_event(event["op"])
        if event["op"] in SHARED:
            self._log(event["op"])
            self._counts["deployments" if event["op"] == "deploy" else "jumps of the clock"] += 1
            self.awaited = event["op"]
        else:
            self._operator.act(event)

    def _end_body(self, claim: str, word: str, request: dict[str, Any], generation: int) -> None:
        self._bodies.pop(request["ticket"], None)
        if generation != self._stage.generation:
            return
        self._log(f"the body of {claim} {'returns' if word == 'finish' else 'raises'}", claim)
        if word != "lose" and "key" in request:
            self._books.settle(claim, _step_of(request["key"]))
        self._stage.tell(self._number, word, request["ticket"])

    def _fire(self, claim: str, name: str) -> None:
        self._log(f"the timer of {claim} fires", claim)
        self._stage.tell(self._number, "fire", name)

    def _skip_timer(self, run: str) -> None:
        self._stage.request("POST", f"/runs/{run}/skip-timer")

    def _open_runs(self) -> list[str]:
        def is_open(run: str) -> bool:
            return self._stage.request("GET", f"/runs/{run}?view=summary")[1]["status"] not in _ENDED

        return list(filter(is_open, self._operator.runs))

    def _plan(self, ticks: int, act: Callable[[], object]) -> None:
        heapq.heappush(self._agenda, (self._now + ticks, next(self._order), act))

    def _is_new(self, name: object) -> bool:
        is_new = name not in self._seen
        self._seen.add(name)
        return is_new

    def _name(self, call: str) -> str:
        run, _, step = call.partition("/")
        return f"run {self._operator.runs.index(run)}'s {step.replace(self._stage.flow, 'flow')}"

    def _log(self, text: str, call: str = "") -> None:
        self._history.append((call, f"at {self._now}: {text}"))
