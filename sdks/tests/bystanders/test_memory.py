"""One run keeps driving its worker out of memory, and only that run fails."""

import os
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from kit import eventually

from harness import IS_FULL, Harness

PROGRAMS = {
    "python": [sys.executable, "memory.py"],
    "typescript": ["sh", "-c", "ulimit -c 0 && exec node --max-old-space-size=96 memory.mjs"],
}
RUNS = 200 if IS_FULL else 6


@contextmanager
def supervised(command: list[str], count: int, folder: Path, url: str) -> Iterator[list[int]]:
    """Keeps `count` workers running, and yields the exit codes of those that have died. They write the file `log`."""
    codes: list[int] = []
    is_over = threading.Event()

    def start() -> subprocess.Popen[bytes]:
        environment = os.environ | {"CRANE_SERVER": url}
        with (folder / "log").open("a") as log:
            return subprocess.Popen(command, cwd=folder, env=environment, stdin=subprocess.DEVNULL, stderr=log)

    def restart() -> None:
        while not is_over.wait(0.05):
            for place, worker in enumerate(workers):
                if (code := worker.poll()) is not None:
                    codes.append(code)
                    workers[place] = start()

    workers = [start() for _ in range(count)]
    supervisor = threading.Thread(target=restart)
    supervisor.start()
    try:
        yield codes
    finally:
        is_over.set()
        supervisor.join()
        for worker in workers:
            worker.kill()
            worker.wait()


@pytest.mark.server_rule
@pytest.mark.timeout(600)
@pytest.mark.parametrize("workers", [1, 3] if IS_FULL else [1])
def test_only_the_run_that_exhausts_memory_fails(system: Harness, workers: int, tmp_path: Path):
    for program in Path(__file__).parent.glob("memory.*"):
        shutil.copy(program, tmp_path)
    (tmp_path / "node_modules").symlink_to(os.environ["SDK_NODE_MODULES"])
    client, killer = system.client, RUNS // 2

    with supervised(PROGRAMS[system.language], workers, tmp_path, system.server.url) as codes:
        log = (tmp_path / "log").read_text
        eventually(lambda: log().count("serving") >= workers, log)
        runs = [client.submit(workflow="job", input={"huge": number == killer}) for number in range(RUNS)]
        ended = [client.wait(run) for run in runs]

    steps = [{event.step or "" for event in client.events(run)} for run in runs]
    undone = [number for number in range(RUNS) if any(step.endswith(":undo") for step in steps[number])]
    assert [number for number, run in enumerate(ended) if run.status != "completed"] == undone == [killer]
    assert system.event(runs[killer], "run_failed").data["reason"] == "poisoned"
    assert 3 <= len(codes) <= 10
    assert set(codes) == {-signal.SIGABRT}
    assert any(system.count(run, "step_attempt_lost") for run in runs if run is not runs[killer])
