"""A node with a worker, and the servers around it."""

import json
import runpy
import sys
import threading
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from http.server import ThreadingHTTPServer
from pathlib import Path
from typing import Any

from kit import ROOT, Node, Process, eventually


def wait_for_tool(node: Node, name: str, worker: Process) -> None:
    eventually(lambda: node.ask("GET", f"/tools/{name}").status == 200, lambda: worker.log)


def start_worker(node: Node, *arguments: object) -> Process:
    """Runs Python with the address and the token of a node."""
    variables = {**node.variables, "CRANE_SERVER": node.url}
    return Process(node.folder, sys.executable, *arguments, variables=variables, log="worker.log")


class Desk(Node):
    """A node with the worker of worker.py."""

    def __init__(self, folder: Path, settings: str) -> None:
        super().__init__(folder, settings, arguments=["--work", f"python {Path(__file__).with_name('worker.py')}"])
        wait_for_tool(self.ready(), "support", self)

    def close(self) -> None:
        # Only a node that stops in order ends its worker.
        self.stop()
        super().close()

    def upload(self, name: str, content: bytes) -> Any:
        (self.folder / name).write_bytes(content)
        return json.loads(self.crane("files", "put", name).stdout)

    def submit(self, *steps: object, **plan: object) -> str:
        return self.api("POST", "/runs", {"plan": {"steps": steps, **plan}})["run_id"]

    def question(self, wait: object, **input: object) -> tuple[str, str]:
        """Starts a run that waits for three days. Returns its id and its link."""
        tell = {"id": "tell", "tool": "tell", "input": {"run": "${run.id}", "link": "${signals.ok.url}"}}
        run = self.submit(tell, {"id": "ok", "wait": wait, "depends_on": ["tell"], "timeout": "3d"}, input=input)
        eventually(lambda: any(wait["run_id"] == run for wait in self.api("GET", "/waits")))
        return run, (self.folder / f"link-{run}").read_text()


@contextmanager
def serving(handler: Any) -> Iterator[str]:
    """Serves a handler of `http.server` in the background, and yields its address."""
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def example_model() -> AbstractContextManager[str]:
    """Serves the fake model of examples/chat."""
    return serving(runpy.run_path(str(ROOT / "examples/chat/fake_model.py"))["Model"])
