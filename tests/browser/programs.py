"""The processes and servers of the tests."""

import json
import os
import re
import signal
import subprocess
import threading
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.server import ThreadingHTTPServer
from pathlib import Path
from typing import Any

from chromium import HTTP, PATIENCE, eventually

ROOT = Path(__file__).resolve().parents[2]


class Process:
    """A program in the background. All that it prints is in `output`, also after it is started again."""

    def __init__(self, folder: Path, *command: object) -> None:
        self.folder, self.command, self.log = folder, [str(word) for word in command], folder / "output"
        self.start()

    def start(self) -> None:
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                self.command, cwd=self.folder, stdout=log, stderr=log, start_new_session=True
            )

    @property
    def output(self) -> str:
        return self.log.read_text()

    def printed(self, pattern: str, times: int = 1) -> str:
        """Waits until it has printed a match so often, and returns that match or its group."""

        def look() -> list[str]:
            assert self.process.poll() is None, self.output
            return re.findall(pattern, self.output)[times - 1 :]

        return eventually(look, lambda: self.output)[0]

    def stop(self, number: int = signal.SIGINT) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, number)
        self.process.wait(PATIENCE)


def fetch(url: str, body: object = None, **headers: str) -> tuple[int, bytes]:
    """Sends a GET, or a POST with JSON. Returns the status and the body."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"content-type": "application/json", **headers})
    try:
        with HTTP.open(request, timeout=PATIENCE) as response:
            return response.status, response.read()
    except urllib.error.HTTPError as error:
        return error.code, error.read()


def crane(folder: Path, *arguments: object, code: int = 0) -> subprocess.CompletedProcess[str]:
    """Runs a command, and checks its exit code."""
    command = [os.environ["CRANE_BIN"], *map(str, arguments)]
    ended = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=PATIENCE)
    assert ended.returncode == code, ended
    return ended


class Node(Process):
    """A `crane serve` with the worker of worker.py."""

    def __init__(self, folder: Path, settings: str) -> None:
        (folder / "crane.toml").write_text(settings)
        work = f"python {Path(__file__).with_name('worker.py')}"
        super().__init__(folder, os.environ["CRANE_BIN"], "serve", "--listen", "127.0.0.1:0", "--work", work)
        self.url = self.printed(r"http://127\.0\.0\.1:\d+")
        eventually(lambda: fetch(f"{self.url}/api/v1/tools/support")[0] == 200, lambda: self.output)

    def api(self, path: str, body: object = None) -> Any:
        status, content = fetch(f"{self.url}/api/v1{path}", body)
        assert status < 300, content
        return json.loads(content)

    def crane(self, *arguments: object, code: int = 0) -> subprocess.CompletedProcess[str]:
        return crane(self.folder, *arguments, "--server", self.url, code=code)

    def upload(self, name: str, content: bytes) -> Any:
        (self.folder / name).write_bytes(content)
        return json.loads(self.crane("files", "put", name).stdout)

    def submit(self, *steps: object, **plan: object) -> str:
        return self.api("/runs", {"plan": {"steps": steps, **plan}})["run_id"]

    def until(self, run: str, status: str) -> None:
        eventually(lambda: self.api(f"/runs/{run}")["status"] == status, lambda: self.api(f"/runs/{run}"))

    def ask(self, wait: object, **input: object) -> tuple[str, str]:
        """Starts a run that waits for three days. Returns its id and its link."""
        tell = {"id": "tell", "tool": "tell", "input": {"run": "${run.id}", "link": "${signals.ok.url}"}}
        run = self.submit(tell, {"id": "ok", "wait": wait, "depends_on": ["tell"], "timeout": "3d"}, input=input)
        eventually(lambda: any(wait["run_id"] == run for wait in self.api("/waits")))
        return run, (self.folder / f"link-{run}").read_text()


@contextmanager
def serving(handler: Any) -> Iterator[str]:
    """Serves HTTP in the background, and yields its address."""
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()
