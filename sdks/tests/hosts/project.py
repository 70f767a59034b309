"""A user's folder with an application and its processes, and what every host must survive."""

import json
import os
import re
import shutil
import signal
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any, TypeVar

from kit import PATIENCE, eventually, reserve_port

import crane

APPS = Path(__file__).parent / "apps"
T = TypeVar("T")

_CONSOLE = re.compile(r"the console is at (http://[\d.:]+)/#/\?token=(\w+)")


class Project:
    """All processes write to one log, which a failed test shows. An application listens on `port`."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.variables = {name: value for name, value in os.environ.items() if not name.startswith("CRANE_")}
        self.variables |= {"CRANE_BIN": crane.testing.binary(), "PYTHONUNBUFFERED": "1"}
        # Some hosts keep sockets and histories there.
        (home := folder.with_suffix(".home")).mkdir()
        self.variables["HOME"] = str(home)
        self._reservation = ExitStack()
        self.port = self._reservation.enter_context(reserve_port())
        self.log_file = folder.with_suffix(".log")
        self.log_file.touch()

    def copy(self, app: str) -> None:
        """Adds the files of a folder of `apps`."""
        shutil.copytree(APPS / app, self.folder, dirs_exist_ok=True)

    def edit(self, name: str, old: str, new: str) -> None:
        """Changes a file, and gives it a later time, since reloaders and caches may compare whole seconds."""
        file = self.folder / name
        text, later = file.read_text(), max(time.time(), file.stat().st_mtime + 2)
        assert old in text
        draft = file.with_name(".draft")
        draft.write_text(text.replace(old, new))
        os.utime(draft, (later, later))
        draft.replace(file)

    def start(self, command: str, **variables: str) -> subprocess.Popen[bytes]:
        """Starts a command in a process group of its own, as a terminal does. `{port}` stands for the port."""
        with self.log_file.open("ab") as log:
            return subprocess.Popen(
                command.format(port=self.port).split(),
                cwd=self.folder,
                env=self.variables | variables,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
                preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
            )

    def serve(self, command: str, **variables: str) -> subprocess.Popen[bytes]:
        """Starts a web application, and waits until it answers."""
        process = self.start(command, **variables)

        def answers() -> bool:
            assert process.poll() is None, "the application has ended"
            with suppress(urllib.error.HTTPError):
                self.post("/")
            return True

        self.until(answers)
        return process

    def post(self, path: str) -> Any:
        """Returns the JSON of the application's response."""
        request = urllib.request.Request(f"http://127.0.0.1:{self.port}{path}", b"", method="POST")
        with urllib.request.urlopen(request, timeout=PATIENCE) as response:
            return json.load(response)

    def until(self, condition: Callable[[], T | None]) -> T:
        """Polls for a true value. A process that is starting may refuse or drop connections."""
        failures: list[Exception] = []

        def look() -> T | None:
            try:
                return condition()
            except (OSError, crane.Unreachable) as error:
                failures.append(error)
                return None

        return eventually(look, lambda: failures[-1:])

    def log(self) -> str:
        return self.log_file.read_text(errors="replace")

    def effects(self) -> list[str]:
        """The lines that steps have written to effects.txt."""
        return (self.folder / "effects.txt").read_text().splitlines()

    def consoles(self) -> list[tuple[str, str]]:
        """The address and the token of the embedded node, each time that they were printed."""
        return _CONSOLE.findall(self.log())

    def client(self) -> crane.sync.Client:
        """A client of the embedded node."""
        return crane.sync.Client(*self.until(self.consoles)[-1], proxy="")

    def until_waiting(self, run_id: str) -> None:
        """Waits until a run waits for a signal. The steps before that are then on disk."""
        with self.client() as client:
            self.until(lambda: any(wait.run_id == run_id for wait in client.waits()))

    def processes(self) -> list[int]:
        """The ids of the processes that work in the folder, including the embedded node."""
        found: list[int] = []
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                if (process / "cwd").readlink().is_relative_to(self.folder):
                    found.append(int(process.name))
        return found

    def kill(self, process: subprocess.Popen[bytes]) -> None:
        """Ends a command and its children with `kill -9`."""
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()

    def stop(self, process: subprocess.Popen[bytes], number: int = signal.SIGTERM) -> int:
        """Sends a signal, checks that no process is left, and returns the exit code. Ctrl-C goes to the group."""
        (os.killpg if number == signal.SIGINT else os.kill)(process.pid, number)
        code = process.wait(PATIENCE)
        self.until(lambda: not self.processes())
        return code

    def close(self) -> None:
        for process in self.processes():
            with suppress(ProcessLookupError):
                os.kill(process, signal.SIGKILL)
        self._reservation.close()
        print(self.log())


def check_life(
    project: Project,
    command: str,
    reload: Callable[[subprocess.Popen[bytes]], subprocess.Popen[bytes] | None],
    stop: int = signal.SIGTERM,
) -> int:
    """Takes a web application through a run, a reload, `kill -9` and a stop, and returns its exit code.

    `POST /orders/N` starts a workflow, and returns the run's id. A step writes `reserved N` to effects.txt, and then
    the workflow waits for a signal. `POST /payments/RUN` sends that, and returns the result, `v1 N`. `reload` makes
    that `v2 N`, and returns the process if it has started another.
    """

    def order(number: int) -> str:
        run_id = project.post(f"/orders/{number}")
        project.until_waiting(run_id)
        return run_id

    def pay(run_id: str) -> str:
        return project.post(f"/payments/{run_id}")

    process = project.serve(command)
    assert pay(order(1)) == "v1 1"

    before_reload = order(2)
    process = reload(process) or process
    probes = iter(range(1000, 3000))
    project.until(lambda: pay(project.post(f"/orders/{next(probes)}")).startswith("v2"))
    project.until(lambda: len(_versions(project)) == 1)
    assert [pay(run_id) for run_id in (before_reload, *map(order, range(3, 9)))] == [f"v2 {n}" for n in range(2, 9)]

    before_kill = order(9)
    project.kill(process)
    process = project.serve(command)
    assert pay(before_kill) == "v2 9"

    code = project.stop(process, stop)
    assert [line for line in project.effects() if len(line) == 10] == [f"reserved {n}" for n in range(1, 10)]
    assert len(set(project.consoles())) == 1, "the console has moved"
    assert "no process serves" not in project.log()
    return code


def _versions(project: Project) -> set[str | None]:
    """The code versions of the workers. A server replaces its processes one by one."""
    server, token = project.consoles()[-1]
    request = urllib.request.Request(f"{server}/api/v1/workers", headers={"authorization": f"Bearer {token}"})
    with urllib.request.urlopen(request, timeout=PATIENCE) as response:
        return {one.get("code_version") for one in json.load(response) if one["state"] != "closing"}
