"""Runs programs as plain code, undisturbed, and replayed after every call, and compares what they do."""

import json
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
from workflows import sites
from workflows.habits import Program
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
    """`outcome` is "equal", "equal, with KIND" or "excused by KIND", unless something is `wrong`."""

    program: Program
    outcome: str
    wrong: list[str]
    replays: int


def judge(program: Program, plain: Seen, seen: dict[str, Seen]) -> Verdict:
    """Only the risk of a program can excuse a difference, and a run that has stopped has no effects of its own."""
    risk, wrong, outcomes = program.risk, list[str](), list[str]()
    for way, run in seen.items():
        told = sorted({*run.warnings, run.end} - {"completed"})
        more, fewer = run.effects - plain.effects, plain.effects - run.effects
        is_equal = not (more or fewer) and run.result == plain.result
        is_excused = risk.differs and bool(run.warnings) or (run.end != "completed" and not more)
        if not set(told) <= set(risk.told):
            wrong.append(f"{way}: false alarm: {run.end} {run.warnings} {run.details}")
        if not is_equal and not is_excused:
            difference = f"more effects {[*more]}, fewer {[*fewer]}, {_first_difference(run.result, plain.result)}"
            wrong.append(f"{way}: {'unexcused' if told else 'silent'} difference: {difference}")
        elif risk.told and not told and way == "replayed":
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
    case: Case
    pause: float = 0.2
    since: float = field(default_factory=time.monotonic)
    looked: float = field(default_factory=time.monotonic)


class Ways:
    """A node with a worker for each way, and a process without Crane."""

    def __init__(self, language: str, folder: Path, stack: ExitStack) -> None:
        self._outside = outside = stack.enter_context(Outside())
        self._count = 0
        (folder / "node").mkdir()
        (folder / "node/crane.toml").write_text(outside.config())
        server = crane.testing.Server(folder / "node")
        stack.callback(server.kill)
        server.start()
        self.site = Site(language, folder, server)
        stack.callback(self.site.close)
        words = [*command(language, "ways/main"), json.dumps({"flow": "plain", "outside": outside.url})]
        self._plain = subprocess.Popen(words, cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        stack.enter_context(self._plain)
        stack.callback(self._plain.kill)
        for way in WAYS:
            self.site.spawn(way, app="ways/main", outside=outside.url)

    def compare(self, programs: Iterable[Program], fault: str = "") -> list[Verdict]:
        """Runs programs side by side. A `fault` of apps/ways/faults.py switches a safeguard off meanwhile."""
        named: dict[str, Program] = {}
        plain: dict[str, Seen] = {}
        seen: dict[str, Seen] = {}
        running: dict[str, _Open] = {}
        for program in programs:
            self._count += 1
            named[name := f"{self._count}"] = program
            for way in WAYS:
                case = self._start(program, way, f"{way}-{name}", fault)
                running[case.id] = _Open(f"{way}-{name}", case)
            plain[name] = self._run_plainly(program, f"plain-{name}")
            while len(running) >= _OPEN_RUNS:
                self._attend(running, seen)
        while running:
            self._attend(running, seen)
        self.site.cases.clear()
        return [judge(one, plain[name], {way: seen[f"{way}-{name}"] for way in WAYS}) for name, one in named.items()]

    def _start(self, program: Program, way: str, name: str, fault: str) -> Case:
        flow = f"{way}_blocking" if program.blocks and self.site.language == "python" else way
        case = self.site.submit(flow, {"run": name, "body": program.body, "fault": fault})
        for signal, data in program.signals:
            # A run that was stopped takes none.
            assert ask(self.site.server.url, "POST", f"{case.path}/signals/{signal}", data)[0] in (202, 409, 422)
        return case

    def _run_plainly(self, program: Program, name: str) -> Seen:
        assert self._plain.stdin and self._plain.stdout
        print(json.dumps({"run": name, "body": program.body, "blocks": program.blocks}), file=self._plain.stdin)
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
        waits = self.site.api("GET", "/waits?limit=100")
        # A run's summary may not show that a workflow inside it is held.
        held = {wait["run_id"] for wait in waits if wait["kind"] == "diverged"}
        for wait in waits:
            if (one := running.get(wait["run_id"])) and wait["kind"] in ("approval", "ask"):
                self._reply(one, wait)
        now = time.monotonic()
        for one in [one for one in running.values() if now > one.looked + one.pause]:
            one.looked, one.pause = now, min(one.pause * 1.5, 1)
            run = self.site.api("GET", f"{one.case.path}?view=summary")
            if run["status"] in ENDS or one.case.id in held or now > one.since + sites.PATIENCE_SECONDS / 2:
                seen[one.name] = self._seen(one, run, one.case.id in held)
                del running[one.case.id]

    def _reply(self, one: _Open, wait: dict[str, Any]) -> None:
        """The text of a wait says what to do. In the replayed way, `slow` waits for a suspension and a deployment."""
        text: str = wait.get("text") or ""
        if "never" in text:
            return
        if "slow" in text and one.name.startswith("replayed"):
            turns = [event["type"] for event in one.case.events() if event["type"] in _TURNS]
            if turns[-1] != "code_suspended":
                return
            (self.site.folder / f"{one.name}.deployed").touch()
        verb, body = ("answer", False) if wait["kind"] == "ask" else ("approve" if "yes" in text else "reject", None)
        ask(self.site.server.url, "POST", f"{one.case.path}/steps/{wait['step']}/{verb}", body)

    def _seen(self, one: _Open, run: dict[str, Any], is_held: bool) -> Seen:
        end = run["status"] if run["status"] in ENDS else "held" if is_held else "stuck"
        result = one.case.site.api("GET", f"{one.case.path}/result") if end == "completed" else None
        details = "" if end == "completed" else f"{run.get('error')}\n{one.case.describe()}"
        if run["status"] not in ENDS:
            one.case.cancel()
        warnings = {warning["kind"]: warning["message"] for warning in run.get("warnings") or ()}
        attempts = sum("note" in entry for entry in self.site.journal()[one.name])
        return Seen(result, self._effects(one.name), end, warnings, attempts, details)


_TURNS = ("step_started", "code_suspended")
