#!/usr/bin/env python3
"""What a page of 50 summaries and a search among those runs take, for runs of 1,000 steps against runs of one step.

    python3 benches/lists.py target/dist/crane [embedded|replicated|postgres]

The node restarts before each of nine rounds, so that no cache helps. The figures are medians of the time until the
response is read. For `postgres` it needs PostgreSQL's programs.
"""

import argparse
import os
import signal
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from quick import scaled  # pyright: ignore[reportUnknownVariableType]

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
from kit import Node, Postgres
from kit.clusters import memberships

RUNS = scaled(50)
SIZES = (1, 1000)
QUERIES = {"a page": "", "a search": "&text=absent"}


def fill(node: Node, steps: int, label: str) -> None:
    step = {"id": "each", "tool": "echo", **({"for_each": [0] * steps} if steps > 1 else {})}
    for _ in range(RUNS):
        request = {"plan": {"steps": [step], "output": "done"}, "labels": {"steps": label}}
        assert node.api("POST", "/runs?wait=60s&view=summary", request)["status"] == "completed"


def milliseconds(node: Node, label: object, query: str) -> float:
    start = time.perf_counter()
    assert node.ask("GET", f"/runs?view=summary&limit={RUNS}&label=steps={label}{query}").status == 200
    return 1000 * (time.perf_counter() - start)


def measure(node: Node, query: str) -> list[float]:
    node.kill(signal.SIGTERM)
    node.start().ready()
    # Other runs pay for the connections to the database.
    milliseconds(node, "other", query)
    return [milliseconds(node, steps, query) for steps in SIZES]


def main(program: str, store: str) -> None:
    with ExitStack() as stack:
        settings = stack.enter_context(Postgres()).config if store == "postgres" else ""
        variables = {} if store == "embedded" else memberships(stack, ["node0"])[0]
        node = stack.enter_context(Node(None, settings, variables, command=[program]))
        for steps in SIZES:
            fill(node, steps, str(steps))
        fill(node, 1, "other")
        for name, query in QUERIES.items():
            rounds = [measure(node, query) for _ in range(scaled(9))]
            short, long = map(median, zip(*rounds, strict=True))
            ratio = median(second / first for first, second in rounds)
            print(f"{name}: {short:.1f} ms with 1 step, {long:.1f} ms with 1,000; {ratio:.1f} times (target: 3)")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("store", nargs="?", default="embedded", choices=["embedded", "replicated", "postgres"])
    main(**vars(parser.parse_args()))
