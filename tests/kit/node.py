"""A real `crane serve`, and requests to it."""

import json
import re
import ssl
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any, TypeVar

from .ports import reserve_port
from .process import Process
from .programs import program, run_crane
from .waiting import PATIENCE, eventually
from .web_client import Received, bearer, connect, exchange

Self = TypeVar("Self", bound="Node")


class Node(Process):
    """A node with its `settings`, data and log in `folder`, or in a temporary one. It keeps its `url` across starts.

    A `with` block waits until it is ready. At the end it kills the node, and fails if that has panicked.
    `command` replaces the program, and `arguments` follow `serve`. Requests to the API carry `token`. If the settings
    have a certificate, `tls` must trust it.
    """

    def __init__(
        self,
        folder: Path | None = None,
        settings: str = "",
        variables: Mapping[str, str] | None = None,
        token: str | None = None,
        *,
        command: Sequence[object] = (),
        arguments: Sequence[object] = (),
        tls: ssl.SSLContext | None = None,
        start: bool = True,
    ) -> None:
        self.resources = ExitStack()
        """What is closed after the node."""
        folder = folder or Path(self.resources.enter_context(tempfile.TemporaryDirectory(prefix="crane-")))
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "crane.toml").write_text(settings, encoding="utf-8")
        self.token, self.tls, self.port = token, tls, self.resources.enter_context(reserve_port())
        self.address = f"127.0.0.1:{self.port}"
        self.url = f"{'https' if tls else 'http'}://{self.address}"
        words = [*(command or [program()]), "serve", "--listen", self.address, *arguments]
        variables = {**(variables or {}), **({"CRANE_TOKEN": token} if token else {})}
        super().__init__(folder, *words, variables=variables, start=start)

    def __enter__(self: Self) -> Self:
        try:
            return self.ready()
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        with self.resources:
            self.kill()
            self.check_for_panics()

    def check_for_panics(self) -> None:
        """Fails if its log reports a panic."""
        panics = [line for line in self.log.splitlines() if '"message":"panic"' in line]
        assert not panics, panics

    def is_ready(self) -> bool:
        """Whether it takes requests. Fails if it has ended."""
        self.check_alive()
        try:
            return self.send("GET", "/api/v1/health/ready").status == 200
        except OSError:
            return False

    def ready(self: Self, *, pause: float = 0.2, patience: float = PATIENCE) -> Self:
        """Waits until it takes requests."""
        eventually(self.is_ready, lambda: self.log, pause=pause, patience=patience)
        return self

    def restart(self) -> None:
        """Kills it, starts it with the same data, and waits until it is ready."""
        self.kill()
        self.start().ready()

    def connect(self) -> "closing[HTTPConnection]":
        """Returns a connection for a `with` block."""
        return closing(connect(self.url, self.tls))

    def send(self, method: str, path: str, body: object = None, headers: Mapping[str, str] | None = None) -> Received:
        """Sends a request as it is, without a token."""
        with self.connect() as connection:
            return exchange(connection, method, path, body, headers)

    def ask(self, method: str, path: str, body: object = None, headers: Mapping[str, str] | None = None) -> Received:
        """Sends a request with JSON to a path below /api/v1."""
        headers = {"content-type": "application/json", **bearer(self.token), **(headers or {})}
        return self.send(method, f"/api/v1{path}", None if body is None else json.dumps(body), headers)

    def api(self, method: str, path: str, body: object = None, headers: Mapping[str, str] | None = None) -> Any:
        """Does as `ask` for a request that must succeed, and returns its JSON."""
        response = self.ask(method, path, body, headers)
        assert response.status < 300, f"{method} {path}: {response.status} {response.text}"
        return response.json

    def until(self, run: str, *statuses: str) -> Any:
        """Waits until a run has one of the statuses, and returns the run."""
        return eventually(lambda: self.api("GET", f"/runs/{run}"), holds=lambda found: found["status"] in statuses)

    def metric(self, series: str) -> float:
        """Returns the value of a series. Without labels, the name stands for the metric's first series."""
        text = self.send("GET", "/metrics", headers=bearer(self.token)).text
        return float(re.findall(rf"(?m)^{re.escape(series)}(?:{{.*}})? (\S+)$", text)[0])

    def crane(self, *arguments: object, code: int | None = 0) -> subprocess.CompletedProcess[str]:
        """Runs a command against this node, and checks its exit code unless `code` is None."""
        return run_crane(self.folder, *arguments, "--server", self.url, code=code, variables=self.variables)
