"""A client that acts for tenants, on a node whose model repeats all that it is sent."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
from kit import PATIENCE, Model, Node, eventually
from kit.model import parrot

TENANTS = 'tenants.label = "customer"\n'
# Each answer has 1,000 tokens of input and 500 of output.
COST_OF_A_CALL = 0.002


class Client(httpx.Client):
    """A client of the API."""

    def __init__(self, node: Node, model: Model) -> None:
        super().__init__(base_url=f"{node.url}/api/v1", timeout=PATIENCE)
        self.node, self.model_url = node, model.url

    def send_run(self, tenant: str | None, plan: Any, key: str | None = None, **fields: Any) -> httpx.Response:
        body = {"plan": plan, "labels": {"customer": tenant} if tenant else {}, **fields}
        return self.post("/runs", json=body, headers={"idempotency-key": key} if key else {})

    def start(self, tenant: str | None, plan: Any, key: str | None = None, **fields: Any) -> str:
        response = self.send_run(tenant, plan, key, **fields)
        assert response.is_success, response.text
        return response.json()["run_id"]

    def run(self, run_id: str) -> Any:
        return self.get(f"/runs/{run_id}").json()

    def when(self, run_id: str, *statuses: str) -> Any:
        return eventually(lambda: self.run(run_id), holds=lambda run: run["status"] in statuses)

    def finish(self, tenant: str | None, plan: Any, **fields: Any) -> Any:
        return self.when(self.start(tenant, plan, **fields), "completed", "failed")

    def command(self, *words: str) -> subprocess.CompletedProcess[str]:
        return self.node.crane(*words, code=None)


def step(tool: str, **given: Any) -> Any:
    """A plan with the one step `a`."""
    return {"steps": [{"id": "a", "tool": tool, "input": given}]}


@contextmanager
def node(folder: Path, settings: str) -> Iterator[Client]:
    """A node whose configuration and data are in the folder. It is killed at the end."""
    with (
        Model(parrot) as model,
        Node(folder, model.config(price=(1, 2)) + settings) as started,
        Client(started, model) as client,
    ):
        yield client
