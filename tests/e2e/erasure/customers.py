"""What the tests of this folder do with a node."""

import hmac
import json
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from kit import PATIENCE, Node, Process, Received, eventually, run_crane, token_hash

SETTINGS = 'tenants.label = "customer"\nnode.drain_timeout = "1s"\n'
ASK = {"id": "ask", "wait": {"ask": "Which day?"}}
LIST_TODOS = {"id": "list", "tool": "todo_store", "input": {"action": "list"}}
ENDS = ("completed", "failed", "cancelled")
REPLAY_GROUP = "replay:shop"
HOOK = {"verify": {"hmac": "x-signature"}, "secrets": ["HOOK"]}
HOOK_SECRET = "what the sender signs with"
HOOK_SETTINGS = 'secrets.HOOK = { env = "HOOK_SECRET", hooks = ["paid"] }\n'


def echo(value: object) -> dict[str, object]:
    return {"id": "say", "tool": "echo", "input": {"said": value}}


def todo(name: str, text: str) -> dict[str, object]:
    return {"id": name, "tool": "todo_store", "input": {"action": "add", "text": text}}


def send(node: Node, tenant: str, *steps: object, key: str | None = None) -> Received:
    body = json.dumps({"plan": {"steps": steps}, "labels": {"customer": tenant}})
    headers = {"content-type": "application/json", "authorization": f"Bearer {node.token}"}
    headers |= {"idempotency-key": key} if key else {}
    return node.send("POST", "/api/v1/runs", body, headers)


def start(node: Node, tenant: str, status: str, *steps: object, key: str | None = None) -> str:
    """Starts a run, and waits until it has this status."""
    response = send(node, tenant, *steps, key=key)
    assert response.status == 201, response
    return node.until(response.json["run_id"], status)["run_id"]


def upload(node: Node, tenant: str, text: str, name: str | None = None) -> Any:
    path = f"/api/v1/files?name={name or text}.txt&tenant={tenant}"
    response = node.send("POST", path, text, {"content-type": "text/plain", "authorization": f"Bearer {node.token}"})
    assert response.status == 201, response
    return response.json


def has_file(node: Node, file: Any) -> bool:
    return node.send("GET", f"/api/v1/files/{file['$file']['id']}").status == 200


def runs_of(node: Node, query: str) -> list[str]:
    return [run["run_id"] for run in node.api("GET", f"/runs?{query}")]


def submit(node: Node, path: str, body: object, status: str = "completed") -> Any:
    """Starts a run with any route, and returns it when it has this status."""
    run = node.api("POST", f"{path}?wait={PATIENCE // 2}s" if status in ENDS else path, body)
    assert run["status"] == status or run["status"] not in ENDS, run
    return run if run["status"] == status else node.until(run["run_id"], status)


def tokens(**named: tuple[str, str]) -> str:
    """The settings for tokens, each given with its role."""
    return "".join(
        f'api.tokens.{name} = {{ hash = "{token_hash(token)}", role = "{role}" }}\n'
        for name, (token, role) in named.items()
    )


def send_hook(node: Node, name: str, body: object) -> Received:
    text = json.dumps(body)
    signature = hmac.new(HOOK_SECRET.encode(), text.encode(), "sha256").hexdigest()
    return node.send("POST", f"/hooks/{name}", text, {"content-type": "application/json", "x-signature": signature})


@contextmanager
def workers(node: Node) -> Iterator[None]:
    """Runs shop.py twice: as an ordinary worker, and as the replay worker of `REPLAY_GROUP`."""
    with ExitStack() as stack:
        for own in ({}, {"CRANE_REPLAY_GROUP": REPLAY_GROUP}):
            variables = {**node.variables, "CRANE_SERVER": node.url, **own}
            script = Path(__file__).with_name("shop.py")
            stack.enter_context(Process(node.folder, sys.executable, script, variables=variables, log="workers.log"))
        eventually(lambda: len(node.api("GET", "/workers")) >= 2, (node.folder / "workers.log").read_text)
        yield


def erase_tenant(node: Node, name: str) -> Any:
    return node.until(node.api("POST", f"/tenants/{name}/erase")["run_id"], "completed")["result"]


def parts_with(folder: Path, marker: str) -> set[str]:
    """The parts of a data directory with a file that has the marker. The tests of the store also look into sled."""
    files = (path for path in folder.rglob("*") if path.is_file())
    return {path.relative_to(folder).parts[0] for path in files if marker.encode() in path.read_bytes()}


def command(node: Node, *words: str, code: int = 0) -> str:
    """Runs a command on the data directory of a node."""
    ended = run_crane(node.folder, *words, code=code, variables=node.variables)
    return ended.stdout + ended.stderr
