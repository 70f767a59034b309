"""A real server, real worker processes, and ways to wait for what they do."""

import json
import os
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import crane
from forks import WorkerPopen
from proxy import Proxy

SDKS = Path(__file__).parent.parent
BUILD = Path(os.environ["SDK_BUILD"])
"""Where prepare.bash has put `typescript`, with its compiled tests."""
IS_FULL = os.environ.get("CRANE_SDK_TESTS") == "all"
"""Whether every case runs in both languages, and the large tests at their full size."""
COMMANDS = {
    "python": [sys.executable, str(SDKS / "tests/tools.py")],
    "typescript": ["node", str(BUILD / "typescript/build/tools.js")],
}


class WorkerProcess(WorkerPopen[str]):
    """A started tools.py or tools.js."""

    def next_event(self) -> dict[str, Any]:
        """Waits for the next thing that a tool reports."""
        assert self.stdout
        for line in self.stdout:
            print(self.pid, line, end="")
            if line.startswith("{"):
                return json.loads(line)
        return {"event": "exited"}

    def expect(self, event: str) -> dict[str, Any]:
        """Returns the next report, which must be of this kind."""
        report = self.next_event()
        assert report["event"] == event, report
        return report

    def expect_log(self, phrase: str) -> None:
        """Waits for a message of the SDK."""
        assert self.stderr
        for line in self.stderr:
            print(self.pid, line, end="")
            if phrase in line:
                return
        raise AssertionError(f'the worker ended without logging "{phrase}"')

    def skip_log(self) -> None:
        """Skips the messages that the SDK has written so far."""
        assert self.stderr
        os.set_blocking(self.stderr.fileno(), False)
        print(self.pid, *self.stderr)
        os.set_blocking(self.stderr.fileno(), True)

    def open_gate(self) -> None:
        """Lets the tools that hold return, now and later."""
        assert self.stdin
        self.stdin.close()

    def expect_nothing_more(self) -> None:
        """Stops the worker, and checks that it ran nothing else."""
        self.terminate()
        self.expect("exited")
        assert self.wait() == 0


class Harness:
    """One test's server, with workers in one language."""

    def __init__(self, language: str, stack: ExitStack, server: crane.testing.Server | None = None) -> None:
        self.language = language
        self.stack = stack
        self.server = server or stack.enter_context(crane.testing.server())
        stack.callback(self._refuse_panics)
        self.client = stack.enter_context(self.server.client())

    def _refuse_panics(self) -> None:
        lines = (self.server.directory / "log").read_text().splitlines()
        assert not [line for line in lines if '"message":"panic"' in line]

    def spawn(self, name: str = "first", url: str | None = None, token: str = "", **settings: float) -> WorkerProcess:
        """Starts a worker. The default lease outlasts the test, so that it cannot hide a faster rule's failure."""
        argument = json.dumps({"name": name, "slots": 8, "grace": 100, "lease": 300, **settings})
        environment = {**os.environ, "CRANE_SERVER": url or self.server.url, "CRANE_TOKEN": token}
        pipe = subprocess.PIPE
        command = [*COMMANDS[self.language], argument]
        process = WorkerProcess(command, env=environment, stdin=pipe, stdout=pipe, stderr=pipe, text=True)
        self.stack.enter_context(process)
        self.stack.callback(lambda: print(process.stderr and process.stderr.read()))
        self.stack.callback(process.kill)
        return process

    def worker(self, name: str = "first", url: str | None = None, token: str = "", **settings: float) -> WorkerProcess:
        """Starts a worker, and waits until it has declared its tools."""
        process = self.spawn(name, url, token, **settings)
        process.expect_log("serving")
        return process

    def proxy(self) -> Proxy:
        """Starts a proxy in front of the server."""
        return self.stack.enter_context(Proxy(self.server.url))

    def submit(self, tool: str, input: dict[str, Any] | None = None, **fields: Any) -> crane.Run:
        """Starts a run whose only step is `a`."""
        return self.client.submit([{"id": "a", "tool": tool, "input": input or {}, **fields}])

    def event(self, run: crane.Run, type: str) -> crane.Event:
        """Waits for the run's first event of a type."""
        return next(event for event in self.client.events(run) if event.type == type)

    def count(self, run: crane.Run, type: str) -> int:
        """Waits for the run's end, and counts its events of a type."""
        return sum(event.type == type for event in self.client.events(run))

    def result(self, run: crane.Run) -> Any:
        """Waits for the result of a run that must complete."""
        run = self.client.wait(run)
        assert run.status == "completed", run.error
        return run.result

    def error_kind(self, run: crane.Run) -> str:
        """Waits for a step to fail, and returns the kind of its error."""
        return self.event(run, "step_failed").data["error"]["kind"]
