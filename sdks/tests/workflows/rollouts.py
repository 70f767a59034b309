"""Takes many stories through one rollout and one rollback, with real workers of two code versions."""

import json
import re
import time
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

from crane.models import OpenWait
from workflows import sites
from workflows.promises import History, judge
from workflows.sites import ENDS, Case, ask
from workflows.stories import LAST, PHASES, Message, Story, versions
from workflows.ways import Verdict, Ways

_MOST_KEEPS = 3


@dataclass
class _Run:
    name: str
    story: Story
    message: Message
    before: "_Run | None"
    """The previous turn of its thread."""
    case: Case | None = None
    history: History | None = None
    shown: dict[object, str] = field(default_factory=dict[object, str])
    """For each question, the amount that the function had when the question appeared."""
    answered: set[object] = field(default_factory=set[object])
    unanswered: set[object] = field(default_factory=set[object])
    """These do not count as asked again if one version withdraws them, and the other opens them anew."""
    keeps: int = 0

    @property
    def thread(self) -> str:
        return self.before.thread if self.before else self.name


class Rollout:
    """Plays the operator and the people who answer. A phase lasts until no run can get any further in it."""

    def __init__(self, ways: Ways, fault: str = "", patience: float = sites.PATIENCE_SECONDS / 4) -> None:
        self._ways, self._site, self._fault, self._patience = ways, ways.site, fault, patience
        self._phase = 0

    def compare(self, stories: Iterable[Story]) -> list[Verdict]:
        threads = [self._runs_of(story) for story in stories]
        runs = [run for thread in threads for run in thread]
        try:
            for self._phase, workers in enumerate(PHASES):
                due = [run for run in runs if run.message.phase <= self._phase and not run.history]
                for run in due:
                    self._note(run, phase=str(self._phase))
                self._deploy(workers)
                for run in due:
                    run.case = run.case or self._start(run)
                self._settle(due)
        finally:
            self._deploy(())
            self._site.cases.clear()
        return [judge(thread[0].story, [run.history for run in thread if run.history]) for thread in threads]

    def _runs_of(self, story: Story) -> list[_Run]:
        runs: list[_Run] = []
        for message in story.messages:
            runs.append(_Run(f"deployed-{next(self._ways.numbers)}", story, message, runs[-1] if runs else None))
        return runs

    def _deploy(self, workers: tuple[str, ...]) -> None:
        """A version that is kept is never without a worker, and nothing begins on a worker that is about to stop."""
        running = {worker for phase in PHASES for worker in phase} & self._site.workers.keys()
        for worker in set(workers) - running:
            if worker.endswith("-kept"):
                self._spawn(worker)
        for worker in running - set(workers):
            self._site.stop(worker)
        for worker in set(workers) - self._site.workers.keys():
            self._spawn(worker)

    def _spawn(self, worker: str) -> None:
        version, _, kept = worker.partition("-")
        self._ways.spawn(worker, way="deployed", version=version, is_kept=bool(kept), fault=self._fault)

    def _start(self, run: _Run) -> Case:
        turn = {"key": run.thread, "state": run.story.state, "layout": 1 if run.message.is_old else 2}
        return self._ways.start(run.message.program, "deployed", run.name, self._fault, turn if turn["state"] else {})

    def _note(self, run: _Run, **entry: str) -> None:
        with (self._site.folder / "journal").open("a") as journal:
            journal.write(json.dumps({"run": run.name, **entry}) + "\n")

    def _settle(self, runs: list[_Run]) -> None:
        busy, deadline = runs, time.monotonic() + self._patience
        while busy:
            # Looking at many runs costs the node as much as running them.
            time.sleep(0.2 + 0.02 * len(busy))
            waits = self._ways.waits()
            earlier, busy = busy, [run for run in runs if not run.history and self._attend(run, waits[run.name])]
            if len(busy) < len(earlier):
                deadline = time.monotonic() + self._patience
            elif time.monotonic() > deadline:
                for run in busy:
                    self._close(run)
                deadline = time.monotonic() + self._patience

    def _attend(self, run: _Run, waits: list[OpenWait]) -> bool:
        """Answers what is due. Returns whether the run may get further in this phase."""
        assert run.case
        if run.before and not run.before.history:
            return False
        if any([self._reply(run, wait) for wait in waits if wait.kind != "diverged"]):
            return True
        if holds := [wait for wait in waits if wait.kind == "diverged"]:
            return self._attend_hold(run, holds[0])
        if any(not self._is_due(wait) and "-beside-" not in (wait.text or "") for wait in waits):
            return False
        if self._site.api("GET", f"{run.case.path}?view=summary")["status"] in ENDS:
            self._close(run)
        return not run.history

    def _is_due(self, wait: OpenWait) -> bool:
        return all(int(phase) <= self._phase for phase in re.findall(r"until-(\d)", wait.text or ""))

    def _reply(self, run: _Run, wait: OpenWait) -> bool:
        key, text = (wait.run_id, wait.step, wait.since), wait.text or ""
        if wait.kind != "signal" and key not in run.shown:
            run.shown[key] = ["", *(one["shows"] for one in self._site.journal()[run.name] if "shows" in one)][-1]
            if key[:2] not in run.unanswered:
                # A question that is asked again has the reason beside its text.
                self._note(run, asked=(re.findall(r"\S+-until-\d", text) or [text])[0])
            run.unanswered.add(key[:2])
        if key in run.answered or not self._is_due(wait):
            return False
        run.answered.add(key)
        run.unanswered.discard(key[:2])
        if "yes-amount-" in text:
            self._note(run, granted=run.shown[key])
        self._ways.reply(run.message.program, wait)
        return True

    def _attend_hold(self, run: _Run, hold: OpenWait) -> bool:
        key = (hold.run_id, hold.step, hold.since, self._phase, len(self._site.journal()[run.name]))
        if key in run.answered:
            return False
        events = self._site.api("GET", f"/runs/{hold.run_id}/events")
        turns = [one["type"] for one in events if one.get("step") == hold.step and one["type"] in _TURNS]
        # A held run tries each version by itself.
        if turns[-1] != "code_diverged" or not versions(self._phase) <= set(self._holds(run)[0]):
            return True
        if run.message.edit.can_keep and self._phase >= run.message.keeps_from and run.keeps < _MOST_KEEPS:
            run.keeps += 1
            ask(self._site.server.url, "POST", f"/runs/{hold.run_id}/steps/{hold.step}/answer", "keep")
            return True
        run.answered.add(key)
        if self._phase == LAST:
            self._close(run, is_held=True)
        return False

    def _events(self, run: _Run) -> list[dict[str, Any]]:
        """The events of the run and its children."""
        assert run.case
        ids = [run.case.id, *(child["run_id"] for child in self._ways.children(run.message.program, run.case.id))]
        events = [one | {"run_id": id} for id in ids for one in self._site.api("GET", f"/runs/{id}/events")]
        return sorted(events, key=lambda event: event["at"])

    def _holds(self, run: _Run) -> tuple[list[str], set[str]]:
        """The version of each hold, and those of the holds since the last new call."""
        takers, held_by, last = dict[object, str](), list[str](), set[str]()
        for event in self._events(run):
            function = event["run_id"], event.get("step")
            if event["type"] == "step_taken":
                takers[function] = event["data"].get("code_version")
            elif event["type"] == "code_diverged":
                held_by.append(takers[function])
                last.add(takers[function])
            elif event["type"] == "call_added":
                last.clear()
        return held_by, last

    def _close(self, run: _Run, is_held: bool = False) -> None:
        assert run.case
        program, holds = run.message.program, self._holds(run)
        seen = self._ways.seen(program, run.name, run.case, is_held)
        plain = {one: self._ways.run_plainly(program, f"{one}-{run.name}", one) for one in ("v1", "v2")}
        run.history = History(seen, plain, list(self._site.journal()[run.name]), *holds)
        if run.story.state and seen.result:
            run.history.state = seen.result.pop()


_TURNS = ("step_started", "step_retry_requested", "code_diverged")
