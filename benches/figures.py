#!/usr/bin/env python3
"""How long the figures of a million stored runs take, and whether they agree with a count over the runs.

    cargo build --profile dist
    python3 benches/figures.py target/dist/crane embedded|replicated|postgres

The runs have 200 customers and 5 plans. One in ten fails, one in ten has a score, and one in fifty calls a model. The
count is made of the responses to their submissions, and the node restarts before it is asked. A member of the
replicated store reads its own copy, so there is only one. PostgreSQL gets 5,000 runs, and copies of their rows that
reach back in time.

For `postgres` it needs PostgreSQL's programs. One line of JSON a query. Nothing else should run
meanwhile.
"""

import argparse
import asyncio
import json
import math
import os
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from datetime import datetime
from pathlib import Path
from statistics import fmean, median
from typing import Any, NamedTuple

from database import ANSWER, ROUNDS, RUNS, call, sql

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
from kit import Model, Node, Postgres, eventually
from kit.clusters import memberships

CLIENTS = 64
COPIES = 199
# Copies reach back by multiples of so many seconds.
SHIFT = 1800

COPY = f"""
    SET search_path TO crane;
    CREATE TEMP TABLE copies AS SELECT *, gen_random_uuid() AS id FROM runs, generate_series(1, {COPIES}) n;
    INSERT INTO runs (run_id, shard, status, round, seq, certain_seq, created_at, completed_at, labels, history,
                      tokens, input_tokens, output_tokens, cost, plan, model, models)
        SELECT id, shard, status, round, seq, certain_seq, created_at - n * interval '{SHIFT} seconds',
               completed_at - n * interval '{SHIFT} seconds', labels, history,
               tokens, input_tokens, output_tokens, cost, plan, model, models
        FROM copies ORDER BY n DESC, created_at;
    INSERT INTO run_scores SELECT id, name, value, comment, given_by, given_at, changes
        FROM copies JOIN run_scores USING (run_id);
"""


class Run(NamedTuple):
    """What the count knows of a run. Times are in seconds."""

    status: str
    customer: str
    plan: str
    created: float
    took: float
    tokens: int
    usd: float
    score: float | None


async def submit(address: str, numbers: Iterator[int], runs: list[Run]) -> None:
    """One connection, without a library: `http.client` would be slower than the node."""
    reader, writer = await asyncio.open_connection(*address.split(":"))

    async def send(method: str, path: str, document: object) -> Any:
        body = json.dumps(document)
        head = f"{method} /api/v1{path} HTTP/1.1\r\nhost: {address}\r\ncontent-type: application/json\r\n"
        writer.write(f"{head}content-length: {len(body)}\r\n\r\n{body}".encode())
        head = (await reader.readuntil(b"\r\n\r\n")).decode()
        text = await reader.readexactly(int(head.partition("content-length:")[2].split()[0]))
        if not head.startswith("HTTP/1.1 2"):
            raise RuntimeError(f"{path}: {text!r}")
        return json.loads(text)

    for number in numbers:
        step: dict[str, object] = {"tool": "echo"}
        if number % 10 == 1:
            step = {"tool": "calculator", "input": {"expression": "1 / 0"}}
        elif number % 50 == 2:
            step = {"tool": "llm", "input": {"model": "fake", "prompt": "hello"}}
        customer, plan = f"c{number // 7 % 200}", f"p{number // 3 % 5}"
        request = {"plan": {"name": plan, "steps": [{"id": "a", **step}]}, "labels": {"customer": customer}}
        run = await send("POST", "/runs?wait=60s", request)
        score = number // 10 % 5 / 4 if number % 10 == 3 else None
        if score is not None:
            await send("PUT", f"/runs/{run['run_id']}/scores/helpful", {"value": score})
        created, ended = (datetime.fromisoformat(run[name]) for name in ("created_at", "completed_at"))
        took, spent = (ended - created).total_seconds(), run["spent"]
        runs.append(Run(run["status"], customer, plan, created.timestamp(), took, spent["tokens"], spent["usd"], score))
    writer.close()


async def fill(node: Node, count: int) -> list[Run]:
    runs: list[Run] = []
    numbers = iter(range(count))
    await asyncio.gather(*(submit(node.url.removeprefix("http://"), numbers, runs) for _ in range(CLIENTS)))
    return runs


def check(figures: Any, runs: list[Run], what: str) -> None:
    """Raises unless the figures are those of these runs."""
    times = sorted(1000 * run.took for run in runs)
    scores = [run.score for run in runs if run.score is not None]
    helpful = figures["scores"].get("helpful", {"count": 0, "mean": 0})
    for name, found, expected, tolerance in (
        ("runs", figures["runs"], len(runs), 0),
        ("failed", figures["failed"], sum(run.status == "failed" for run in runs), 0),
        ("tokens", figures["tokens"], sum(run.tokens for run in runs), 0),
        ("cost", figures["cost_usd"], math.fsum(run.usd for run in runs), 1e-9),
        ("scores", helpful["count"], len(scores), 0),
        ("mean score", helpful["mean"], fmean(scores or [0]), 1e-9),
        *((f"p{p}", figures[f"p{p}_ms"], times[-(-len(times) * p // 100) - 1], 0.03) for p in (50, 95) if times),
    ):
        if not math.isclose(found, expected, rel_tol=tolerance):
            raise RuntimeError(f"{what}: {name} is {found}, and the count gives {expected}")


def measure(node: Node, query: str, runs: list[Run], key: Callable[[Run], str | None] | None) -> float:
    """The median time of a query in milliseconds. It must select these runs, and group them by `key`."""
    times: list[float] = []
    stats: Any = None
    with node.connect() as connection:
        # PostgreSQL may change its plan after the fifth time.
        for _ in range(4 * ROUNDS):
            began = time.perf_counter()
            stats = call(connection, f"/stats?window=7d&step=3h&{query}")
            times.append(1000 * (time.perf_counter() - began))
    check(stats["selection"]["total"], runs, query)
    groups: defaultdict[str | None, list[Run]] = defaultdict(list)
    if key:
        for run in runs:
            groups[key(run)].append(run)
    for group in stats["selection"]["groups"]:
        check(group, groups.pop(group["key"]), f"{query}, group {group['key']}")
    accepted = Counter(run.created // 10800 * 10800 for run in runs)
    points = Counter({datetime.fromisoformat(point["at"]).timestamp(): point["accepted"] for point in stats["points"]})
    if groups or points != accepted:
        raise RuntimeError(f"{query}: groups or points differ from the count")
    return median(times)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("store", choices=["embedded", "replicated", "postgres"])
    arguments = parser.parse_args()
    os.environ["CRANE_BIN"] = os.path.abspath(arguments.program)
    with ExitStack() as stack:
        url = stack.enter_context(Postgres(durable=True)).url if arguments.store == "postgres" else ""
        settings = stack.enter_context(Model(lambda _: ANSWER, for_load=True)).config("fake", price=(1, 1))
        variables = None if arguments.store == "embedded" else memberships(stack, ["n0"])[0]
        node = stack.enter_context(Node(None, settings + (f'store.url = "{url}"' if url else ""), variables))
        runs = asyncio.run(fill(node, math.ceil(RUNS / (COPIES + 1)) if url else RUNS))
        if url:
            eventually(lambda: sql(url, "SELECT count(*) FROM crane.runs WHERE history IS NULL").strip() == "0")
            sql(url, COPY)
            sql(url, "VACUUM ANALYZE")
            runs = [run._replace(created=run.created - n * SHIFT) for n in range(COPIES + 1) for run in runs]
        node.kill()
        node.start().ready(patience=600)
        since = sorted(run.created for run in runs)[len(runs) * 9 // 10] // 1
        queries: dict[str, tuple[Callable[[Run], bool], Callable[[Run], str | None] | None]] = {
            "status=": (lambda _: True, None),
            "by=status": (lambda _: True, lambda run: run.status),
            "by=label:customer": (lambda _: True, lambda run: run.customer),
            "by=plan": (lambda _: True, lambda run: run.plan),
            "by=model": (lambda _: True, lambda run: "fake" if run.tokens else None),
            "status=failed&by=label:customer": (lambda run: run.status == "failed", lambda run: run.customer),
            "label=customer=c1&by=plan": (lambda run: run.customer == "c1", lambda run: run.plan),
            time.strftime("since=%FT%TZ", time.gmtime(since)): (lambda run: run.created >= since, None),
            "score=helpful%3C0.5": (lambda run: run.score is not None and run.score < 0.5, None),
        }
        for query, (matches, key) in queries.items():
            took = measure(node, query, list(filter(matches, runs)), key)
            print(
                json.dumps({"store": arguments.store, "runs": len(runs), "query": query, "ms": round(took)}), flush=True
            )


if __name__ == "__main__":
    main()
