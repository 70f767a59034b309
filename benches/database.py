#!/usr/bin/env python3
"""What a cluster costs on PostgreSQL: a tenant's list, daily budgets, and a step.

    cargo build --profile dist
    python3 benches/database.py target/dist/crane [lists] [budgets] [steps]

It starts its own database, and needs PostgreSQL's programs, pydantic and Linux. One line of JSON a figure. Nothing else
should run meanwhile.
"""

import argparse
import http.client
import json
import math
import os
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Generator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import count
from pathlib import Path
from statistics import median
from typing import Any

from compare.postgres import database  # pyright: ignore[reportUnknownVariableType]
from quick import scaled  # pyright: ignore[reportUnknownVariableType]

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "sdks/python/src"))
import crane.testing

SCALE = float(scaled(1.0))  # pyright: ignore[reportUnknownArgumentType]
RUNS, TENANTS, ROUNDS = math.ceil(1_000_000 * SCALE**1.5), 200, math.ceil(3 * SCALE)
SCHEMAS = (f"crane_{number}" for number in count())
CHUNK = {
    "choices": [{"delta": {"content": "done"}, "finish_reason": "stop"}],
    "usage": {"prompt_tokens": 10, "completion_tokens": 1},
}

# Copies the runs of a schema, each with its events, until there are so many. The copies reach back in time.
COPY = """
    CREATE TEMP TABLE copies AS
        SELECT run_id AS source, gen_random_uuid() AS run_id, n FROM runs, generate_series(1, {copies}) n;
    INSERT INTO runs (run_id, shard, status, round, seq, certain_seq, created_at, completed_at, labels, history)
        SELECT c.run_id, shard, status, round, seq, certain_seq, created_at - n * interval '1 minute',
               completed_at, labels, '{{}}'
        FROM copies c JOIN runs r ON r.run_id = c.source ORDER BY n DESC;
    INSERT INTO journal SELECT c.run_id, after, seq, epoch, incarnation, events
        FROM copies c JOIN journal j ON j.run_id = c.source;
    ANALYZE
"""


class Provider(BaseHTTPRequestHandler):
    """Answers at once."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["content-length"]))
        body = f"data: {json.dumps(CHUNK)}\n\ndata: [DONE]\n\n".encode()
        head = b"HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\ncontent-length: %d\r\n\r\n"
        self.wfile.write(head % len(body) + body)


def sql(url: str, statements: str) -> str:
    return subprocess.check_output(["psql", "-XqAt", "-v", "ON_ERROR_STOP=1", url, "-c", statements], text=True)


def connect(node: crane.testing.Server) -> closing[http.client.HTTPConnection]:
    return closing(http.client.HTTPConnection(node.url.removeprefix("http://"), timeout=120))


def call(connection: http.client.HTTPConnection, path: str, body: object = None) -> Any:
    headers = {"content-type": "application/json", "accept": "application/json"}
    connection.request("POST" if body else "GET", f"/api/v1{path}", json.dumps(body) if body else None, headers)
    response = connection.getresponse()
    if response.status >= 300:
        raise RuntimeError(f"{path}: {response.status} {response.read()!r}")
    return json.load(response)


def complete(connection: http.client.HTTPConnection, step: dict[str, object], tenant: int) -> None:
    request = {"plan": {"steps": [{"id": "a", **step}]}, "labels": {"customer": f"c{tenant % TENANTS}"}}
    run = call(connection, "/runs?wait=60s", request)
    if run["status"] != "completed":
        raise RuntimeError(f"a run is {run['status']}: {run['error']}")


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


@contextmanager
def cluster(url: str, schema: str, size: int, more: str = "", views: bool = True) -> Generator[list[Any]]:
    """Yields the nodes once each of them owns shards."""
    addresses = [free_address() for _ in range(size)]
    with ExitStack() as stack:
        nodes: list[crane.testing.Server] = []
        for number, address in enumerate(addresses):
            config = f"""
                node = {{ name = "n{number}", drain_timeout = "1s" }}
                store = {{ url = "{url}", schema = "{schema}", sql_views = {json.dumps(views)} }}
                cluster = {{ listen = "{address}", seeds = {json.dumps(addresses)}, lease = "20s" }}
                tenants = {{ label = "customer" }}
            """
            nodes.append(stack.enter_context(crane.testing.server(config=config + more)))
        with connect(nodes[0]) as connection:
            for _ in range(600):
                owners = {shard.get("owner") for shard in call(connection, "/cluster")["shards"]}
                if len(owners) == size and None not in owners:
                    break
                time.sleep(0.2)
        yield nodes


def lists(url: str) -> None:
    schema = next(SCHEMAS)
    with cluster(url, schema, 1) as [node]:
        with connect(node) as connection:
            for tenant in range(TENANTS):
                complete(connection, {"tool": "echo"}, tenant)
        sql(url, f"SET search_path TO {schema}; {COPY.format(copies=RUNS // TENANTS - 1)}")
        page = "/runs?view=summary&limit=20"
        paths = [f"{page}{label}{total}" for label in ("&label=customer=c{}", "") for total in ("&total=false", "")]
        with connect(node) as connection:
            for path in [*paths, "/metrics"]:
                times: list[float] = []
                for tenant in range(7 * ROUNDS):
                    began = time.perf_counter()
                    call(connection, path.format(tenant))
                    times.append(1000 * (time.perf_counter() - began))
                print(json.dumps({"runs": RUNS, "path": path.format(1), "ms": round(median(times), 1)}), flush=True)


def model_calls_a_second(nodes: list[crane.testing.Server]) -> float:
    step: dict[str, object] = {"tool": "llm", "input": {"model": "fake", "prompt": "hello"}}
    began, tenants = time.perf_counter(), count()

    def client(number: int) -> None:
        with connect(nodes[number % len(nodes)]) as connection:
            while time.perf_counter() - began < 4 * SCALE:
                complete(connection, step, next(tenants))

    with ThreadPoolExecutor(48) as clients:
        list(clients.map(client, range(48)))
    return next(tenants) / (time.perf_counter() - began)


def budgets(url: str) -> None:
    ThreadingHTTPServer.request_queue_size = 128
    provider = ThreadingHTTPServer(("127.0.0.1", 0), Provider)
    threading.Thread(target=provider.serve_forever, daemon=True).start()
    model = f"""
        [models.fake]
        wire = "openai"
        model = "fake"
        url = "http://127.0.0.1:{provider.server_port}/v1"
        price = {{ input = 1, output = 1 }}
    """
    budget = "[budgets.labels.customer]\nusd_per_day = 1000"
    with cluster(url, next(SCHEMAS), 3, model) as free, cluster(url, next(SCHEMAS), 3, model + budget) as budgeted:
        rounds = [(model_calls_a_second(free), model_calls_a_second(budgeted)) for _ in range(ROUNDS + 1)][1:]
    without, within = (round(median(rates)) for rates in zip(*rounds, strict=True))
    ratio = round(median(within / without for without, within in rounds), 2)
    print(json.dumps({"tenants": TENANTS, "runs_a_second": without, "with_budgets": within, "ratio": ratio}))


def processor_seconds(pids: list[str]) -> float:
    """Of these processes, and of their children that have ended."""
    fields = (Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[11:15] for pid in pids)
    return sum(int(ticks) for times in fields for ticks in times) / os.sysconf("SC_CLK_TCK")


def used(url: str, schema: str) -> tuple[float, float, int, int]:
    """The processor seconds of the nodes and of the database, and the bytes of its log and of the schema."""
    nodes = Path(f"/proc/self/task/{os.getpid()}/children").read_text().split()
    server = sql(url, "SELECT pid FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND query NOT LIKE 'auto%'")
    size = f"SELECT sum(pg_total_relation_size(oid)) FROM pg_class WHERE relkind = 'r' AND relnamespace = '{schema}'::regnamespace"  # noqa: E501
    log, stored = sql(url, f"SELECT pg_current_wal_lsn() - '0/0', ({size})").split("|")
    return processor_seconds(nodes), processor_seconds(server.split()), int(log), int(stored)


def steps(url: str) -> None:
    runs = math.ceil(5000 * SCALE)
    for size, views in [(1, True), (1, False), (3, True), (10, True)][: ROUNDS + 1]:
        schema = next(SCHEMAS)
        with cluster(url, schema, size, views=views) as nodes:
            command = [crane.testing.binary(), "bench", "--server", nodes[0].url, "--shape", "effects:10"]
            before = used(url, schema)
            subprocess.run([*command, "--concurrency", "192", "--runs", str(runs)], check=True, capture_output=True)
            time.sleep(2 * SCALE)
            node, server, log, stored = ((b - a) / (10 * runs) for a, b in zip(before, used(url, schema), strict=True))
        costs = {"node_us": 1e6 * node, "database_us": 1e6 * server, "log_bytes": log, "stored_bytes": stored}
        print(json.dumps({"nodes": size, "sql_views": views} | {name: round(cost) for name, cost in costs.items()}))


def main() -> None:
    figures: dict[str, Callable[[str], None]] = {"lists": lists, "budgets": budgets, "steps": steps}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("figures", nargs="*", default=list(figures), metavar="|".join(figures))
    arguments = parser.parse_args()
    os.environ["CRANE_BIN"] = os.path.abspath(arguments.program)
    for name in arguments.figures:
        if name not in figures:
            parser.error(f"unknown figure {name!r}")
        with database() as url:
            figures[name](url)


if __name__ == "__main__":
    main()
