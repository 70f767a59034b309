#!/usr/bin/env python3
"""How one node divides eight places among tenants, for a worker's tasks and for calls of `http`.

    cargo build --profile dist
    python3 benches/fairness.py target/dist/crane [--dir DIR] [--runs 100000] [--without-tenants] [tasks] [calls]

It frees one place at a time and notes who gets it, so its figures are counts and do not depend on the machine. It
prints one line of JSON for each kind of call. `--without-tenants` shows the same node in the order of arrival.
"""

import argparse
import http.client
import json
import math
import os
import queue
import re
import subprocess
import tempfile
import threading
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

PLACES = 8
SUBMITTERS = 16
# How many places a tenant is watched for before its position is reported as null.
HORIZON = 200
PATIENCE = 300

Call = tuple[str, Callable[[], object]]
"""The tenant of a call that has begun, and how to end it."""


class Node:
    """A `crane serve` on a directory of its own."""

    def __init__(self, program: str, directory: Path, has_tenants: bool, active_runs: int) -> None:
        config = directory / "crane.toml"
        tenants = '[tenants]\nlabel = "customer"\n' if has_tenants else ""
        http_tool = f'[tools.http]\nallow = ["127.0.0.1/32"]\nparallel = {PLACES}\n'
        config.write_text(f"{tenants}{http_tool}[limits]\nactive_runs = {active_runs}\n")
        self.command = [program, "serve", "--config", str(config), "--data", str(directory / "data")]
        self.port = 0
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen(
            [*self.command, "--listen", f"127.0.0.1:{self.port}"],
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            text=True,
        )
        self.connections = threading.local()
        output = self.process.stdout
        assert output
        addresses = (re.search(r"http://127\.0\.0\.1:(\d+)", line) for line in output)
        self.port = int(next(filter(None, addresses))[1])
        threading.Thread(target=output.read, daemon=True).start()
        until(lambda: self.send("GET", "/health/ready")[0] == 200)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def send(self, method: str, path: str, body: object = None) -> tuple[int, Any]:
        if not hasattr(self.connections, "open"):
            self.connections.open = http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE)
        connection: http.client.HTTPConnection = self.connections.open
        text = None if body is None else json.dumps(body).encode()
        try:
            connection.request(method, f"/api/v1{path}", text, {"content-type": "application/json"})
            response = connection.getresponse()
        except (http.client.RemoteDisconnected, BrokenPipeError):
            # The node closes a connection that has been idle.
            connection.close()
            connection.request(method, f"/api/v1{path}", text, {"content-type": "application/json"})
            response = connection.getresponse()
        return response.status, json.loads(response.read())

    def ask(self, method: str, path: str, body: object = None) -> Any:
        status, response = self.send(method, path, body)
        assert status < 300, response
        return response


class Tasks:
    """A worker that takes one task whenever it is asked to."""

    def __init__(self, node: Node, _stack: ExitStack) -> None:
        self.node = node
        node.ask("PUT", "/tools/work", {"timeout": "1h"})

    def step(self, tenant: str) -> dict[str, object]:
        return {"id": "a", "tool": "work", "input": {"tenant": tenant}}

    def take(self) -> Call:
        tasks: list[Any] = []

        def poll() -> bool:
            tasks.extend(self.node.ask("POST", "/work", {"tools": ["work"], "wait": "20s"})["tasks"])
            return bool(tasks)

        until(poll)
        results = {"results": [{"task": tasks[0]["task"], "output": None}]}
        return tasks[0]["input"]["tenant"], lambda: self.node.ask("POST", "/work", results)


class Calls:
    """A server that answers a request only when it is told to."""

    def __init__(self, _node: Node, stack: ExitStack) -> None:
        begun = self.begun = queue.Queue[Call]()

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                may_end = threading.Event()
                begun.put((self.path[1:], may_end.set))
                may_end.wait()
                with suppress(OSError):
                    self.wfile.write(b"HTTP/1.0 204 No Content\r\n\r\n")

        ThreadingHTTPServer.request_queue_size = 4 * PLACES
        self.server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        stack.callback(self.server.shutdown)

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

        def one(_: int) -> str:
            return self.node.ask("POST", "/runs", body)["run_id"]

        with ThreadPoolExecutor(SUBMITTERS) as pool:
            return list(pool.map(one, range(count)))[-1]

    def settle(self, run: str) -> None:
        """Waits until the call of a run is in its queue, or for two seconds if the run gets no slot."""
        end = time.monotonic() + 2

        def waits() -> bool:
            status = self.node.ask("GET", f"/runs/{run}")["status"]
            return status == "waiting" or (status == "pending" and time.monotonic() > end)

        until(waits)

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
        self.node.start()
        while self.running:
            self.running.popleft()[1]()


def until(holds: Callable[[], bool]) -> None:
    end = time.monotonic() + PATIENCE
    while not holds():
        assert time.monotonic() < end, "the node has made no progress"
        time.sleep(0.01)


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
        places.node.ask("PUT", "/tenants/heavy", {"weight": 3})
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
            node = Node(arguments.program, Path(directory), has_tenants, active_runs)
            stack.callback(node.kill)
            figures = measure(Places(node, kinds[kind](node, stack)), arguments.runs, has_tenants)
            print(json.dumps({"kind": kind, "runs": arguments.runs, **figures}), flush=True)


if __name__ == "__main__":
    main()
