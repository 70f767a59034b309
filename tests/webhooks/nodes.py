"""Real nodes for the tests of this folder. `.ci/webhooks` runs them, in a network that has only loopback."""

import http.client
import json
import os
import re
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from typing import Any, TypeVar

T = TypeVar("T")
PATIENCE = 90
# Below the ports that the system gives to clients, so that a node which starts again finds its own one free.
PORTS = count(21_000)


def eventually(look: Callable[[], T], seen: Callable[[], object] = str) -> T:
    """Returns the first result of `look` that is true. `seen` explains a failure."""
    deadline = time.monotonic() + PATIENCE
    while not (found := look()):
        assert time.monotonic() < deadline, f"still waiting: {seen()}"
        time.sleep(0.05)
    return found


@dataclass
class Response:
    status: int
    headers: http.client.HTTPMessage
    text: str

    @property
    def json(self) -> Any:
        return json.loads(self.text)


class Node:
    """A `crane serve` in a folder of its own. Requests to its API carry `token`, if it has one."""

    def __init__(
        self, folder: Path, settings: str = "", variables: Mapping[str, str] | None = None, token: str | None = None
    ) -> None:
        folder.mkdir(exist_ok=True)
        (folder / "crane.toml").write_text(settings)
        self.folder, self.token, self.port = folder, token, next(PORTS)
        self.url = f"http://127.0.0.1:{self.port}"
        self.variables = {**os.environ, **(variables or {}), **({"CRANE_TOKEN": token} if token else {})}
        self.start()

    def start(self) -> None:
        command = [os.environ["CRANE_BIN"], "serve", "--listen", f"127.0.0.1:{self.port}"]
        with (self.folder / "log").open("ab") as log:
            self.process = subprocess.Popen(command, cwd=self.folder, env=self.variables, stdout=log, stderr=log)

    def ready(self) -> "Node":
        def is_ready() -> bool:
            assert self.process.poll() is None, self.log
            with suppress(OSError):
                return self.send("GET", "/api/v1/health/ready").status == 200
            return False

        eventually(is_ready, lambda: self.log)
        return self

    def kill(self, number: int = signal.SIGKILL) -> None:
        self.process.send_signal(number)
        self.process.wait(PATIENCE)

    def close(self) -> None:
        self.kill()
        assert '"message":"panic"' not in self.log

    @property
    def log(self) -> str:
        return (self.folder / "log").read_text()

    def connect(self) -> closing[http.client.HTTPConnection]:
        return closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE))

    def send(self, method: str, path: str, body: str | None = None, headers: Mapping[str, str] = {}) -> Response:
        """Sends a request as it is, without a token."""
        with self.connect() as connection:
            connection.request(method, path, None if body is None else body.encode(), dict(headers))
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read().decode())

    def ask(self, method: str, path: str, body: object = None) -> Response:
        """Sends a request to the API."""
        headers = {"content-type": "application/json", "authorization": f"Bearer {self.token}"}
        return self.send(method, f"/api/v1{path}", None if body is None else json.dumps(body), headers)

    def api(self, method: str, path: str, body: object = None) -> Any:
        """The same for a request that must succeed. Returns its JSON."""
        response = self.ask(method, path, body)
        assert response.status < 300, response
        return response.json if response.text else None

    def until(self, run: str, status: str) -> Any:
        """Waits until a run has a status, and returns it."""
        path = f"/runs/{run}"
        eventually(lambda: self.api("GET", path)["status"] == status, lambda: self.api("GET", path))
        return self.api("GET", path)

    def metric(self, series: str) -> float:
        text = self.send("GET", "/metrics", headers={"authorization": f"Bearer {self.token}"}).text
        return float(re.findall(rf"(?m)^{re.escape(series)} (\S+)$", text)[0])

    def crane(self, *arguments: str, code: int = 0) -> subprocess.CompletedProcess[str]:
        """Runs a command against this node, and checks its exit code."""
        command = [os.environ["CRANE_BIN"], *arguments, "--server", self.url]
        ended = subprocess.run(
            command, cwd=self.folder, env=self.variables, capture_output=True, text=True, timeout=PATIENCE
        )
        assert ended.returncode == code, ended
        return ended


@contextmanager
def cluster(folder: Path, settings: str = "", variables: Mapping[str, str] | None = None) -> Iterator[list[Node]]:
    """Three nodes with the replicated store, all ready."""
    addresses = [f"127.0.0.1:{next(PORTS)}" for _ in range(3)]
    with ExitStack() as stack:
        nodes = []
        for number, address in enumerate(addresses):
            own = {
                "CRANE__NODE__NAME": f"node{number}",
                "CRANE__CLUSTER__LISTEN": address,
                "CRANE__CLUSTER__SEEDS": ",".join(addresses),
            }
            node = Node(folder / f"node{number}", settings, {**own, **(variables or {})})
            nodes.append(stack.enter_context(closing(node)))
        yield [node.ready() for node in nodes]
