"""A node with workers that many tests share, and the runs of one test."""

import json
import os
import subprocess
import sys
import uuid
from collections import defaultdict
from collections.abc import Callable
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any, TypeVar

from kit import eventually

import crane
from forks import WorkerPopen
from harness import BUILD, SDKS
from workflows.programs import Program

T = TypeVar("T")

ENDS = ("completed", "failed", "cancelled")
WAITS = ("time", "signal", "approval", "ask")
PATIENCE_SECONDS = 400

SETTINGS: dict[str, dict[str, Any]] = {
    "program": {},
    "replayed": {"workflow_slots": 1, "slots": 1},
    "written": {"workflow_slots": 1, "app": "written"},
}
"""The shared workers, by the name of their workflow. With a single slot, each wait suspends a function at once."""


def command(language: str, app: str, sdks: Path = SDKS) -> list[str]:
    """The command that runs one of the programs in apps/, or its twin, perhaps with the `sdks` of a release."""
    if language == "python":
        path = [] if sdks == SDKS else ["env", f"PYTHONPATH={sdks / 'python/src'}"]
        return [*path, sys.executable, str(SDKS / f"tests/workflows/apps/{app}.py")]
    return ["node", str((BUILD if sdks == SDKS else sdks) / f"typescript/build/cases/{app}.js")]


def until(find: Callable[[], T | None], what: Callable[[], object] = lambda: "") -> T:
    """`eventually` with the patience that thousands of calls need."""
    return eventually(find, what, pause=0.5, patience=PATIENCE_SECONDS)


def ask(url: str, method: str, path: str, body: object = None, token: str = "") -> tuple[int, Any]:
    """Returns the status and the JSON of a response, so that tests do not depend on the client of one SDK."""
    headers = {"accept": "application/json, text/event-stream" if path == "/mcp" else "application/json"}
    headers |= {"authorization": f"Bearer {token}"} if token else {}
    headers |= {} if body is None else {"content-type": "application/json"}
    with closing(HTTPConnection(url.removeprefix("http://"))) as connection:
        target = path if path == "/mcp" else f"/api/v1{path}"
        connection.request(method, target, None if body is None else json.dumps(body), headers)
        response = connection.getresponse()
        return response.status, json.loads(response.read() or "null")


class Site:
    """A node, its workers, and the folder in which they find programs and gates and keep a journal of effects."""

    def __init__(self, language: str, folder: Path, server: crane.testing.Server, token: str = "") -> None:
        self.language = language
        self.folder = folder
        self.server = server
        self.token = token
        self.sdks = SDKS
        self.workers: dict[str, subprocess.Popen[bytes]] = {}
        self.cases: list[Case] = []
        self.sessions: dict[str, list[str]] = defaultdict(list)
        """The sessions of all workers so far, by workflow."""
        self._settings: dict[str, dict[str, Any]] = {}
        self._journal: defaultdict[str, list[dict[str, str]]] = defaultdict(list)
        self._read = 0
        self._dead: list[str] = []
        (folder / "journal").touch()

    def api(self, method: str, path: str, body: object = None) -> Any:
        """Sends a request that must succeed. Waits while the node is unavailable, as it is when shards move."""

        def send() -> tuple[int, Any] | None:
            response = ask(self.server.url, method, path, body, self.token)
            return None if response[0] == 503 else response

        status, response = until(send)
        assert status < 300, (method, path, status, response)
        return response

    def spawn(self, flow: str, url: str = "", app: str = "interpreter", **settings: Any) -> subprocess.Popen[bytes]:
        """Starts a worker whose workflows are `flow`, `flow_strict` and so on, and waits until they are declared.

        The default lease outlasts the test, so that a busy machine loses no attempt.
        """
        self._settings[flow] = {"url": url, "app": app, **settings}
        ready = self.folder / uuid.uuid4().hex
        argument = {"flow": flow, "ready": ready.name, "lease": 300, "slots": 64, "workflow_slots": 1000, **settings}
        environment = {**os.environ, "CRANE_SERVER": url or self.server.url, "CRANE_TOKEN": self.token}
        with (self.folder / "log").open("ab") as log:
            words = [*command(self.language, app, self.sdks), json.dumps(argument)]
            process = WorkerPopen[bytes](words, cwd=self.folder, env=environment, stdout=log, stderr=log)
        self.workers[flow] = process
        until(lambda: ready.exists() or process.poll() is not None)
        assert ready.exists(), self.log()

        def new_sessions() -> list[str]:
            named = (worker["session"] for worker in self.api("GET", "/workers") if worker["worker"] == flow)
            return [session for session in named if session not in self.sessions[flow]]

        self.sessions[flow] += until(new_sessions)
        self._dismiss()
        return process

    def kill(self, *flows: str) -> None:
        """Kills these workers or all, and tells the node, so that no lease has to pass."""
        for flow in flows or tuple(self.workers):
            process = self.workers.pop(flow)
            process.kill()
            process.wait()
            self._dead.append(self.sessions[flow][-1])
        self._dismiss()

    def _dismiss(self) -> None:
        """Also for later: a dead worker's last poll may still be on its way, and a node that restarts forgets."""
        for session in self._dead:
            self.api("DELETE", f"/workers/{session}")

    def stop(self, flow: str) -> None:
        """Ends a worker in order."""
        process = self.workers.pop(flow)
        process.terminate()
        assert process.wait() == 0, self.log()

    def revive(self, flow: str = "program") -> None:
        """Starts a worker as it was before."""
        self.spawn(flow, **self._settings[flow])

    def restart_node(self) -> None:
        """Kills the node, and starts it again."""
        self.server.kill()
        self.server.start()
        self._dismiss()

    def serve(self, flow: str) -> None:
        """Starts the shared worker of a workflow unless it runs."""
        owner = flow.partition("_")[0]
        if owner not in self.workers:
            self.spawn(owner, **SETTINGS[owner])

    def write(self, program: Program, code: str = "") -> str:
        """Stores a program for the workers, and returns its name."""
        code = code or uuid.uuid4().hex
        (self.folder / "new").write_text(json.dumps(program))
        (self.folder / "new").replace(self.folder / f"{code}.json")
        return code

    def start(self, *program: Program, flow: str = "program", text: str = "", **request: Any) -> "Case":
        """Starts a run of a program."""
        code = self.write(program)
        return self.submit(flow, {"code": code, "text": text}, **request)

    def submit(self, flow: str, input: dict[str, Any], **request: Any) -> "Case":
        """Starts a run of any workflow of the app."""
        self.serve(flow)
        return Case(self, self.api("POST", "/runs", {"workflow": flow, "input": input, **request}), flow)

    def journal(self) -> dict[str, list[dict[str, str]]]:
        """All effects and notes so far, by run."""
        with (self.folder / "journal").open("rb") as file:
            file.seek(self._read)
            for line in file:
                if line.endswith(b"\n"):
                    entry = json.loads(line)
                    self._journal[entry["run"]].append(entry)
                    self._read += len(line)
        return self._journal

    def log(self) -> str:
        """What the workers have written."""
        return (self.folder / "log").read_text(errors="replace")

    def tidy(self) -> None:
        """Leaves nothing of a test that could disturb the next."""
        for case in self.cases:
            if not case.has_ended:
                ask(self.server.url, "DELETE", case.path, token=self.token)
        self.cases.clear()
        self._dead.clear()
        if own := self.workers.keys() - SETTINGS.keys():
            self.kill(*own)
        assert '"message":"panic"' not in (self.server.directory / "log").read_text()

    def close(self) -> None:
        """Ends the workers."""
        for process in self.workers.values():
            process.kill()
            process.wait()


class Case:
    """One run. Steps are named by their address without the workflow, such as `charge.1`."""

    def __init__(self, site: Site, run: dict[str, Any], flow: str) -> None:
        self.site = site
        self.flow = flow
        self.id: str = run["run_id"]
        self.path = f"/runs/{self.id}"
        self.has_ended = False
        self._code: str = run["input"].get("code", "")
        site.cases.append(self)

    def get(self) -> dict[str, Any]:
        """The run as it is."""
        return self.site.api("GET", self.path)

    def summary(self) -> dict[str, Any]:
        """The state of the run, which is cheap to ask for even if it has many calls."""
        return until(lambda: self.site.api("GET", f"/runs?view=summary&id_prefix={self.id}"))[0]

    def events(self, type: str = "") -> list[dict[str, Any]]:
        """The events so far, or those of one type."""
        return [event for event in self.site.api("GET", f"{self.path}/events") if type in ("", event["type"])]

    def steps(self) -> dict[str, dict[str, Any]]:
        """The calls so far."""
        prefix = f"{self.flow}."
        steps = self.get()["execution_log"]
        return {step["id"].removeprefix(prefix): step for step in steps if step["id"].startswith(prefix)}

    def executions(self) -> list[dict[str, str]]:
        """Each execution of a call, with `target`, `text`, `key` and `receipt`."""
        return [entry for entry in self.site.journal()[self.id] if "target" in entry]

    def effects(self) -> list[str]:
        """The executions as `TARGET:TEXT`."""
        return [f"{entry['target']}:{entry['text']}" for entry in self.executions()]

    def notes(self) -> list[str]:
        """What the function has noted; each attempt begins with "attempt"."""
        return [entry["note"] for entry in self.site.journal()[self.id] if "note" in entry]

    def describe(self) -> str:
        """What helps to understand a failure."""
        events = [f"{event['type']} {event.get('step') or ''} {event['data']}"[:300] for event in self.events()]
        return "\n".join([self.id, *events[-40:], str(self.effects()[-40:]), str(self.notes()[-40:])])

    def reach(self, text: str) -> None:
        """Waits for an effect or a note."""
        until(lambda: text in self.effects() + self.notes(), self.describe)

    def expect(self, step: str, status: str) -> dict[str, Any]:
        """Waits until a call has a status."""

        def find() -> dict[str, Any] | None:
            found = self.steps().get(step, {})
            return found if found.get("status") == status else None

        return until(find, self.describe)

    def suspended(self) -> None:
        """Waits until the function is suspended at an open wait."""

        def is_suspended() -> bool:
            run = self.summary()
            assert run["status"] not in ENDS and not is_held(run), self.describe()
            if (run.get("waiting_for") or run).get("kind") not in WAITS:
                return False
            turns = [event for event in self.events() if event["type"] in ("step_started", "code_suspended")]
            return turns[-1]["type"] == "code_suspended"

        until(is_suspended, self.describe)

    def rest(self) -> dict[str, Any]:
        """Waits until the run has ended or is held, and returns its summary."""
        run = until(lambda: run if (run := self.summary())["status"] in ENDS or is_held(run) else None, self.describe)
        self.has_ended = run["status"] in ENDS
        return run

    def settle(self) -> dict[str, Any]:
        """Waits until the run has ended or is held, and returns the whole run."""
        self.rest()
        return self.get()

    def end(self, status: str) -> dict[str, Any]:
        """Waits for the end, which must be this one."""
        run = self.settle()
        assert run["status"] == status, self.describe()
        return run

    def result(self) -> Any:
        """Waits for the result of a run that must complete."""
        assert self.rest()["status"] == "completed", self.describe()
        return self.site.api("GET", f"{self.path}/result")

    def held(self) -> dict[str, Any]:
        """Waits until the guard holds the run, and returns what a person is shown."""
        run = self.settle()
        assert is_held(run), self.describe()
        (divergence,) = (step["divergence"] for step in run["execution_log"] if step.get("divergence"))
        return divergence

    def open(self, gate: str) -> None:
        """Lets everything pass that waits for a gate, now and later."""
        (self.site.folder / f"{self.id}.{gate}").touch()

    def deploy(self, *program: Program) -> None:
        """Gives later attempts other code."""
        self.site.write(program, self._code)

    def replay(self, *program: Program) -> None:
        """Ends the wait `GO` once it has suspended the function. With a program, the next attempt runs that."""
        self.suspended()
        if program:
            self.deploy(*program)
        self.signal("go")

    def post(self, action: str, body: object = None) -> Any:
        """Sends a command, such as `retry`."""
        self.has_ended = False
        return self.site.api("POST", f"{self.path}/{action}", body)

    def signal(self, name: str, data: str = "go") -> None:
        """Sends a signal."""
        self.post(f"signals/{name}", data)

    def reply(self, step: str, verb: str, body: object = None) -> None:
        """Approves, rejects or answers a call once it waits."""
        self.expect(step, "waiting")
        self.post(f"steps/{self.flow}.{step}/{verb}", body)

    def decide(self, answer: str) -> None:
        """Answers for a held run."""
        self.post(f"steps/{self.flow}:code/answer", answer)

    def cancel(self) -> None:
        """Cancels the run."""
        self.site.api("DELETE", self.path)

    def fork(self, **edits: Any) -> "Case":
        """Starts a fork, or with `replay` a replay."""
        return Case(self.site, self.site.api("POST", f"{self.path}/fork", edits), self.flow)


def is_held(run: dict[str, Any]) -> bool:
    """Whether the guard holds a run."""
    return run["status"] == "waiting" and (run.get("waiting_for") or run).get("kind") == "diverged"
