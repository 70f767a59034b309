"""Starts the agents in apps/ as worker processes, or without Crane."""

import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
import uuid
from collections.abc import Callable, Generator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from frameworks.provider import PLACEHOLDER, Provider

APPS = Path(__file__).with_name("apps")
NO_TELEMETRY = {
    "AWS_EC2_METADATA_DISABLED": "true",
    "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1",
    "CREWAI_DISABLE_TELEMETRY": "true",
    "CREWAI_DISABLE_VERSION_CHECK": "true",
    "CREWAI_TRACING_ENABLED": "false",
    "DISABLE_AUTOUPDATER": "1",
    "DISABLE_ERROR_REPORTING": "1",
    "DISABLE_TELEMETRY": "1",
    "DO_NOT_TRACK": "1",
    "HF_HUB_DISABLE_TELEMETRY": "1",
    "HF_HUB_OFFLINE": "1",
    "LANGSMITH_TRACING": "false",
    "LITELLM_LOCAL_MODEL_COST_MAP": "True",
    "NO_GCE_CHECK": "true",
    "OPENAI_AGENTS_DISABLE_TRACING": "1",
    "OTEL_SDK_DISABLED": "true",
    "PYDANTIC_AI_NO_BANNER": "1",
}


def environment(home: Path) -> dict[str, str]:
    """An environment without the developer's keys and settings."""
    kept = {name: os.environ[name] for name in ("PATH", "PYTHONPATH", "CRANE_BIN")}
    return {**kept, **NO_TELEMETRY, "HOME": str(home), "PYTHONUNBUFFERED": "1"}


@dataclass
class Process:
    """A worker, which leads a process group with its children."""

    pid: int
    reap: Callable[[], object]

    def kill(self) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self.pid, signal.SIGKILL)
        self.reap()


class Launcher:
    """Forks Python's workers from `hosts` warm processes in turn. These differ in their hashes and time zones."""

    def __init__(self, folder: Path, provider: Provider, hosts: int, stack: ExitStack) -> None:
        self.folder = folder
        self._log = stack.enter_context((folder / "log").open("ab"))
        self._environment = environment(folder) | provider.variables(PLACEHOLDER) | {"PROVIDER": provider.url}
        self._environment["TZ"] = "WEST+07"
        self.hosts = [self._start_host(number, stack) for number in range(hosts)]
        # Node looks for packages beside a module.
        (folder / "node_modules").symlink_to(os.environ["SDK_NODE_MODULES"])
        for module in APPS.glob("*.mjs"):
            shutil.copy(module, folder)

    def alone(self, flow: str, ticket: str, host: int) -> Any:
        """Runs a function without Crane, and returns its result."""
        request = {"alone": flow, "ticket": ticket}
        if is_javascript(flow):
            return self._read(self._start_node(request, subprocess.PIPE).communicate()[0])
        return self._ask(self.hosts[host], request)

    def serve(self, settings: dict[str, Any]) -> Process:
        """Starts a worker for the flows in `serve`, which are all in one language."""
        if is_javascript(settings["serve"][0]):
            process = self._start_node(settings, self._log)
            return Process(process.pid, process.wait)
        host = self.hosts[int(settings["number"]) % len(self.hosts)]
        pid = self._ask(host, settings)
        return Process(pid, lambda: self._ask(host, {"reap": pid}))

    def run(self, *command: str) -> subprocess.CompletedProcess[str]:
        """Runs a command that starts workers itself, in their folder and with their variables."""
        return subprocess.run(
            command, cwd=self.folder, env=self._environment, stdout=subprocess.PIPE, stderr=self._log, text=True
        )

    @contextmanager
    def loaded_replay_worker(self, settings: dict[str, Any]) -> Generator[str, None, None]:
        """Yields a command for `--work`, which passes its variables to a Python worker that has done its imports.

        An evaluation waits a minute for its worker, and importing several frameworks takes longer on a busy machine.
        """
        os.mkfifo(pipe := self.folder / uuid.uuid4().hex)
        words = [sys.executable, APPS / "host.py", json.dumps(settings | {"variables": str(pipe)})]
        # Steps are defined differently in a replay worker, whatever its group.
        variables = self._environment | {"CRANE_REPLAY_GROUP": "replay:unknown"}
        with subprocess.Popen(
            words, cwd=self.folder, env=variables, stdout=subprocess.PIPE, stderr=self._log, text=True
        ) as worker:
            try:
                assert worker.stdout
                self._read(worker.stdout.readline())
                yield shlex.join(["sh", "-c", 'env -0 >"$0" && exec sleep infinity', str(pipe)])
            finally:
                worker.kill()

    def _start_host(self, number: int, stack: ExitStack) -> subprocess.Popen[str]:
        variables = self._environment | {"PYTHONHASHSEED": str(number + 1)} | ({"TZ": "EAST-09"} if number else {})
        pipe = subprocess.PIPE
        command = [sys.executable, APPS / "host.py"]
        host = subprocess.Popen(
            command, cwd=self.folder, env=variables, stdin=pipe, stdout=pipe, stderr=self._log, text=True
        )
        stack.enter_context(host)
        stack.callback(host.kill)
        return host

    def _start_node(self, request: object, output: Any) -> subprocess.Popen[str]:
        return subprocess.Popen(
            ["node", "host.mjs", json.dumps(request)],
            cwd=self.folder,
            env=self._environment,
            stdout=output,
            stderr=self._log,
            text=True,
            start_new_session=True,
        )

    def _ask(self, host: subprocess.Popen[str], request: object) -> Any:
        assert host.stdout
        print(json.dumps(request), file=host.stdin, flush=True)
        return self._read(host.stdout.readline())

    def _read(self, line: str) -> Any:
        assert line, (self.folder / "log").read_text()[-4000:]
        return json.loads(line)


def command(settings: dict[str, Any]) -> str:
    """The shell command of a worker for the flows in `serve`, which are all in one language."""
    program = ["node", "host.mjs"] if is_javascript(settings["serve"][0]) else [sys.executable, str(APPS / "host.py")]
    return shlex.join([*program, json.dumps(settings)])


def is_javascript(flow: str) -> bool:
    return (APPS / f"{flow.partition('.')[0]}.mjs").exists()
