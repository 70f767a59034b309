"""Starting runs from a program: the worker that lingers between calls of `run`, and declarations."""

import asyncio
import os
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

import httpx
import pytest
from kit import eventually

import crane
from crane._http.transport import Transport
from crane._worker import serving


@pytest.fixture(scope="module")
def client() -> Iterator[crane.sync.Client]:
    with crane.testing.server() as server, server.client() as client:
        yield client


def sessions(name: str) -> list[dict[str, Any]]:
    response = httpx.get(f"{os.environ['CRANE_SERVER']}/api/v1/workers", trust_env=False, verify=False)
    return [one for one in response.json() if one["worker"] == name]


def test_worker_lingers_without_taking_runs(client: crane.sync.Client, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(serving, "LINGER_SECONDS", 600)
    worker = crane.Worker(name="lingering")
    first = worker.workflow(lambda: 1, name="first")
    assert first.run() == 1
    [before] = sessions("lingering")
    assert (before["slots"], before["workflow_slots"]) == (0, 0)
    assert first.run() == 1
    assert [one["session"] for one in sessions("lingering")] == [before["session"]]
    assert worker.workflow(lambda: 2, name="later").run() == 2
    monkeypatch.setattr(serving, "LINGER_SECONDS", 0)
    eventually(lambda: not sessions("lingering"))


def test_script_exits_while_its_worker_lingers_and_imports_no_models(client: crane.sync.Client):
    source = """
import sys, crane
crane._worker.serving.LINGER_SECONDS = 600
print(crane.Worker(name="script").workflow(lambda: 1, name="once").run(), "crane.models" in sys.modules)
"""
    ended = subprocess.run([sys.executable, "-c", source], capture_output=True, text=True)
    assert (ended.stdout, ended.stderr, sessions("script")) == ("1 False\n", "", [])


def test_start_succeeds_if_another_caller_declares_meanwhile(
    client: crane.sync.Client, monkeypatch: pytest.MonkeyPatch
):
    flow = crane.Worker().workflow(lambda: 1, name="undeclared")
    request = Transport.request
    rivals: list[object] = []

    async def overtaken(self: Transport, method: str, path: str, *args: Any, **options: Any) -> Any:
        if (method, path) == ("GET", "/tools/undeclared") and not rivals:
            rivals.append(None)
            await flow.start_async()
        return await request(self, method, path, *args, **options)

    monkeypatch.setattr(Transport, "request", overtaken)
    assert asyncio.run(flow.start_async()).run_id and rivals
