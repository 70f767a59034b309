#!/usr/bin/env python3
"""How long it takes to erase a tenant and to scrub its data directory, for two numbers of runs.

    cargo build --profile dist
    python3 benches/erasure.py target/dist/crane

Another tenant has as many runs, which stay. One line of JSON a size. Nothing else should run meanwhile.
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
from kit import Node

RUNS = int(scaled(100_000))  # pyright: ignore[reportUnknownArgumentType]
CLIENTS = 10


def call(connection: http.client.HTTPConnection, method: str, path: str, body: object = None) -> Any:
    connection.request(
        method, f"/api/v1{path}", json.dumps(body) if body else None, {"content-type": "application/json"}
    )
    response = connection.getresponse()
    if response.status >= 300:
        raise RuntimeError(f"{path}: {response.status} {response.read()!r}")
    return json.load(response)


def fill(address: str, runs: int) -> None:
    with closing(http.client.HTTPConnection(address)) as connection:
        for tenant in ["gone", "kept"] * runs:
            plan = {"steps": [{"id": "a", "tool": "echo", "input": {"text": tenant * 100}}]}
            call(connection, "POST", "/runs?wait=60s", {"plan": plan, "labels": {"customer": tenant}})


def erase(address: str) -> int:
    with closing(http.client.HTTPConnection(address)) as connection:
        job = call(connection, "POST", "/tenants/gone/erase?wait=60s")
        while not job["completed_at"]:
            time.sleep(0.1)
            job = call(connection, "GET", f"/runs/{job['run_id']}")
        return job["result"]["runs"]


def measure(program: Path, folder: Path, runs: int) -> dict[str, float]:
    with Node(folder, 'tenants.label = "customer"', command=[program]) as node:
        with ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(fill, [node.address] * CLIENTS, [runs // CLIENTS] * CLIENTS))
        began = time.monotonic()
        erased = erase(node.address)
        erase_seconds = time.monotonic() - began
        node.stop()
    began = time.monotonic()
    subprocess.run([program, "store", "scrub"], cwd=folder, check=True, capture_output=True)
    return {"runs": erased, "erase_s": round(erase_seconds, 3), "scrub_s": round(time.monotonic() - began, 3)}


if __name__ == "__main__":
    for size in (RUNS // 10, RUNS):
        with tempfile.TemporaryDirectory() as directory:
            print(json.dumps(measure(Path(sys.argv[1]).resolve(), Path(directory), size)), flush=True)
