"""Tells the person at a program what its run waits for, with the command that answers, and asks on a terminal."""

import json
import os
import select
import shlex
import shutil
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from pydantic_core import from_json

from .._client.progress_bar import ProgressBar
from .._discovery.destination import Destination
from .._errors import ApiError, CallFailed, Error
from .._http.endpoint import path
from .._http.transport import Transport
from .._serialization.values import encode
from .._support.log_text import log_lines
from .._support.redaction import without_password
from .service import Service

_Wait = dict[str, Any]

_PAGES = 10
_MENTIONED_RUNS = 5
# The node offers a worker's code version to the held runs within this time.
_OFFER_SECONDS = 2
_OUTCOME_FACTS = ("arguments", "reference", "error", "problem", "late_result")
_PROMPTS = {
    "approval": "y or n, and a comment if you like: ",
    "ask": "answer: ",
    "diverged": "",
    "outcome": "assume JSON, repeat, fail or look: ",
}


class Questions:
    """Follows the waits of one run, of its children, and of the turns of its thread that it waits for."""

    _asking: "Questions | None" = None
    """The terminal has one question at a time."""

    def __init__(self, run: dict[str, Any], service: Service, destination: Destination, transport: Transport) -> None:
        self._labels: dict[str, str] = run["labels"]
        self._service = service
        self._destination = destination
        self._transport = transport
        self._may_wait = self._has_children = False
        self._kinds = [("outcomes", "true")]
        """Empty once a node of an earlier release has refused it."""
        self._family: dict[str, bool] = {run["run_id"]: True}
        self._shown: set[tuple[str, str, str]] = set()
        self._question: _Wait | None = None
        self._patient_until = time.monotonic() + _OFFER_SECONDS
        joined: _Wait = run.get("waiting_for") or {}
        self._earlier_hold = joined.get("since") if service.version and joined.get("kind") == "diverged" else None
        """When the hold began in which the run was joined. New code may end that by itself."""

    def notice(self, event: bytes, frame: dict[bytes, bytes]) -> bool:
        """Takes note of an event. Returns whether it may have begun a wait that somebody can end."""
        is_child = event == b"child_requested"
        is_wait = event == b"step_waiting" and from_json(frame[b"data"])["data"].get("kind") not in (
            "time",
            "no_worker",
        )
        is_wait |= event == b"outcome_asked"
        if event == b"call_in_doubt" and not self._service.replays:
            say(f"crane: {from_json(frame[b'data'])['step']} is in doubt, so the run waits for its outcome\n")
        self._has_children |= is_child
        self._may_wait |= is_child or is_wait or b"diverged" in event
        return is_wait or b"diverged" in event

    async def look(self, run: dict[str, Any]) -> bool:
        """Shows new waits, and takes a line that was typed. Returns whether a question is open on the terminal."""
        waiting: _Wait = run.get("waiting_for") or {}
        if run.get("items"):
            self._has_children = self._may_wait = True
        if turn := run.get("joined") or waiting.get("turn"):
            self._family[turn] = self._may_wait = True
            self._labels = {}
        waits: list[_Wait] = []
        try:
            waits = await self._waits() if self._may_wait else []
        except Error:
            # The token may have no role for this, or the node is starting again.
            return self._question is not None
        if self._service.replays:
            _refuse_holds(waits)
            return False
        if time.monotonic() < self._patient_until:
            waits = [wait for wait in waits if wait["since"] != self._earlier_hold]
        if self._question and _key(self._question) not in map(_key, waits):
            self._put_down("\n")
        for wait in waits:
            if _key(wait) not in self._shown:
                self._shown.add(_key(wait))
                say(f"{_describe(await self._whole(wait))}\n  {self._command(wait)}\n")
        if self._question:
            await self._read(self._question)
        elif self._service.is_implicit and not Questions._asking and _has_terminal():
            self._ask([wait for wait in waits if wait["kind"] in _PROMPTS])
        return self._question is not None

    def close(self) -> None:
        """Leaves the terminal to others."""
        if self._question:
            self._put_down("\n")

    def _ask(self, waits: list[_Wait]) -> None:
        if waits:
            Questions._asking, self._question = self, waits[0]
            prompt = _PROMPTS[waits[0]["kind"]] or f"{' or '.join(_choices(waits[0]))}: "
            say(f"{waits[0]['step']}: {prompt}" if len(self._shown) > 1 else prompt)

    def _put_down(self, text: str = "") -> None:
        Questions._asking = self._question = None
        say(text)

    async def _read(self, wait: _Wait) -> None:
        if not select.select([sys.stdin], [], [], 0)[0]:
            return
        # Unbuffered, or `select` would not see a second line. A terminal gives one line at a time.
        line = os.read(sys.stdin.fileno(), 65536).decode(errors="replace")
        if not line:
            # The input has ended, so the place stays taken and nothing more is asked.
            self._question = None
            return
        self._put_down()
        if reply := _reply(wait, line.strip()):
            target = path("runs", wait["run_id"], "steps", wait["step"], reply[0])
            try:
                query = "" if reply[0] == "try-now" else "?" + urlencode({"since": wait["since"]})
                await self._transport.request("POST", target + query, encode(reply[1]), repeat="always")
            except ApiError as error:
                say(f"crane: {error}\n")

    async def _waits(self) -> list[_Wait]:
        query = [("limit", "100"), *(("label", f"{name}={value}") for name, value in self._labels.items())]
        waits: list[_Wait] = []
        before: list[tuple[str, str]] = []
        for _ in range(_PAGES):
            try:
                data, headers = await self._transport.request(
                    "GET", f"/waits?{urlencode(query + self._kinds + before)}"
                )
            except ApiError as error:
                if error.status != 400 or not self._kinds:
                    raise
                self._kinds = []
                continue
            waits += [wait for wait in from_json(data) if await self._is_family(wait["run_id"])]
            if "x-next" not in headers:
                break
            before = [("before", headers["x-next"])]
        return waits

    async def _whole(self, wait: _Wait) -> _Wait:
        """The wait with the arguments that the list has cut. If they cannot be read, the cut ones say that they are."""
        listed: dict[str, Any] = wait.get("call") or {}
        if listed.get("cut"):
            target = f"{path('runs', wait['run_id'], 'approvals')}?{urlencode({'step': wait['step']})}"
            with suppress(Error):
                for whole in from_json((await self._transport.request("GET", target))[0]):
                    if _key(whole) == _key(wait):
                        call = whole["call"]
                        sentence = " ".join(filter(None, [call.get("warning"), f"Call {call['target']}?"]))
                        return whole if call.get("text") else whole | {"text": sentence + _listed(call["arguments"])}
        return wait

    async def _is_family(self, run_id: str) -> bool:
        if run_id not in self._family and self._has_children:
            data, _ = await self._transport.request("GET", path("runs", run_id) + "?view=summary")
            parent = from_json(data).get("parent")
            self._family[run_id] = bool(parent) and await self._is_family(parent)
        return self._family.get(run_id, False)

    def _command(self, wait: _Wait) -> str:
        program, where = _program(self._service, self._destination)
        target = f"{wait['run_id']} {shlex.quote(wait['step'])}{where}"
        if wait["kind"] == "signal":
            return f"to continue: {program} runs signal {wait['run_id']} {shlex.quote(wait['text'])}{where} --data JSON"
        if wait["kind"] == "diverged":
            lines = [f"{why}: {program} runs answer {target} --data {word}" for word, why in _choices(wait).items()]
            return "\n  ".join(
                [*lines, f"changed code is tried by itself; after another fix: {program} runs try-now {target}"]
            )
        if wait["kind"] == "outcome":
            answer = f"{program} runs answer {target}"
            return (
                f"if it has, continue with its output: {answer} --assume JSON\n"
                f"  if it has not, and cannot any more: {answer} --repeat   # or --fail\n"
                f"  to look it up again: {program} runs try-now {target}"
            )
        if wait["kind"] == "ask":
            return f"to answer: {program} runs answer {target} --data JSON"
        return f"to answer: {program} runs approve {target}   # or reject, in place of approve"


def explain_failure(run: dict[str, Any], service: Service, destination: Destination, is_noted: bool) -> None:
    """Prints how to continue a failed run. If it `is_noted`, an unknown outcome keeps the script from a new one."""
    run_id: str = run["run_id"]
    unknown: list[str] = run.get("unknown_outcomes") or []
    program, where = _program(service, destination)
    work = shlex.quote(shlex.join([Path(sys.executable).name, *sys.orig_argv[1:]]))
    retry = f"{program} runs retry {run_id}{where}" + (f" --work {work}" if destination.node else "")
    if run.get("reason") == "budget_exhausted":
        retry += " --budget NAME=AMOUNT"
    if not unknown:
        say(f"crane: run {run_id} has failed\n  to continue it after a fix, with its finished steps: {retry}\n")
        return
    assume = " ".join(f"--assume {step}=OUTPUT" for step in unknown)
    repeat = " ".join(f"--repeat {step}" for step in unknown)
    otherwise = "starting the program again makes a new run instead, which repeats every step"
    if is_noted:
        otherwise = (
            f"to give the run up, and let the program make a new one: {program} runs mark-checked {run_id}{where}"
        )
    say(
        f"crane: run {run_id} has failed, and {', '.join(unknown)} may or may not have had its effect; find that out\n"
        f"  if it has, continue with its output as JSON: {retry} {assume}\n"
        f"  if it has not, call it again: {retry} {repeat}\n"
        f"  {otherwise}\n"
    )


async def mention_open_runs(name: str, service: Service, destination: Destination, transport: Transport) -> None:
    """Prints the runs of a workflow that an interrupted script has left open, when its next process starts another."""
    if not (node := destination.node):
        return
    program, where = _program(service, destination)
    until = f"{node.since:%Y-%m-%dT%H:%M:%S.%fZ}"
    query = urlencode({"plan": name, "status": "pending,running,waiting", "until": until, "limit": _MENTIONED_RUNS})
    # The new run has begun, and must not be left for the sake of a hint.
    with suppress(Error):
        for run in from_json((await transport.request("GET", f"/runs?view=summary&{query}"))[0]):
            if (run_id := run["run_id"]) not in node.mentioned:
                node.mentioned.add(run_id)
                say(
                    f"crane: this is a new run of {name}; an interrupted one with another input is still open\n"
                    f"  to see it: {program} runs show {run_id}{where}\n"
                    f"  to end it: {program} runs cancel {run_id}{where}\n"
                )


def _program(service: Service, destination: Destination) -> tuple[str, str]:
    """How a command begins, and the option that leads it to the run."""
    node, server = destination.node, service.worker.server
    if not node:
        return "crane", f" --server {shlex.quote(without_password(server))}" if server else ""
    found = shutil.which("crane")
    program = "crane" if found and os.path.samefile(found, node.program) else shlex.quote(node.program)
    return program, f" --data-dir {shlex.quote(str(node.directory))}" if node.directory else ""


def _refuse_holds(waits: list[_Wait]) -> None:
    for wait in waits:
        if wait["kind"] == "diverged":
            advice = "Move what differs between attempts into a step, or use ctx.now(), ctx.uuid() and ctx.random()"
            raise CallFailed(f"{_describe(wait)}\n{advice}", kind="diverged", step=wait["step"])


def _choices(wait: _Wait) -> dict[str, str]:
    """The answers that a held run accepts, and when to give each. An unknown outcome has no result to keep."""
    divergence: dict[str, Any] = wait.get("divergence") or {}
    fail = {"fail": "to fail the workflow"}
    if divergence.get("error"):
        return fail
    if not divergence.get("call"):
        return {"repeat": "to let the code end without the recorded calls", **fail}
    if divergence.get("may_keep", True):
        return {
            "keep": "to use the recorded result",
            "repeat": "to make the new call as well, which may repeat an effect",
            **fail,
        }
    return {**fail, "repeat": "to make the new call, once you know that the earlier one had no effect"}


def _describe(wait: _Wait) -> str:
    # A question may have paragraphs. They are indented further than its values and the advice.
    step, text = wait["step"], (wait.get("text") or "").replace("\n", "\n    ")
    if wait["kind"] == "signal":
        return f"{step} waits for the signal {text}"
    if outcome := wait.get("outcome"):
        facts = {name.replace("_", " "): outcome[name] for name in _OUTCOME_FACTS if outcome.get(name) is not None}
        return f"{step} may or may not have had its effect; find that out{_listed(facts)}"
    if wait["kind"] != "diverged":
        # Without a sentence of its author, the text has the arguments.
        call: dict[str, Any] = wait.get("call") or {}
        warning = f"\n  {wait['warning']}" if wait.get("warning") else ""
        return f"{step} asks: {text}{_listed(call.get('arguments', {})) if call.get('text') else ''}{warning}"
    divergence: dict[str, Any] = wait.get("divergence") or {}
    lines = [f"{step} is held: {divergence.get('reason') or text}"]
    lines += [f"  recorded: {_call(call)}" for call in divergence.get("recorded", ())]
    if divergence.get("call"):
        lines.append(f"  new:      {_call(divergence['call'])}")
    if divergence.get("error"):
        lines.append(f"  raised:   {divergence['error']}")
    return "\n".join(lines)


def _listed(values: dict[str, Any]) -> str:
    return "".join(f"\n  {name}: {json.dumps(value, ensure_ascii=False)}" for name, value in values.items())


def _call(call: dict[str, Any]) -> str:
    label = f' "{call["name"]}"' if call.get("name") else ""
    return f"{call['target']}{label} {json.dumps(call.get('input'), ensure_ascii=False)}"


def _reply(wait: _Wait, line: str) -> tuple[str, object] | None:
    """The verb and the body that a typed line stands for. Without one, the question is asked again."""
    word, _, comment = line.partition(" ")
    word = word.lower().rstrip(",.")
    if wait["kind"] == "approval":
        verb = {"y": "approve", "yes": "approve", "n": "reject", "no": "reject"}.get(word)
        return (verb, {"comment": comment.strip()} if comment else {}) if verb else None
    if wait["kind"] == "diverged":
        return ("answer", word) if word in _choices(wait) else None
    if wait["kind"] == "outcome":
        return _settlement(word, comment, wait["outcome"]["attempt"])
    schema: dict[str, Any] = wait.get("schema") or {}
    if schema.get("type") == "boolean" and word in ("y", "yes", "n", "no"):
        return "answer", word[0] == "y"
    if schema.get("type") != "string":
        with suppress(ValueError):
            return "answer", json.loads(line)
    return ("answer", line) if line else None


def _settlement(word: str, rest: str, attempt: int) -> tuple[str, object] | None:
    body = {"outcome": word, "attempt": attempt}
    if word == "assume":
        with suppress(ValueError):
            return "answer", body | {"output": json.loads(rest)}
    if word in ("repeat", "fail"):
        return "answer", body | ({"comment": rest} if rest else {})
    return ("try-now", {}) if word == "look" else None


def _key(wait: _Wait) -> tuple[str, str, str]:
    return wait["run_id"], wait["step"], wait["since"]


def _has_terminal() -> bool:
    """Whether this process may read from a terminal. One in the background would be stopped for trying."""
    try:
        return sys.stderr.isatty() and os.tcgetpgrp(sys.stdin.fileno()) == os.getpgrp()
    except (OSError, ValueError, AttributeError):
        return sys.platform != "win32" and all(stream and stream.isatty() for stream in (sys.stdin, sys.stderr))


def say(text: str) -> None:
    """Writes to the person at the program. Standard output belongs to the program."""
    ProgressBar.make_room()
    print(log_lines(text), end="", file=sys.stderr, flush=True)
