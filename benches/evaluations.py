#!/usr/bin/env python3
"""How long an evaluation of 1,000 recorded runs of an agent takes, with a fake model that answers at once.

    cargo build --profile dist
    python3 benches/evaluations.py target/dist/crane

Each run has two answers of the model and one call of a tool. One line of JSON an evaluation. Nothing else should run
meanwhile.
"""

import http.client
import json
import re
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from quick import scaled  # pyright: ignore[reportUnknownVariableType]

CASES = int(scaled(1000))  # pyright: ignore[reportUnknownArgumentType]
CLIENTS = 10
SCORER = {"steps": [{"id": "a", "tool": "echo"}], "output": {"calls": "${input.calls | length}"}}


class Provider(ThreadingHTTPServer):
    request_queue_size = 128


class Model(BaseHTTPRequestHandler):
    """Speaks the wire `openai`. It calls a tool, and then answers."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        function = {"name": "todo_store", "arguments": '{"action": "list"}'}
        delta: dict[str, object] = {"tool_calls": [{"index": 0, "id": "1", "function": function}]}
        if request["messages"][-1]["role"] == "tool":
            delta = {"content": "Nothing is left to do."}
        usage = {"prompt_tokens": 10, "completion_tokens": 10}
        chunk = {"choices": [{"delta": delta, "finish_reason": "stop"}], "usage": usage}
        body = f"data: {json.dumps(chunk)}\n\ndata: [DONE]\n\n".encode()
        head = b"HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\ncontent-length: %d\r\n\r\n"
        self.wfile.write(head % len(body) + body)


def plan(instructions: str) -> dict[str, object]:
    task = {"instructions": instructions, "prompt": "Ticket ${input.ticket}", "tools": ["todo_store"]}
    return {"steps": [{"id": "a", "tool": "agent", "input": task}], "output": "${steps.a.output.text}"}


def record(address: str, tickets: range) -> None:
    with closing(http.client.HTTPConnection(address)) as connection:
        for ticket in tickets:
            body = json.dumps({"plan": plan("Help."), "input": {"ticket": ticket}})
            connection.request("POST", "/api/v1/runs?wait=60s", body, {"content-type": "application/json"})
            run = json.load(connection.getresponse())
            assert run["status"] == "completed", run


def evaluate(program: Path, folder: Path, address: str, options: str) -> dict[str, Any]:
    command = [program, "eval", "run", "--server", f"http://{address}", "--last", str(CASES), "--json"]
    began = time.monotonic()
    ended = subprocess.run([*command, *options.split()], cwd=folder, capture_output=True, text=True, check=False)
    seconds = time.monotonic() - began
    assert ended.returncode == 0, ended.stderr
    report = json.loads(ended.stdout)
    assert report["counts"]["same"] == CASES, report["counts"]
    return {"options": options, "cases": CASES, "seconds": round(seconds, 3), "spent_usd": report["cost"]["spent_usd"]}


def measure(program: Path, folder: Path, port: int) -> None:
    model = (
        f'wire = "openai"\nurl = "http://127.0.0.1:{port}/v1"\nmodel = "fake"\nprice = {{ input = 1, output = 1 }}\n'
    )
    (folder / "crane.toml").write_text(f"[models.fake]\n{model}")
    (folder / "new.json").write_text(json.dumps(plan("Help, briefly.")))
    (folder / "scorer.json").write_text(json.dumps(SCORER))
    command = [program, "serve", "--listen", "127.0.0.1:0"]
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as node:
        try:
            address = next(found[1] for line in node.stdout or () if (found := re.search(r"http://([\d.:]+)", line)))
            with ThreadPoolExecutor(CLIENTS) as pool:
                list(pool.map(record, [address] * CLIENTS, [range(first, CASES, CLIENTS) for first in range(CLIENTS)]))
            for options in ("", "--plan new.json", "--plan new.json --score scorer.json --usd 100"):
                print(json.dumps(evaluate(program, folder, address, options)), flush=True)
        finally:
            node.terminate()


if __name__ == "__main__":
    with Provider(("127.0.0.1", 0), Model) as provider, tempfile.TemporaryDirectory() as directory:
        threading.Thread(target=provider.serve_forever, daemon=True).start()
        measure(Path(sys.argv[1]).resolve(), Path(directory), provider.server_port)
        provider.shutdown()
