"""A run that pays after a signal, which shows whether a store has its mark."""

import shutil
import uuid
from typing import Any

from kit import Node, eventually, run_crane

DATA = "crane-data"


def open_payment(node: Node, tool: str = "pay", **declared: object) -> str:
    insist(node, "PUT", f"/tools/{tool}", {"idempotent": False, "timeout": "5m", "lease": "5m", **declared})
    steps = [{"id": "go", "wait": {"signal": "go"}}, {"id": "pay", "tool": tool, "depends_on": ["go"]}]
    run = insist(node, "POST", "/runs", {"plan": {"steps": steps}})["run_id"]
    eventually(lambda: insist(node, "GET", f"/runs/{run}")["status"] == "waiting")
    return run


def insist(node: Node, method: str, path: str, body: object = None) -> Any:
    """Repeats a request while a cluster's shards move."""
    key = {"idempotency-key": uuid.uuid4().hex}
    response = eventually(lambda: node.ask(method, path, body, key), holds=lambda response: response.status < 500)
    assert response.status < 300, response.text
    return response.json


def proceed(node: Node, run: str, tool: str = "pay") -> str:
    """Lets the run reach its payment, and returns whether it then "pays" or "asks"."""

    def look() -> str | None:
        poll = {"session": uuid.uuid4().hex, "tools": [tool], "slots": 1, "wait": "0s"}
        for task in insist(node, "POST", "/work", poll)["tasks"]:
            insist(node, "POST", "/work", {"results": [{"task": task["task"], "output": "paid"}]})
            return "pays"
        return "asks" if run in [wait["run_id"] for wait in insist(node, "GET", "/waits?kind=outcome")] else None

    insist(node, "POST", f"/runs/{run}/signals/go", {})
    return eventually(look)


def extents(node: Node) -> list[str]:
    return [mark["extent"] for mark in insist(node, "GET", "/rewind")["marks"]]


def offline(node: Node, *arguments: object, code: int = 0) -> str:
    """Runs a command with the node's settings, and returns all that it has printed."""
    ended = run_crane(node.folder, *arguments, code=code, variables=node.variables)
    return ended.stdout + ended.stderr


def lose_data(node: Node) -> None:
    node.kill()
    shutil.rmtree(node.folder / DATA)


def locks_out_older(node: Node, directory: str = DATA) -> bool:
    return "rewound" in (node.folder / directory / "FORMAT").read_text()
