"""Makes the moves of traces in Crane.

A move is over when the worker has reported all that the plain run did, a beat of the pulse has passed since, and the
node shows the same open waits and ended runs. What does not happen is given up only after many beats without news.
"""

import json
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from datetime import datetime
from queue import Empty
from typing import Any
from urllib.parse import quote

from workflows.oracle.node_clock import JUMP_SECONDS
from workflows.oracle.referee import Difference, Referee, Seen, warnings_of
from workflows.oracle.stage import Stage
from workflows.oracle.traces import ROOT, Action, Trace, Wait

_SIDE_BY_SIDE = 250
_PAUSE_SECONDS = 0.3
_SHARED = ("kill", "expire")
"""The actions that reach all trials of a stage."""
_PATIENCE_AFTER_JUMP = 12
"""When its clock has jumped, a node gives its workers three seconds to list their bodies before it begins an undo."""


@dataclass(frozen=True)
class Care:
    """How many beats a trial waits."""

    calm: int
    """After a move has had all its consequences."""
    patience: int
    """For a consequence. Each also takes a pause, since the SDKs wait for a second before they let a run be held."""


QUICK = Care(calm=1, patience=8)
CAREFUL = Care(calm=3, patience=20)


@dataclass(frozen=True)
class Finding:
    """The first difference of a trial, and the number of its move."""

    trace: Trace
    mode: str
    move: int
    difference: Difference


def play(stage: Stage, traces: list[Trace], care: Care) -> list[Finding | None]:
    """Runs trials side by side. Those with a timeout that runs out form groups, by what else they have to share."""
    patient = replace(care, patience=care.patience + _PATIENCE_AFTER_JUMP)
    trials = [_Trial(stage, trace, patient if trace.expiry else care) for trace in traces]
    groups: defaultdict[str, list[_Trial]] = defaultdict(list)
    for trial, trace in zip(trials, traces, strict=True):
        first = next((move.action.do for move in trace.moves if move.action.do in _SHARED), "")
        groups[trace.expiry and first].append(trial)
    for group in groups.values():
        _play_together(stage, group)
    return [trial.finding for trial in trials]


def _play_together(stage: Stage, trials: "list[_Trial]") -> None:
    """Each trial waits at a shared action for the others, so that one new worker or one jump serves them all."""
    with ThreadPoolExecutor(_SIDE_BY_SIDE) as threads:
        while any(needs := list(threads.map(_Trial.play, trials))):
            trials = [trial for trial, need in zip(trials, needs, strict=True) if need]
            if "kill" in needs:
                stage.replace_worker()
                stage.await_suspects()
            else:
                stage.let_timeouts_run_out()


class _Trial:
    def __init__(self, stage: Stage, trace: Trace, care: Care) -> None:
        self.finding: Finding | None = None
        self._stage = stage
        self._trace = trace
        self._care = care
        self._number, self._notes = stage.admit()
        self._referee = Referee(trace)
        self._next = 0
        self._ids: dict[str, str] = {}
        self._seen: dict[str, Seen] = {}
        self._read: dict[str, int] = {}

    def play(self) -> str:
        """Makes moves until it needs a shared action, and returns that. The empty text means that the trial is over."""
        moves, first = self._trace.moves, self._next
        try:
            for self._next in range(first, len(moves)):
                move = moves[self._next]
                if move.action.do in _SHARED and self._next > first:
                    return move.action.do
                self._referee.begin(move)
                self._act(move.action)
                self._follow()
        except Difference as difference:
            self.finding = Finding(self._trace, self._stage.mode, self._next, difference)
            for run in self._ids.values():
                self._stage.request("DELETE", f"/runs/{run}")
        self._stage.dismiss(self._number)
        return ""

    def _act(self, action: Action) -> None:
        path = f"/runs/{self._ids.get(action.run)}"
        match action.do:
            case "start":
                program = self._trace.program
                # The node can skip only the earliest timer of a run, so their lengths follow the order of the trace.
                seconds = {place: rank * 3600 for rank, place in enumerate(self._trace.timers, 1)}
                seconds |= {self._trace.expiry: JUMP_SECONDS} if self._trace.expiry else {}
                input = {"trial": self._number, "place": ROOT, "code": json.dumps([program, seconds])}
                flow = self._stage.flow + "_blocking" * program["blocks"]
                self._ids[ROOT] = self._request("POST", "/runs?view=summary", {"workflow": flow, "input": input})[
                    "run_id"
                ]
            case "skip":
                self._request("POST", f"{path}/skip-timer")
            case "send":
                self._request("POST", f"{path}/signals/{quote(action.name, safe='')}", action.data)
            case "cancel":
                self._request("DELETE", path)
            case "finish" | "fire":
                self._stage.tell(self._number, action.do, action.place)
            case _:
                assert action.do in _SHARED, action

    def _request(self, method: str, path: str, body: object = None) -> Any:
        status, answer = self._stage.request(method, path, body)
        if status >= 300:
            raise Difference("the node refuses a request", f"{method} {path} gets {status}: {answer}")
        return answer

    def _follow(self) -> None:
        referee, pulse = self._referee, self._stage.pulse
        calm = silence = 0
        while calm < self._care.calm:
            beat = pulse.begun
            if self._take_notes(_PAUSE_SECONDS if referee.missing or silence > 1 else 0):
                silence = 0
                continue
            pulse.await_beat(beat)
            was_missing = bool(referee.missing)
            # The worker reports an undo before the node learns of its end, so the notes are read last.
            has_news = self._read_runs() | self._take_notes(0)
            lack = referee.lack(self._seen)
            calm = 0 if lack or was_missing else calm + 1
            silence = 0 if has_news or not lack else silence + 1
            if lack and silence > self._care.patience:
                raise lack

    def _take_notes(self, seconds: float) -> bool:
        count = 0
        try:
            while True:
                note = self._notes.get(timeout=0 if count else seconds)
                count += 1
                if note.kind == "enter":
                    self._ids[note.place] = note.text
                else:
                    self._referee.take(note)
        except Empty:
            return count > 0

    def _read_runs(self) -> bool:
        """Reads the new events of the runs that the move is about. Returns whether there were any."""
        has_news = False
        runs = self._referee.move.runs
        for place in runs.keys() & self._ids.keys():
            seen, path = self._seen.setdefault(place, Seen()), f"/runs/{self._ids[place]}"
            if seen.ended and (end := runs[place].end) and end.warnings - warnings_of(seen.ended):
                seen.ended = self._request("GET", path)
            # The worker's notes tell all about a run that only has steps.
            has_waits = seen.waits or runs[place].waits or runs[place].stopped_waits
            if seen.ended or not (has_waits or runs[place].end or self._referee.missing):
                continue
            for event in self._request("GET", f"{path}/events?after={self._read.get(place, 0)}") or ():
                has_news, self._read[place] = True, event["seq"]
                if event["type"] in ("run_completed", "run_failed", "run_cancelled"):
                    seen.ended = self._request("GET", path)
                    seen.waits.clear()
                elif event["type"] == "code_diverged":
                    seen.hold = str(event["data"])
                elif event["type"] == "step_waiting" and event["data"]["kind"] in ("time", "signal"):
                    seen.waits[event["step"]] = self._wait_of(event)
                elif event["type"] in ("step_completed", "step_failed", "step_cancelled"):
                    seen.waits.pop(event["step"], None)
        return has_news

    def _wait_of(self, event: dict[str, Any]) -> Wait:
        data, place = event["data"], ""
        if data.get("until"):
            since, until = (datetime.fromisoformat(time[:19]) for time in (event["at"], data["until"]))
            places = dict(enumerate(self._trace.timers, 1))
            place = places.get(round((until - since).total_seconds() / 3600), "an unknown place")
        return Wait(data["text"] if data["kind"] == "signal" else "", place)
