#!/usr/bin/env python3
"""What large values cost a node: the processor time of loops that read a part of one, and the memory of many at once.

    python3 benches/large_values.py target/dist/crane [loops] [memory] [--runs 50] [--megabytes 46] [--limit 1024]

Needs Linux, and room for all outputs in the temporary directory. Prints one line of JSON for each figure, and exits
with 1 if one misses its target. With CRANE_BENCH_QUICK=1 it does a fraction of the work and has no targets.
"""

import argparse
import json
import os
import statistics
import sys
import time
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
from kit import Node, Request, Response, Server, eventually

IS_QUICK = os.environ.get("CRANE_BENCH_QUICK") == "1"
MIB = 1 << 20
# The most that ten times the rows may cost, and the largest peak in relation to the setting.
TIME_TARGET = 13
MEMORY_TARGET = 1.25
PATIENCE_SECONDS = 1800

Document = dict[str, Any]


def result(node: Node, run: Document) -> object:
    """Waits until a run has completed, and returns its result."""
    if not run["completed_at"]:
        path = f"/runs/{run['run_id']}"
        run = eventually(
            lambda: node.api("GET", path), holds=lambda now: now["completed_at"], patience=PATIENCE_SECONDS
        )
    assert run["status"] == "completed", f"the run is {run['status']}: {run.get('error')}"
    return run["result"]


def start_node(program: Path, limit_mib: int | None = None) -> Node:
    """Starts a node on an empty directory."""
    limit = "" if limit_mib is None else f'limits.memory_bytes = "{limit_mib}MiB"'
    return Node(settings=f'tools.http.allow = ["127.0.0.1"]\n{limit}', command=[program])


def loop_requests(count: int, round_number: int) -> dict[str, Document]:
    """Runs that loop over rows of 1 KB, by what their items read."""
    rows = [f"{round_number} {number} ".ljust(1000, "x") for number in range(count)]

    def request(items: object, value: str, *before: Document) -> Document:
        loop = {"id": "each", "for_each": items, "tool": "echo", "input": {"v": value}}
        plan = {"steps": [*before, loop], "output": "done"}
        return {"input": {"rows": rows, "question": "why"} if "question" in value else {"rows": rows}, "plan": plan}

    copy: Document = {"id": "rows", "tool": "echo", "input": {"rows": "${input.rows}"}}
    return {
        "item": request("${input.rows}", "${item | length}"),
        "input.question": request("${input.rows}", "${item | length} ${input.question}"),
        "steps.rows.output.rows[item]": request(list(range(count)), "${steps.rows.output.rows[item]}", copy),
    }


def loop_seconds(program: Path, count: int, reads: str) -> float:
    """The median processor time of a loop, after a first round that warms the node up."""
    times: list[float] = []
    with start_node(program) as node:
        for round_number in range(2 if IS_QUICK else 6):
            request = loop_requests(count, round_number)[reads]
            before = node.processor_seconds()
            result(node, node.api("POST", "/runs?wait=60s", request))
            times.append(node.processor_seconds() - before)
    return statistics.median(times[1:])


def measure_loops(program: Path) -> bool:
    """Prints the time of each loop at two sizes, and returns whether all are linear."""
    count = 5 if IS_QUICK else 300
    is_linear = True
    for reads in loop_requests(0, 0):
        few, many = (loop_seconds(program, rows, reads) for rows in (count, 10 * count))
        seconds = {count: round(few, 3), 10 * count: round(many, 3)}
        print(json.dumps({"items_read": reads, "seconds_by_rows": seconds, "ratio": round(many / few, 1)}), flush=True)
        is_linear &= many <= TIME_TARGET * few
    return is_linear


@contextmanager
def serve_records(size: int) -> Generator[tuple[str, int]]:
    """Serves a list of small records, which differs for each path. Returns the URL and the length of the list."""
    count = size // 46
    records = b"".join(b',{"id":%d,"name":"tea","in_stock":true}' % (10_000_000 + n) for n in range(count)) + b"]"

    def respond(request: Request) -> Response:
        first = b"[" + json.dumps(request.path).encode()
        headers = {"content-type": "application/json", "content-length": str(len(first) + len(records))}
        return Response(200, [first, records], headers)

    with Server(respond) as server:
        yield server.url, count + 1


def measure_memory(program: Path, runs: int, megabytes: float, limit_mib: int) -> bool:
    """Prints the peak of a node whose runs all fetch a list at once, and returns whether it is within the target."""
    steps: list[Document] = [
        {"id": "fetch", "tool": "http", "input": {"url": "${input.url}"}, "retry": {"max_attempts": 1}},
        {"id": "count", "tool": "echo", "input": {"length": "${steps.fetch.output.json | length}"}},
    ]
    with serve_records(int(megabytes * 1e6)) as (url, length), start_node(program, limit_mib) as node:
        idle, began = node.memory("VmHWM"), time.monotonic()
        started = [
            node.api("POST", "/runs", {"input": {"url": f"{url}/{n}"}, "plan": {"steps": steps}}) for n in range(runs)
        ]
        for run in started:
            assert result(node, run) == {"length": length}
        peak = node.memory("VmHWM")
        figure = {
            "outputs": runs,
            "megabytes_each": megabytes,
            "limit_mib": limit_mib,
            "idle_mib": idle // MIB,
            "peak_mib": peak // MIB,
            "seconds": round(time.monotonic() - began, 1),
            "processor_seconds": round(node.processor_seconds(), 1),
        }
    print(json.dumps(figure), flush=True)
    return peak <= MEMORY_TARGET * limit_mib * MIB


def main() -> int:
    """Runs the chosen measurements."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path)
    parser.add_argument("figures", nargs="*", help="loops, memory; both by default")
    parser.add_argument("--runs", type=int, default=3 if IS_QUICK else 50, help="outputs at once")
    parser.add_argument("--megabytes", type=float, default=1 if IS_QUICK else 46, help="size of each")
    parser.add_argument("--limit", type=int, default=1024, help="limits.memory_bytes, in MiB")
    options = parser.parse_args()
    figures: list[str] = options.figures or ["loops", "memory"]
    if unknown := set(figures) - {"loops", "memory"}:
        parser.error(f"unknown figure {min(unknown)!r}; use loops or memory")
    program: Path = options.program.resolve()
    met: list[bool] = []
    if "loops" in figures:
        met.append(measure_loops(program))
    if "memory" in figures:
        met += [measure_memory(program, runs, options.megabytes, options.limit) for runs in (1, options.runs)]
    return 0 if IS_QUICK or all(met) else 1


if __name__ == "__main__":
    sys.exit(main())
