"""Helpers for tests: call a tool without a server, or start a real server for a `with` block."""

import asyncio
import os
import re
import shutil
import subprocess
import tempfile
import threading
from collections.abc import Generator
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import ExitStack, contextmanager, suppress
from importlib import metadata
from pathlib import Path
from typing import TypeVar

from . import sync
from ._context import Context
from ._errors import Error
from ._tool import Tool
from ._worker import Worker

__all__ = ["Server", "binary", "call", "server"]

_R = TypeVar("_R")
_START_SECONDS = 60


def call(tool: Tool[..., _R], context: Context | None = None, /, **input: object) -> _R:
    """Calls a tool as a worker does, with checked input and a context. Await the result of an async tool."""
    return tool.invoke(input, context or Context(step=tool.name, key=f"test/{tool.name}/1"))


def binary() -> str:
    """Finds the program `crane`: by CRANE_BIN, then in the package crane-runtime, then on the PATH."""
    if named := os.environ.get("CRANE_BIN"):
        if found := shutil.which(named):
            return os.path.abspath(found)
        raise Error(f'invalid CRANE_BIN "{named}"; set it to the path of the program crane')
    with suppress(metadata.PackageNotFoundError):
        for file in metadata.files("crane-runtime") or ():
            if file.match("bin/crane") and os.path.isfile(file.locate()):
                return os.path.abspath(file.locate())
    if found := shutil.which("crane-runtime") or shutil.which("crane"):
        return os.path.abspath(found)
    raise Error("cannot find the program crane; install a wheel that has it, set CRANE_BIN or add it to the PATH")


class Server:
    """A `crane serve` on loopback, at `url`. Its settings, data and log are in `directory`."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.url = "http://127.0.0.1:0"
        self._process: subprocess.Popen[str] | None = None

    def client(self) -> sync.Client:
        """Returns a synchronous client of this server."""
        return sync.Client(self.url, proxy="")

    def start(self) -> None:
        """Starts the server. After `kill` it has the same address and data as before."""
        # The developer's own settings could point a test at a real database.
        environment = {name: value for name, value in os.environ.items() if not name.startswith("CRANE_")}
        command = [binary(), "serve", "--listen", self.url.partition("//")[2]]
        log = self.directory / "log"
        with log.open("a") as errors:
            self._process = subprocess.Popen(
                command, cwd=self.directory, env=environment, stdout=subprocess.PIPE, stderr=errors, text=True
            )
        watchdog = threading.Timer(_START_SECONDS, self._process.kill)
        watchdog.start()
        try:
            for line in self._process.stdout or ():
                if found := re.search(r"https?://127\.0\.0\.1:\d+", line):
                    self.url = found[0]
                    return
        finally:
            watchdog.cancel()
        self.kill()
        raise Error(f"crane did not start: {log.read_text()[-2000:]}")

    def kill(self) -> None:
        """Ends the server as a crash does."""
        if self._process:
            with self._process:
                self._process.kill()
            self._process = None


@contextmanager
def server(*workers: Worker, config: str = "") -> Generator[Server, None, None]:
    """Runs a server on a free port with temporary data, and each of `workers` in a thread.

    Within the block CRANE_SERVER names this server, and CRANE_PROXY is not set. `config` is the content of
    the server's crane.toml.
    """
    with ExitStack() as stack:
        node = Server(Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="crane-"))))
        (node.directory / "crane.toml").write_text(config)
        stack.callback(node.kill)
        node.start()
        for name, value in (("CRANE_SERVER", node.url), ("CRANE_PROXY", None)):
            stack.callback(_set_variable, name, os.environ.get(name))
            _set_variable(name, value)
        for worker in workers:
            stack.enter_context(_serving(worker, node.url))
        yield node


def _set_variable(name: str, value: str | None) -> None:
    if value is None:
        os.environ.pop(name, None)
    else:
        os.environ[name] = value


@contextmanager
def _serving(original: Worker, url: str) -> Generator[None, None, None]:
    worker = Worker(url, original.token, name=original.label, slots=original.slots, grace=0, proxy="")
    worker.tools = original.tools
    ready = Future[None]()
    with ThreadPoolExecutor(1) as thread:
        ended = thread.submit(lambda: asyncio.run(worker.serve(on_ready=lambda: ready.set_result(None))))
        try:
            wait([ready, ended], return_when=FIRST_COMPLETED)
            if ended.done():
                ended.result()
            yield
        finally:
            worker.stop()
        ended.result()
