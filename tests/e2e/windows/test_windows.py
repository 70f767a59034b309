"""Both SDKs on Windows' interpreters under Wine, against a node on Linux. .ci/systems/windows sets them up."""

import os
import subprocess
from contextlib import ExitStack
from pathlib import Path

import crane
import httpx
import pytest
from kit import eventually

assert "WINDOWS" in os.environ, "missing Wine with Python and Node for Windows; run .ci/systems/windows PROGRAM"
WINDOWS, APPS = Path(os.environ["WINDOWS"]), Path(os.environ["WINDOWS_APPS"])
COMMANDS = {"python": [WINDOWS / "python.exe", APPS / "app.py"], "node": [WINDOWS / "node.exe", APPS / "app.mjs"]}


@pytest.fixture
def server():
    with crane.testing.server() as server:
        yield server


@pytest.fixture(params=COMMANDS)
def start(request, tmp_path):
    """Starts the application. What it prints goes to the file `said`."""

    def start(action, server=None):
        environment = {name: value for name, value in os.environ.items() if name not in ("CRANE_BIN", "PYTHONPATH")}
        if server:
            environment["CRANE_SERVER"] = server.url
        said = stack.enter_context((tmp_path / "said").open("a"))
        if request.param == "python":
            # Under Wine, Python can write only to a pipe, and Node only to a file.
            said = stack.enter_context(subprocess.Popen("cat", stdin=subprocess.PIPE, stdout=said)).stdin
        command = ["wine", *COMMANDS[request.param], action]
        streams = {"stdin": subprocess.DEVNULL, "stdout": said, "stderr": said}
        process = stack.enter_context(subprocess.Popen(command, cwd=tmp_path, env=environment, **streams))
        stack.callback(process.kill)
        return process

    (tmp_path / "letter.txt").write_bytes(b"dear ada,\r\nhello\n")
    with ExitStack() as stack:
        yield start
    print((tmp_path / "said").read_text(errors="replace"))


def test_a_script_runs_steps_and_tools_with_files_and_ends(server, start, tmp_path):
    assert start("run", server).wait() == 0
    assert (tmp_path / "total").read_text() == "380"
    assert (tmp_path / "loud.txt").read_bytes() == b"DEAR ADA,\r\nHELLO\n"


def test_a_killed_worker_does_not_repeat_its_step(server, start, tmp_path):
    worker = start("serve", server)
    with server.client() as client:
        eventually(lambda: httpx.get(f"{server.url}/api/v1/tools/order").is_success, lambda: worker)
        run = client.submit(workflow="order", input={"customer": "Zoë 李"})
        eventually(client.waits, lambda: worker)
        worker.kill()
        worker.wait()
        start("serve", server)
        client.approve(run, client.waits()[0].step)
        assert client.wait(run).result == "Zoë 李 paid"
    assert (tmp_path / "charges").read_text().splitlines() == ["Zoë 李"]


def test_without_a_server_the_error_points_to_wsl(start, tmp_path):
    assert start("run").wait() == 1
    said = eventually((tmp_path / "said").read_text, holds=lambda said: "WSL" in said)
    assert "CRANE_SERVER" in said
