"""The manual's agents get no warning on a Python that sees reads. The suite of the frameworks has an older one."""

import re
import subprocess
import sys
from pathlib import Path

import pytest
from kit import eventually

import crane

EXAMPLES = Path(__file__).parents[3] / "examples/frameworks"


@pytest.fixture
def server(monkeypatch: pytest.MonkeyPatch):
    with subprocess.Popen(
        [sys.executable, "-u", EXAMPLES / "fake_model.py", "0"], stdout=subprocess.PIPE, text=True
    ) as model:
        try:
            exported = next(line for line in model.stdout if line.startswith("export "))
            for name, value in re.findall(r"(\w+)=(\S+)", exported):
                monkeypatch.setenv(name, value)
            monkeypatch.setenv("OPENAI_AGENTS_DISABLE_TRACING", "1")
            with crane.testing.server() as server:
                yield server
        finally:
            model.kill()


@pytest.mark.parametrize("example", ["openai_agents", "pydantic_agent", "langgraph_agent", "sdk_loop"])
def test_gets_no_warning(server: crane.testing.Server, example: str):
    assert sys.version_info >= (3, 12)
    command = [sys.executable, EXAMPLES / f"{example}.py"]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL) as script, server.client() as client:
        eventually(lambda: client.waits() or script.poll() is not None)
        (wait,) = client.waits()
        client.approve(wait, wait.step)
        run = client.wait(wait.run_id)
    assert (run.status, run.warnings or []) == ("completed", [])
