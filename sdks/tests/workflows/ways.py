"""Runs programs as plain code, undisturbed, and replayed after every call, and compares what they do."""

import itertools
import json
import shutil
import subprocess
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Iterable
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from kit import Model, Reply, Request, Response, wires

import crane
from crane.models import OpenWait
from workflows import sites
from workflows.habits import RISKS, Program
from workflows.sites import ENDS, Case, Site, ask, command

WAYS = ("undisturbed", "replayed")
_OPEN_RUNS = 24


class Outside(Model):
    """A model, and any other service. A prompt is `RUN TEXT`, and one that ends in `GATE!` waits for that gate."""

    def __init__(self) -> None:
        super().__init__(self._reply)
        self.effects: defaultdict[str, list[str]] = defaultdict(list)
        self.opened: set[tuple[str, str]] = set()
        self.changed = threading.Condition()

    def _reply(self, request: Request) -> str | Response:
        run, _, text = (request.json.get("text") or request.json["messages"][-1]["content"]).partition(" ")
        text += "".join(f" as {one['content']}" for one in request.json.get("messages", ())[:-1])
        with self.changed:
            if request.path == "/open":
                self.opened.add((run, text))
                self.changed.notify_all()
            else:
                self.effects[run].append(text)
            answer = f"{text} #{self.effects[run].count(text)}"
            self.changed.wait_for(lambda: not text.endswith("!") or (run, text.split()[-1][:-1]) in self.opened)
        return answer if "messages" in request.json else Response.json(wires.chat({"model": "m"}, Reply(answer)).whole)


@dataclass
class Seen:
    """What one run of a program has done."""

    result: Any
    effects: Counter[str]
    end: str = "completed"
    warnings: dict[str, str] = field(default_factory=dict[str, str])
    attempts: int = 1
    details: str = ""


@dataclass
class Verdict:
    """`outcome` says how a program has passed, such as "equal" or "excused by KIND", unless something is `wrong`."""

    program: object
    outcome: str
    wrong: list[str]
    replays: int


def judge(program: Program, plain: Seen, seen: dict[str, Seen]) -> Verdict:
    """Only the risk of a program can excuse a difference, and a run that has stopped has no effects of its own."""
    risk, wrong, outcomes = program.risk, list[str](), list[str]()
    safe = next((at for at, part in enumerate(program.body) if part["op"] in RISKS), 0)
    for way, run in seen.items():
        told = sorted({*run.warnings, run.end} - {"completed", *risk.beside})
        more, fewer = run.effects - plain.effects, plain.effects - run.effects
        is_equal = not (more or fewer) and run.result == plain.result
        is_warned = bool(run.warnings.keys() & risk.told) and (run.result or plain.result)[:safe] == plain.result[:safe]
        is_excused = (risk.differs and is_warned) or (run.end != "completed" and not more)
        if not set(told) <= set(risk.told):
            wrong.append(f"{way}: false alarm: {run.end} {run.warnings} {run.details}")
        if not is_equal and not is_excused:
            difference = f"more effects {[*more]}, fewer {[*fewer]}, {_first_difference(run.result, plain.result)}"
            wrong.append(f"{way}: {'unexcused' if told else 'silent'} difference: {difference}")
        elif risk.told and not told and (way == "replayed" or risk.is_early):
            wrong.append(f"{way}: nothing tells of {risk.told}")
        if told:
            outcomes.append(f"{'equal, with' if is_equal else 'excused by'} {' and '.join(told)}")
    return Verdict(program, "wrong" if wrong else max(outcomes, default="equal"), wrong, seen["replayed"].attempts - 1)


def _first_difference(ours: Any, plain: Any) -> str:
    pairs = zip(ours or (), plain, strict=False)
    return next((f"result {one} for {other}" for one, other in pairs if one != other), "the same results so far")


@dataclass
class _Open:
    name: str
    program: Program
    case: Case
    pause: float = 0.2
    since: float = field(default_factory=time.monotonic)
    looked: float = field(default_factory=time.monotonic)


class Ways:
    """A node with a worker for each way, and a process without Crane."""

    def __init__(self, language: str, folder: Path, stack: ExitStack) -> None:
        self._outside = outside = stack.enter_context(Outside())
        self.numbers = itertools.count(1)
        (folder / "node").mkdir()
        (folder / "node/crane.toml").write_text(outside.config())
        server = crane.testing.Server(folder / "node")
        stack.callback(server.kill)
        server.start()
        self.site = Site(language, folder, server)
        stack.callback(self.site.close)
        self._client = stack.enter_context(server.client())
        package = folder / (
            "site-packages/agentry/__init__.py" if language == "python" else "node_modules/agentry/index.mjs"
        )
        package.parent.mkdir(parents=True)
        shutil.copy(command(language, "ways/framework")[-1], package)
        words = [*command(language, "ways/main"), json.dumps({"flow": "plain", "outside": outside.url})]
        self._plain = subprocess.Popen(words, cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        stack.enter_context(self._plain)
        stack.callback(self._plain.kill)

    def spawn(self, name: str, **settings: Any) -> None:
        """Starts a worker."""
        self.site.spawn(name, app="ways/main", outside=self._outside.url, **settings)

    def compare(self, programs: Iterable[Program], fault: str = "") -> list[Verdict]:
        """Runs programs side by side. A `fault` of apps/ways/faults.py switches a safeguard off meanwhile."""
        for way in WAYS - self.site.workers.keys():
            self.spawn(way)
        named: dict[str, Program] = {}
        plain: dict[str, Seen] = {}
        seen: dict[str, Seen] = {}
        running: dict[str, _Open] = {}
        for program in programs:
            named[name := str(next(self.numbers))] = program
            for way in WAYS:
                case = self.start(program, way, f"{way}-{name}", fault, {})
                running[case.id] = _Open(f"{way}-{name}", program, case)
            plain[name] = self.run_plainly(program, f"plain-{name}")
            while len(running) >= _OPEN_RUNS:
                self._attend(running, seen)
        while running:
            self._attend(running, seen)
        self.site.cases.clear()
        return [judge(one, plain[name], {way: seen[f"{way}-{name}"] for way in WAYS}) for name, one in named.items()]

    def start(self, program: Program, way: str, name: str, fault: str, turn: dict[str, Any]) -> Case:
        """Starts a run, which is a message for a thread if it has the further input of a `turn`."""
        flow = way + ("_turn" if turn else "_blocking" if program.blocks and self.site.language == "python" else "")
        input = {"run": name, "body": program.body, "fault": fault, **turn}
        run = self.site.api("POST", "/runs", {"workflow": flow, "input": input, "labels": {"name": name}})
        case = Case(self.site, run, flow)
        for signal, data in program.signals:
            # A run that was stopped takes none.
            assert ask(self.site.server.url, "POST", f"{case.path}/signals/{signal}", data)[0] in (202, 409, 422)
        return case

    def run_plainly(self, program: Program, name: str, version: str = "") -> Seen:
        assert self._plain.stdin and self._plain.stdout
        given = {"run": name, "body": program.body, "blocks": program.blocks, "version": version}
        print(json.dumps(given), file=self._plain.stdin)
        self._plain.stdin.flush()
        line = self._plain.stdout.readline()
        assert line, f"program {program.name} fails as plain code"
        return Seen(json.loads(line), self._effects(name))

    def _effects(self, name: str) -> Counter[str]:
        own = [entry["effect"] for entry in self.site.journal()[name] if "effect" in entry]
        return Counter(own + self._outside.effects[name])

    def _attend(self, running: dict[str, _Open], seen: dict[str, Seen]) -> None:
        """Answers what the runs ask, and takes those out that have ended or are held."""
        time.sleep(0.15)
        waits, now = self.waits(), time.monotonic()
        for one in list(running.values()):
            for wait in waits[one.name]:
                if wait.kind != "diverged" and self._is_due(one, wait):
                    self.reply(one.program, wait)
            if now < one.looked + one.pause:
                continue
            one.looked, one.pause = now, min(one.pause * 1.5, 1)
            has_ended = self.site.api("GET", f"{one.case.path}?view=summary")["status"] in ENDS
            # A run's summary may not show that a workflow inside it is held.
            is_held = any(wait.kind == "diverged" for wait in waits[one.name])
            if has_ended or is_held or now > one.since + sites.PATIENCE_SECONDS / 2:
                seen[one.name] = self.seen(one.program, one.name, one.case, is_held)
                del running[one.case.id]

    def waits(self) -> defaultdict[str, list[OpenWait]]:
        """The open waits and holds of each run and its children, by the name of the run."""
        waits = defaultdict[str, list[OpenWait]](list)
        for wait in self._client.waits(limit=10_000):
            waits[wait.labels.get("name", "")].append(wait)
        return waits

    def _is_due(self, one: _Open, wait: OpenWait) -> bool:
        """In the replayed way, a `slow` answer waits for a suspension and an edit."""
        if "slow" in (wait.text or "") and one.name.startswith("replayed"):
            turns = [event["type"] for event in one.case.events() if event["type"] in _TURNS]
            if turns[-1] != "code_suspended":
                return False
            (self.site.folder / f"{one.name}.deployed").touch()
        return True

    def reply(self, program: Program, wait: OpenWait) -> None:
        """The text of a wait says what to do. A child run has not got the program's signals in advance."""
        text, url, path = wait.text or "", self.site.server.url, f"/runs/{wait.run_id}"
        if wait.kind == "signal":
            if "yes" in text or (text, "word") in program.signals:
                ask(url, "POST", f"{path}/signals/{text}", "word")
        elif wait.kind == "ask":
            ask(url, "POST", f"{path}/steps/{wait.step}/answer", "yes" in text)
        elif "never" not in text:
            ask(url, "POST", f"{path}/steps/{wait.step}/{'approve' if 'yes' in text else 'reject'}")

    def children(self, program: Program, run_id: str) -> list[dict[str, Any]]:
        """The summaries of all runs below this one."""
        if '"is_child": true' not in json.dumps(program.body):
            return []
        children = self.site.api("GET", f"/runs?view=summary&parent={run_id}")
        return [one for child in children for one in (child, *self.children(program, child["run_id"]))]

    def seen(self, program: Program, name: str, case: Case, is_held: bool) -> Seen:
        """What a run has done. It is cancelled if it is still open."""
        ids = [case.id, *(child["run_id"] for child in self.children(program, case.id))]
        run, *children = (self.site.api("GET", f"/runs/{id}?view=summary") for id in ids)
        end = run["status"] if run["status"] in ENDS else "held" if is_held else "stuck"
        result = self.site.api("GET", f"{case.path}/result") if end == "completed" else None
        details = case.id if end == "completed" else f"{run.get('error')}\n{case.describe()}"
        if run["status"] not in ENDS:
            case.cancel()
        warnings = {one["kind"]: one["message"] for each in (run, *children) for one in each.get("warnings") or ()}
        attempts = sum("note" in entry for entry in self.site.journal()[name])
        return Seen(result, self._effects(name), end, warnings, attempts, details)


_TURNS = ("step_started", "code_suspended")
