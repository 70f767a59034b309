"""Nodes of the program in CRANE_BIN, with a model that repeats all that it is sent."""

import json
import os
import re
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import httpx

PROGRAM = os.environ["CRANE_BIN"]
TENANTS = 'tenants.label = "customer"\n'
# Each answer has 1,000 tokens of input and 500 of output.
COST_OF_A_CALL = 0.002


class Parrot(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        choice = {"index": 0, "delta": {"content": json.dumps(request["messages"])}, "finish_reason": "stop"}
        chunk = {"choices": [choice], "usage": {"prompt_tokens": 1000, "completion_tokens": 500}}
        self.send_response(200)
        self.send_header("content-type", "text/event-stream")
        self.end_headers()
        self.wfile.write(f"data: {json.dumps(chunk)}\n\ndata: [DONE]\n\n".encode())

    def do_GET(self) -> None:
        self.send_response(500)
        self.send_header("content-type", "text/plain")
        self.end_headers()
        self.wfile.write(f"cannot get {self.path}".encode())

    def log_message(self, format: str, *args: Any) -> None:
        pass


class Node(httpx.Client):
    """A client of the API. `process` is the node."""

    process: subprocess.Popen[str]
    url: str
    model_url: str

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
        return until(lambda: (run := self.run(run_id))["status"] in statuses and run)

    def finish(self, tenant: str | None, plan: Any, **fields: Any) -> Any:
        return self.when(self.start(tenant, plan, **fields), "completed", "failed")

    def command(self, *words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([PROGRAM, *words, "--server", self.url], capture_output=True, text=True, check=False)


def until(look: Callable[[], Any]) -> Any:
    """The first true value of `look`."""
    for _ in range(1200):
        if found := look():
            return found
        time.sleep(0.05)
    raise TimeoutError("the condition has not come true in a minute")


def step(tool: str, **given: Any) -> Any:
    """A plan with the one step `a`."""
    return {"steps": [{"id": "a", "tool": tool, "input": given}]}


@contextmanager
def node(folder: Path, settings: str) -> Iterator[Node]:
    """A node whose configuration and data are in the folder. It is killed at the end."""
    model = ThreadingHTTPServer(("127.0.0.1", 0), Parrot)
    threading.Thread(target=model.serve_forever, args=(0.05,), daemon=True).start()
    folder.mkdir(exist_ok=True)
    model_url = f"http://127.0.0.1:{model.server_port}"
    priced = (
        f'models.m = {{ wire = "openai", url = "{model_url}", model = "m", price = {{ input = 1, output = 2 }} }}\n'
    )
    (folder / "crane.toml").write_text(priced + settings)
    command = [PROGRAM, "serve", "--listen", "127.0.0.1:0"]
    with (
        (folder / "log").open("w") as log,
        subprocess.Popen(command, cwd=folder, stdout=subprocess.PIPE, stderr=log, text=True) as process,
    ):
        try:
            urls = (found[0] for line in process.stdout or () if (found := re.search(r"http://[\d.:]+", line)))
            url = next(urls, None)
            assert url, (folder / "log").read_text()
            with Node(base_url=f"{url}/api/v1", timeout=60) as client:
                client.process, client.url, client.model_url = process, url, model_url
                until(lambda: client.get("/health/ready").is_success)
                yield client
        finally:
            process.kill()
            model.shutdown()
            model.server_close()
    assert '"message":"panic"' not in (folder / "log").read_text()
