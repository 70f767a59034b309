#!/usr/bin/env python3
"""What a cluster costs on PostgreSQL: a tenant's list, daily budgets, and a step.

    cargo build --profile dist
    python3 benches/database.py target/dist/crane [lists] [budgets] [steps]

It starts its own database, and needs PostgreSQL's programs and Linux. One line of JSON a figure. Nothing else
should run meanwhile.
"""

import argparse
import http.client
import json
import math
import os
import subprocess
import sys
import time
from collections.abc import Callable, Generator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from statistics import median
from typing import Any

from quick import scaled  # pyright: ignore[reportUnknownVariableType]

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
from kit import Model, Node, Postgres, Reply, Usage, members, program, wait_for_owners
from kit.model import prepared
from kit.web_client import exchange

SCALE = float(scaled(1.0))  # pyright: ignore[reportUnknownArgumentType]
RUNS, TENANTS, ROUNDS = math.ceil(1_000_000 * SCALE**1.5), 200, math.ceil(3 * SCALE)
SCHEMAS = (f"crane_{number}" for number in count())
ANSWER = prepared(Reply("done", usage=Usage(10, 1)))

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


def sql(url: str, statements: str) -> str:
    return subprocess.check_output(["psql", "-XqAt", "-v", "ON_ERROR_STOP=1", url, "-c", statements], text=True)


def call(connection: http.client.HTTPConnection, path: str, body: object = None) -> Any:
    response = exchange(connection, "POST" if body else "GET", f"/api/v1{path}", body, {"accept": "application/json"})
    if response.status >= 300:
        raise RuntimeError(f"{path}: {response.status} {response.text}")
    return response.json


def complete(connection: http.client.HTTPConnection, step: dict[str, object], tenant: int) -> None:
    request = {"plan": {"steps": [{"id": "a", **step}]}, "labels": {"customer": f"c{tenant % TENANTS}"}}
    run = call(connection, "/runs?wait=60s", request)
    if run["status"] != "completed":
        raise RuntimeError(f"a run is {run['status']}: {run['error']}")


@contextmanager
def cluster(url: str, schema: str, size: int, more: str = "", views: bool = True) -> Generator[list[Node]]:
    """Yields the nodes once each of them owns shards."""
    settings = f"""
        store = {{ url = "{url}", schema = "{schema}", sql_views = {json.dumps(views)} }}
        cluster.lease = "20s"
        tenants.label = "customer"
    """
    with members(settings=settings + more, names=[f"n{number}" for number in range(size)]) as nodes:
        wait_for_owners([node.start().ready() for node in nodes])
        yield nodes


def lists(url: str) -> None:
    schema = next(SCHEMAS)
    with cluster(url, schema, 1) as [node]:
        with node.connect() as connection:
            for tenant in range(TENANTS):
                complete(connection, {"tool": "echo"}, tenant)
        sql(url, f"SET search_path TO {schema}; {COPY.format(copies=RUNS // TENANTS - 1)}")
        page = "/runs?view=summary&limit=20"
        paths = [f"{page}{label}{total}" for label in ("&label=customer=c{}", "") for total in ("&total=false", "")]
        with node.connect() as connection:
            for path in [*paths, "/metrics"]:
                times: list[float] = []
                for tenant in range(7 * ROUNDS):
                    began = time.perf_counter()
                    call(connection, path.format(tenant))
                    times.append(1000 * (time.perf_counter() - began))
                print(json.dumps({"runs": RUNS, "path": path.format(1), "ms": round(median(times), 1)}), flush=True)


def model_calls_a_second(nodes: list[Node]) -> float:
    step: dict[str, object] = {"tool": "llm", "input": {"model": "fake", "prompt": "hello"}}
    began, tenants = time.perf_counter(), count()

    def client(number: int) -> None:
        with nodes[number % len(nodes)].connect() as connection:
            while time.perf_counter() - began < 4 * SCALE:
                complete(connection, step, next(tenants))

    with ThreadPoolExecutor(48) as clients:
        list(clients.map(client, range(48)))
    return next(tenants) / (time.perf_counter() - began)


def budgets(url: str) -> None:
    model = Model(lambda _: ANSWER, for_load=True).config("fake", price=(1, 1))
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


def used(nodes: list[Node], url: str, schema: str) -> tuple[float, float, int, int]:
    """The processor seconds of the nodes and of the database, and the bytes of its log and of the schema."""
    server = sql(url, "SELECT pid FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND query NOT LIKE 'auto%'")
    size = f"SELECT sum(pg_total_relation_size(oid)) FROM pg_class WHERE relkind = 'r' AND relnamespace = '{schema}'::regnamespace"  # noqa: E501
    log, stored = sql(url, f"SELECT pg_current_wal_lsn() - '0/0', ({size})").split("|")
    return sum(node.processor_seconds() for node in nodes), processor_seconds(server.split()), int(log), int(stored)


def steps(url: str) -> None:
    runs = math.ceil(5000 * SCALE)
    for size, views in [(1, True), (1, False), (3, True), (10, True)][: ROUNDS + 1]:
        schema = next(SCHEMAS)
        with cluster(url, schema, size, views=views) as nodes:
            command = [program(), "bench", "--server", nodes[0].url, "--shape", "effects:10"]
            before = used(nodes, url, schema)
            subprocess.run([*command, "--concurrency", "192", "--runs", str(runs)], check=True, capture_output=True)
            time.sleep(2 * SCALE)
            node, server, log, stored = (
                (b - a) / (10 * runs) for a, b in zip(before, used(nodes, url, schema), strict=True)
            )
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
        with Postgres(durable=True) as database:
            figures[name](database.url)


if __name__ == "__main__":
    main()
