"""A customer whose data are in every place that Crane has, and the search for them."""

import json
import os
import signal
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from nodes import PATIENCE, Node, Response, eventually

SETTINGS = 'tenants.label = "customer"\nnode.drain_timeout = "1s"\n'
ASK = {"id": "ask", "wait": {"ask": "Which day?"}}
LIST_TODOS = {"id": "list", "tool": "todo_store", "input": {"action": "list"}}


def echo(value: object) -> dict[str, object]:
    return {"id": "say", "tool": "echo", "input": {"said": value}}


def todo(name: str, text: str) -> dict[str, object]:
    return {"id": name, "tool": "todo_store", "input": {"action": "add", "text": text}}


def send(node: Node, tenant: str, *steps: object, key: str | None = None) -> Response:
    body = json.dumps({"plan": {"steps": steps}, "labels": {"customer": tenant}})
    headers = {"content-type": "application/json", **({"idempotency-key": key} if key else {})}
    return node.send("POST", "/api/v1/runs", body, headers)


def start(node: Node, tenant: str, status: str, *steps: object, key: str | None = None) -> str:
    """Starts a run, and waits until it has this status."""
    response = send(node, tenant, *steps, key=key)
    assert response.status == 201, response
    return node.until(response.json["run_id"], status)["run_id"]


def upload(node: Node, tenant: str, text: str) -> Any:
    response = node.send("POST", f"/api/v1/files?name={text}.txt&tenant={tenant}", text, {"content-type": "text/plain"})
    assert response.status == 201, response
    return response.json


def has_file(node: Node, file: Any) -> bool:
    return node.send("GET", f"/api/v1/files/{file['$file']['id']}").status == 200


def runs_of(node: Node, query: str) -> list[str]:
    return [run["run_id"] for run in node.api("GET", f"/runs?{query}")]


@dataclass
class Customer:
    """A tenant with the marker in events, a payload, children, a fork, files and a todo, and with an unfinished run."""

    name: str
    marker: str

    def fill(self, node: Node) -> "Customer":
        name, marker = self.name, self.marker
        self.files = [upload(node, name, marker), upload(node, name, marker)]
        children = {**echo("${item}"), "id": "each", "for_each": [marker, marker], "child_runs": True}
        steps = [echo([marker * 2000, self.files[0]]), children, todo("note", marker)]
        ended = start(node, name, "completed", *steps, key="first")
        fork = node.until(node.api("POST", f"/runs/{ended}/fork", {})["run_id"], "completed")["run_id"]
        waiting = start(node, name, "waiting", echo(marker), {**ASK, "depends_on": ["say"]})
        self.runs = [ended, fork, waiting, *runs_of(node, f"parent={ended}")]
        assert len(self.runs) == 5
        return self

    def is_shown_by(self, node: Node) -> bool:
        """Whether a node returns the runs and files. It must return all of them or none."""
        shown = {node.ask("GET", f"/runs/{run}").status == 200 for run in self.runs}
        shown |= {has_file(node, file) for file in self.files}
        shown.add(bool(runs_of(node, f"label=customer={self.name}")))
        assert len(shown) == 1
        return shown.pop()


def erase_tenant(node: Node, name: str) -> Any:
    return node.until(node.api("POST", f"/tenants/{name}/erase")["run_id"], "completed")["result"]


def parts_with(folder: Path, marker: str) -> set[str]:
    """The parts of a data directory with a file that has the marker. The tests of the store also look into sled."""
    files = (path for path in folder.rglob("*") if path.is_file())
    return {path.relative_to(folder).parts[0] for path in files if marker.encode() in path.read_bytes()}


def command(node: Node, *words: str, code: int = 0) -> str:
    """Runs a command on the data directory of a node."""
    ended = subprocess.run(
        [os.environ["CRANE_BIN"], *words],
        cwd=node.folder,
        env=node.variables,
        capture_output=True,
        text=True,
        timeout=PATIENCE,
    )
    assert ended.returncode == code, ended
    return ended.stdout + ended.stderr


def scrub_and_restart(node: Node, gone: str, kept: str) -> None:
    """Stops a node, and shows that only the scrub removes the one marker, and that it leaves the other."""
    folder = node.folder / "crane-data"
    node.kill(signal.SIGTERM)
    assert "journal" in parts_with(folder, gone)
    command(node, "store", "scrub")
    assert parts_with(folder, gone) == set()
    assert {"history", "payloads"} <= parts_with(folder, kept)
    command(node, "check")
    node.start()
    node.ready()
    eventually(lambda: node.ask("GET", "/runs").status == 200)
