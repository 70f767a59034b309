"""`worker.run(processes=N)`, with whole programs."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest
from kit import eventually

import crane

PROGRAM = """
import os, pathlib, time, crane
worker = crane.Worker(grace=600, slots=1)

@worker.tool(timeout=600)
def hold() -> int:
    pathlib.Path(f"held-{os.getpid()}").touch()
    while not os.path.exists("release"):
        time.sleep(0.01)
    return os.getpid()

@worker.tool
def stop() -> None:
    worker.stop()

@worker.workflow
def nothing() -> None: ...

BEFORE
worker.run(processes=2)
print("ended")
"""


def is_alive(pid: int) -> bool:
    state = subprocess.run(["ps", "-o", "stat=", "-p", str(pid)], capture_output=True, text=True).stdout
    return bool(state.strip()) and not state.strip().startswith("Z")


class Program:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.process: subprocess.Popen[str] | None = None

    def start(self, before: str = "", first: str = "", **variables: str) -> "subprocess.Popen[str]":
        (self.folder / "app.py").write_text(first + PROGRAM.replace("BEFORE", before))
        environment = {**os.environ, "CRANE_BIN": crane.testing.binary(), **variables}
        self.process = subprocess.Popen(
            [sys.executable, "app.py"], cwd=self.folder, env=environment, stdout=-1, stderr=-1, text=True
        )
        return self.process

    def hold(self, client: crane.sync.Client) -> list[crane.Run]:
        """Gives each process a task that does not end."""
        eventually(lambda: len(pids()) == 2)
        runs = [client.submit({"steps": [{"id": "a", "tool": "hold"}]}) for _ in range(2)]
        eventually(lambda: len(list(self.folder.glob("held-*"))) == 2)
        return runs


def pids() -> set[int]:
    return {int(one["worker"].rpartition(":")[2]) for one in sessions()}


def sessions() -> list[dict[str, str]]:
    return httpx.get(f"{os.environ['CRANE_SERVER']}/api/v1/workers", trust_env=False, verify=False).json()


@pytest.fixture
def program(tmp_path: Path) -> Iterator[Program]:
    yield (program := Program(tmp_path))
    if program.process:
        program.process.kill()
        program.process.communicate(timeout=120)


@pytest.fixture
def client() -> Iterator[crane.sync.Client]:
    with crane.testing.server() as server, server.client() as client:
        yield client


def test_replaces_a_process_and_drains_all(program: Program, client: crane.sync.Client):
    parent = program.start()
    eventually(lambda: len(pids()) == 2)
    os.kill(killed := min(pids()), signal.SIGKILL)
    eventually(lambda: killed not in pids())
    runs, children = program.hold(client), pids()
    # As a service manager does. The children must not take the parent's word for a second signal.
    for pid in (parent.pid, *children):
        os.kill(pid, signal.SIGTERM)
    eventually(lambda: all(not one["workflow_slots"] for one in sessions()))
    (program.folder / "release").touch()
    assert {client.wait(run).result for run in runs} == children
    output, errors = parent.communicate()
    assert (parent.returncode, output) == (0, "ended\n"), errors
    assert errors.count("starting another") == 1 and f"{killed} was killed by signal 9" in errors


@pytest.mark.long
def test_second_signal_cuts_off(program: Program, client: crane.sync.Client):
    parent = program.start()
    program.hold(client)
    parent.send_signal(signal.SIGINT)
    eventually(lambda: all(not one["workflow_slots"] for one in sessions()))
    parent.send_signal(signal.SIGINT)
    output, errors = parent.communicate()
    assert output == "ended\n" and "Traceback" not in errors, errors


@pytest.mark.parametrize(
    "before", ["", "crane._worker.child.parent and __import__('ctypes').CDLL(None).prctl(1, 0, 0, 0, 0)"]
)
def test_no_process_outlives_its_parent(program: Program, client: crane.sync.Client, before: str):
    """The second time without the help of Linux."""
    parent = program.start(before if sys.platform == "linux" else "")
    program.hold(client)
    children = pids()
    parent.kill()
    eventually(lambda: not any(map(is_alive, children)))


@pytest.mark.long
def test_a_tool_stops_all_processes(program: Program, client: crane.sync.Client):
    parent = program.start()
    eventually(pids)
    client.submit({"steps": [{"id": "a", "tool": "stop"}]})
    assert parent.communicate()[0] == "ended\n"


@pytest.mark.parametrize(
    ("before", "problem"),
    [
        ("worker.tool(lambda: 1, name='echo')", '"echo"'),
        pytest.param(
            "crane._worker.child.parent and os._exit(3)", "exit code 3 before it was ready", marks=pytest.mark.long
        ),
        ("crane._worker.child.parent and {}['key']", "exit code 1 before it was ready: KeyError: 'key'"),
        pytest.param("nothing.start()", "exit code 1 before it was ready", marks=pytest.mark.long),
    ],
)
def test_a_start_that_fails_ends_the_worker(program: Program, client: crane.sync.Client, before: str, problem: str):
    output, errors = program.start(before).communicate()
    last = errors.splitlines()[-1]
    assert not output and "cannot start the worker" in last and problem in last, errors
    assert "starting another" not in errors and len(list(client.list())) == ("start" in before)


def test_processes_start_as_the_program_did(program: Program, client: crane.sync.Client):
    (program.folder / "inner").mkdir()
    parent = program.start("os.environ.pop('KEY')", first="import os; os.chdir('inner')", KEY="1")
    eventually(lambda: parent.poll() is not None or len(pids()) == 2)
    parent.terminate()
    output, errors = parent.communicate()
    assert output == "ended\n", errors


@pytest.mark.long
def test_processes_share_the_embedded_node(program: Program):
    parent = program.start(CRANE_SERVER="")
    assert parent.stderr
    lines = [parent.stderr.readline() for _ in range(3)]
    assert "the console is at" in lines[0] and "serving" in lines[1] and lines[1] == lines[2], lines
    parent.terminate()
    assert parent.communicate()[0] == "ended\n"
