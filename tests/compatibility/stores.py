"""Serves a store of tests/stores with today's program, and its application with today's Python SDK."""

import json
import os
import subprocess
import sys
import tarfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import crane
import pytest
from kit.waiting import eventually

STORES = Path(__file__).parents[1] / "stores"
AGE = 2 * 24 * 3600
"""How many seconds old a store is when it opens, as in tests/it/upgrade/archive.rs."""


def report(name: str) -> dict[str, Any]:
    """Returns the settings of a store, and what its release has reported of it."""
    return json.loads((STORES / f"{name}.json").read_text())


@contextmanager
def node(name: str, folder: Path, settings: str, **variables: str) -> Iterator[crane.testing.Server]:
    """Starts a node. It and all processes that the block starts get the variables, and the clock of the store."""
    with tarfile.open(STORES / f"{name}.tar.gz") as archive:
        archive.extractall(folder, filter="data")
        data = (folder / archive.getnames()[0]).rename(folder / "crane-data")
    (folder / "crane.toml").write_text(settings)
    clock, shift = folder / "clock.so", round((data / "FORMAT").stat().st_mtime + AGE - time.time())
    subprocess.run(["cc", STORES / "clock.c", "-shared", "-fPIC", "-ldl", f"-DSHIFT={shift}", "-o", clock], check=True)
    server = crane.testing.Server(folder)
    with pytest.MonkeyPatch.context() as patch, ExitStack() as stack:
        patch.setenv("LD_PRELOAD", str(clock), prepend=":")
        for variable, value in variables.items():
            patch.setenv(variable, value)
        stack.callback(server.kill)
        server.start()
        yield server


@dataclass
class Worker:
    """The process of an application."""

    process: subprocess.Popen[bytes]
    client: crane.sync.Client
    output: Path

    def finish(self, run_id: str) -> crane.Run:
        """Returns a run once it has ended or is held."""

        def is_over(run: crane.Run) -> object:
            assert self.process.poll() is None, run
            return run.completed_at or (run.waiting_for and run.waiting_for.kind == "diverged")

        return eventually(lambda: self.client.get(run_id), holds=is_over)

    def printed(self) -> list[str]:
        return self.output.read_text().splitlines()


@contextmanager
def worker(server: crane.testing.Server, application: str) -> Iterator[Worker]:
    """Runs the source of an application in the folder of the store, for the time of a block."""
    source, output = server.directory / "app.py", server.directory / "printed"
    source.write_text(application)
    with output.open("w") as file, server.client() as client:
        variables = os.environ | {"CRANE_SERVER": server.url}
        process = subprocess.Popen([sys.executable, source], cwd=server.directory, env=variables, stdout=file)
        try:
            yield Worker(process, client, output)
        finally:
            process.kill()
            process.wait()
