#!/usr/bin/env python3
"""How one node divides eight places among tenants, for a worker's tasks and for calls of `http`.

    cargo build --profile dist
    python3 benches/fairness.py target/dist/crane [--dir DIR] [--runs 100000] [--without-tenants] [tasks] [calls]

It frees one place at a time and notes who gets it, so its figures are counts and do not depend on the machine. It
prints one line of JSON for each kind of call. `--without-tenants` shows the same node in the order of arrival.
"""

import argparse
import json
import math
import os
import queue
import sys
import tempfile
import threading
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
from kit import Node, Request, Response, Server, eventually
from kit.web_client import exchange

PLACES = 8
SUBMITTERS = 16
# How many places a tenant is watched for before its position is reported as null.
HORIZON = 200
PATIENCE = 300

Call = tuple[str, Callable[[], object]]
"""The tenant of a call that has begun, and how to end it."""


def settings(has_tenants: bool, active_runs: int) -> str:
    tenants = '[tenants]\nlabel = "customer"\n' if has_tenants else ""
    http_tool = f'[tools.http]\nallow = ["127.0.0.1/32"]\nparallel = {PLACES}\n'
    return f"{tenants}{http_tool}[limits]\nactive_runs = {active_runs}\n"


class Tasks:
    """A worker that takes one task whenever it is asked to."""

    def __init__(self, node: Node, _stack: ExitStack) -> None:
        self.node = node
        node.api("PUT", "/tools/work", {"timeout": "1h"})

    def step(self, tenant: str) -> dict[str, object]:
        return {"id": "a", "tool": "work", "input": {"tenant": tenant}}

    def take(self) -> Call:
        poll = {"tools": ["work"], "wait": "20s"}
        tasks = eventually(lambda: self.node.api("POST", "/work", poll)["tasks"], patience=PATIENCE)
        results = {"results": [{"task": tasks[0]["task"], "output": None}]}
        return tasks[0]["input"]["tenant"], lambda: self.node.api("POST", "/work", results)


class Calls:
    """A server that answers a request only when it is told to."""

    def __init__(self, _node: Node, stack: ExitStack) -> None:
        self.begun = queue.Queue[Call]()
        self.server = stack.enter_context(Server(self.respond))

    def respond(self, request: Request) -> Response:
        may_end = threading.Event()
        self.begun.put((request.path[1:], may_end.set))
        may_end.wait()
        return Response(204)

    def step(self, tenant: str) -> dict[str, object]:
        url = f"http://127.0.0.1:{self.server.server_port}/{tenant}"
        return {"id": "a", "tool": "http", "input": {"url": url}, "timeout": "1h"}

    def take(self) -> Call:
        return self.begun.get(timeout=PATIENCE)


class Places:
    """The calls in progress, of which the oldest ends first."""

    def __init__(self, node: Node, callee: Tasks | Calls) -> None:
        self.node, self.callee = node, callee
        self.running = deque[Call]()

    def submit(self, tenant: str, count: int) -> str:
        """Returns the id of the last run."""
        body = {"plan": {"steps": [self.callee.step(tenant)]}, "labels": {"customer": tenant}}

        def submit_a_share(first: int) -> None:
            with self.node.connect() as connection:
                for _ in range(first, count - 1, SUBMITTERS):
                    response = exchange(connection, "POST", "/api/v1/runs", body)
                    assert response.status < 300, response

        with ThreadPoolExecutor(SUBMITTERS) as pool:
            list(pool.map(submit_a_share, range(SUBMITTERS)))
        return self.node.api("POST", "/runs", body)["run_id"]

    def settle(self, run: str) -> None:
        """Waits until the call of a run is in its queue, or for two seconds if the run gets no slot."""
        end = time.monotonic() + 2

        def waits() -> bool:
            status = self.node.api("GET", f"/runs/{run}")["status"]
            return status == "waiting" or (status == "pending" and time.monotonic() > end)

        eventually(waits, patience=PATIENCE)

    def next(self) -> str:
        """Frees a place if all are taken, and returns the tenant that gets one."""
        if len(self.running) == PLACES:
            self.running.popleft()[1]()
        self.running.append(self.callee.take())
        return self.running[-1][0]

    def position(self, tenant: str, horizon: int) -> int | None:
        """Which of the next places a tenant gets, counted from 1."""
        return next((place for place in range(1, horizon + 1) if self.next() == tenant), None)

    def crash(self) -> None:
        self.node.kill()
        self.node.start().ready(patience=PATIENCE)
        while self.running:
            self.running.popleft()[1]()


def measure(places: Places, runs: int, has_tenants: bool) -> dict[str, object]:
    places.submit("flood", runs)
    alone = [places.next() for _ in range(PLACES)]
    horizon = min(HORIZON, runs // 4)
    places.settle(places.submit("other", 1))
    figures: dict[str, object] = {"places_used_alone": len(alone), "position": places.position("other", horizon)}
    places.settle(places.submit("survivor", 1))
    places.crash()
    # All places are free after a restart, so the first eight are given at once.
    figures["position_after_kill"] = places.position("survivor", horizon)
    if has_tenants:
        places.node.api("PUT", "/tenants/heavy", {"weight": 3})
        places.settle(places.submit("heavy", 2 * horizon))
        for _ in range(2 * PLACES):
            places.next()
        served = [places.next() for _ in range(2 * horizon)]
        figures["ratio_of_weights_3_to_1"] = round(served.count("heavy") / served.count("flood"), 2)
    return figures


def main() -> None:
    kinds = {"tasks": Tasks, "calls": Calls}
    is_quick = os.environ.get("CRANE_BENCH_QUICK") == "1"
    parser = argparse.ArgumentParser(description="How a node divides places among tenants.")
    parser.add_argument("program")
    parser.add_argument("kinds", nargs="*", metavar="KIND", help=", ".join(kinds))
    parser.add_argument("--dir", default=Path(__file__).resolve().parent.parent / "target")
    parser.add_argument("--runs", type=int, default=200 if is_quick else 100_000)
    parser.add_argument("--without-tenants", action="store_true")
    arguments = parser.parse_intermixed_args()
    if unknown := set(arguments.kinds) - set(kinds):
        parser.error(f"no such kind: {', '.join(sorted(unknown))}")
    has_tenants = not arguments.without_tenants
    Path(arguments.dir).mkdir(parents=True, exist_ok=True)
    # The default, or so few slots that a small flood takes them too.
    active_runs = min(10_000, max(100, math.ceil(arguments.runs / 2)))
    for kind in arguments.kinds or kinds:
        with ExitStack() as stack:
            directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="fairness-", dir=arguments.dir))
            command = [os.path.abspath(arguments.program)]
            node = stack.enter_context(Node(Path(directory), settings(has_tenants, active_runs), command=command))
            figures = measure(Places(node, kinds[kind](node, stack)), arguments.runs, has_tenants)
            print(json.dumps({"kind": kind, "runs": arguments.runs, **figures}), flush=True)


if __name__ == "__main__":
    main()
