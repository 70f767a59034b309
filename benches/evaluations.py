#!/usr/bin/env python3
"""How long an evaluation of 1,000 recorded runs of an agent takes, with a fake model that answers at once.

    cargo build --profile dist
    python3 benches/evaluations.py target/dist/crane

Each run has two answers of the model and one call of a tool. One line of JSON an evaluation. Nothing else should run
meanwhile.
"""

import http.client
import json
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

from quick import scaled  # pyright: ignore[reportUnknownVariableType]

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
from kit import Call, Model, Node, Reply, Request, Response, Usage
from kit.model import prepared

CASES = int(scaled(1000))  # pyright: ignore[reportUnknownArgumentType]
CLIENTS = 10
CALL = prepared(Reply(calls=[Call("todo_store", {"action": "list"})], usage=Usage(10, 10)))
ANSWER = prepared(Reply("Nothing is left to do.", usage=Usage(10, 10)))
SCORER = {"steps": [{"id": "a", "tool": "echo"}], "output": {"calls": "${input.calls | length}"}}


def call_a_tool_and_answer(request: Request) -> Response:
    return ANSWER if request.json["messages"][-1]["role"] == "tool" else CALL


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


def measure(program: Path, folder: Path, model: Model) -> None:
    (folder / "new.json").write_text(json.dumps(plan("Help, briefly.")))
    (folder / "scorer.json").write_text(json.dumps(SCORER))
    with Node(folder, model.config("fake", price=(1, 1)), command=[program]) as node:
        with ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(record, [node.address] * CLIENTS, [range(first, CASES, CLIENTS) for first in range(CLIENTS)]))
        for options in ("", "--plan new.json", "--plan new.json --score scorer.json --usd 100"):
            print(json.dumps(evaluate(program, folder, node.address, options)), flush=True)
        node.stop()


if __name__ == "__main__":
    with Model(call_a_tool_and_answer, for_load=True) as provider, tempfile.TemporaryDirectory() as directory:
        measure(Path(sys.argv[1]).resolve(), Path(directory), provider)
