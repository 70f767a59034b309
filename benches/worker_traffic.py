#!/usr/bin/env python3
"""The bytes that a worker's task costs, by the number of nodes.

    python3 benches/worker_traffic.py target/dist/crane [--nodes 3 10] [--tenants]

It counts all traffic on the loopback interface, with the headers of TCP and IP: the workers' requests and the messages
between nodes. What the cluster sends while its workers poll without getting tasks is subtracted, and shown apart. The
nodes reach their PostgreSQL through a Unix socket, since its bytes would flatter the ratio.

It needs PostgreSQL's programs and Linux. Nothing else may use the interface meanwhile; `unshare --net` with
`ip link set lo up` makes sure of that. One line of JSON a figure.
"""

import argparse
import json
import os
import sys
import time
from collections.abc import Generator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from http.client import HTTPConnection
from pathlib import Path
from threading import Event
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
from kit import Node, Postgres, members, wait_for_owners

IS_QUICK = os.environ.get("CRANE_BENCH_QUICK") == "1"
STEPS = 5 if IS_QUICK else 20
RUNS = 3 if IS_QUICK else 60
IDLE_SECONDS = 0.5 if IS_QUICK else 5
# Runs at once, workers, and the slots of each.
LOADS = {"one task at a time": (1, 8, 1), "backlog": (30, 2, 8)}


def call(connection: HTTPConnection, method: str, path: str, body: object = None) -> Any:
    content = None if body is None else json.dumps(body).encode()
    connection.request(method, f"/api/v1{path}", content, {"content-type": "application/json"})
    response = connection.getresponse()
    if response.status >= 300:
        raise RuntimeError(f"{path}: {response.status} {response.read()!r}")
    return json.load(response)


def loopback_bytes() -> int:
    lines = (line.split(":") for line in Path("/proc/net/dev").read_text().splitlines())
    return next(int(line[1].split()[0]) for line in lines if line[0].strip() == "lo")


@contextmanager
def cluster(url: str, size: int, has_tenants: bool) -> Generator[list[Node]]:
    """Yields the nodes once they all agree that each of them owns shards."""
    settings = f"""
        store = {{ url = "{url}", schema = "crane_{size}" }}
        cluster.lease = "20s"
        {'tenants.label = "customer"' if has_tenants else ""}
    """
    with members(settings=settings, names=[f"n{number}" for number in range(size)]) as nodes:
        for node in nodes:
            node.start().ready()
        for node in nodes:
            wait_for_owners([node, *nodes])
            node.api("PUT", "/tools/noop", {"timeout": "5m"})
        yield nodes


def work(node: Node, session: str, slots: int, done: Event) -> None:
    """Completes each task at once, and sends the results with the next poll, as the SDKs do with quick ones."""
    results: list[dict[str, object]] = []
    with node.connect() as connection:
        while not done.is_set():
            poll = {"session": session, "tools": ["noop"], "slots": slots, "wait": "1s", "results": results}
            results = [{"task": task["task"], "output": 1} for task in call(connection, "POST", "/work", poll)["tasks"]]
        call(connection, "POST", "/work", {"session": session, "closing": True})


def complete(node: Node, number: int) -> None:
    """Runs a chain. The request and its response add a share to each of its tasks."""
    steps = [{"id": f"s{n}", "tool": "noop", "depends_on": [f"s{n - 1}"] if n else []} for n in range(STEPS)]
    request = {"plan": {"steps": steps}, "labels": {"customer": f"c{number % 4}"}}
    with node.connect() as connection:
        run = call(connection, "POST", "/runs?wait=60s", request)
    if run["status"] != "completed":
        raise RuntimeError(f"a run is {run['status']}")


def bytes_a_task(nodes: list[Node], load: str) -> tuple[float, float]:
    """Returns these, and the bytes a second without tasks."""
    (at_once, workers, slots), done = LOADS[load], Event()
    with ThreadPoolExecutor(workers) as serving, ThreadPoolExecutor(at_once) as clients:
        sessions = [serving.submit(work, nodes[n % len(nodes)], f"{load} {n}", slots, done) for n in range(workers)]
        try:
            complete(nodes[0], 0)
            before, began = loopback_bytes(), time.monotonic()
            time.sleep(IDLE_SECONDS)
            idle_rate = (loopback_bytes() - before) / (time.monotonic() - began)
            before, began = loopback_bytes(), time.monotonic()
            list(clients.map(complete, (nodes[n % len(nodes)] for n in range(RUNS)), range(RUNS)))
            used = loopback_bytes() - before - idle_rate * (time.monotonic() - began)
        finally:
            done.set()
    for session in sessions:
        session.result()
    return used / (RUNS * STEPS), idle_rate


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("--nodes", type=int, nargs="+", default=[2, 3] if IS_QUICK else [3, 10])
    parser.add_argument("--tenants", action="store_true", help="set [tenants], so that polls divide their slots")
    arguments = parser.parse_args()
    os.environ["CRANE_BIN"] = os.path.abspath(arguments.program)
    costs: dict[str, dict[int, int]] = {load: {} for load in LOADS}
    idle: dict[str, dict[int, int]] = {load: {} for load in LOADS}
    for size in arguments.nodes:
        with (
            Postgres(durable=True, on_socket=True) as database,
            cluster(database.url, size, arguments.tenants) as nodes,
        ):
            for load in LOADS:
                costs[load][size], idle[load][size] = map(round, bytes_a_task(nodes, load))
    for load, by_size in costs.items():
        ratio = round(by_size[arguments.nodes[-1]] / by_size[arguments.nodes[0]], 2)
        print(json.dumps({"load": load, "bytes_a_task": by_size, "ratio": ratio, "idle_bytes_a_second": idle[load]}))


if __name__ == "__main__":
    main()
