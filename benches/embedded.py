#!/usr/bin/env python3
"""What the embedded store costs: the memory of waiting runs, a step by the size of its value, and a start.

    python3 benches/embedded.py target/dist/crane [waiting] [values] [start] [--runs 200000]

`waiting` leaves runs that wait for a signal, and measures the node that starts with them. `start` writes 1 GB into the
temporary directory, without a sync, before it starts a node. Needs Linux. One line of JSON a figure.
"""

import argparse
import json
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median

from database import SCALE, call

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
from kit import Node

CLIENTS = 16
STEPS = 10


def waiting(node: Node, runs: int) -> None:
    empty = node.memory("VmRSS")
    steps = [{"id": "first", "wait": {"signal": "go"}}, {"id": "second", "tool": "echo", "input": {"value": 1}}]

    def submit(first: int) -> None:
        with node.connect() as connection:
            for _ in range(first, runs, CLIENTS):
                call(connection, "/runs", {"plan": {"steps": steps}})

    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(submit, range(CLIENTS)))
    node.stop()
    began = time.perf_counter()
    node.start().ready(pause=0.02, patience=600)
    took, after, peak = time.perf_counter() - began, node.memory("VmRSS"), node.memory("VmHWM")
    figures = {"start_s": round(took, 2), "mb": after // 10**6, "peak_mb": peak // 10**6}
    print(json.dumps({"waiting_runs": runs, **figures, "peak_bytes_a_run": (peak - empty) // runs}), flush=True)


def values(node: Node, _runs: int) -> None:
    """Each step returns a value of its own, since equal ones are stored once."""
    for size in (15_000, 20_000, 100_000):
        times: list[float] = []
        with node.connect() as connection:
            for run in range(max(1, round(100 * SCALE))):
                steps = [
                    {"id": f"s{step}", "tool": "echo", "input": {"text": f"{run} {step} ".ljust(size, "x")}}
                    | {"depends_on": [f"s{step - 1}"] if step else []}
                    for step in range(STEPS)
                ]
                began = time.perf_counter()
                ended = call(connection, "/runs?wait=60s", {"plan": {"steps": steps, "output": "done"}})
                times.append(1000 * (time.perf_counter() - began) / STEPS)
                if ended["status"] != "completed":
                    raise RuntimeError(f"a run is {ended['status']}: {ended['error']}")
        print(json.dumps({"value_bytes": size, "ms_a_step": round(median(times), 2)}), flush=True)


def start(node: Node, _runs: int) -> None:
    for megabytes in (0, round(1000 * SCALE)):
        node.kill()
        with (node.folder / "dirty").open("wb") as file:
            for _ in range(megabytes):
                file.write(bytes(10**6))
        began = time.perf_counter()
        node.start().ready(pause=0.005)
        print(json.dumps({"dirty_mb": megabytes, "start_s": round(time.perf_counter() - began, 2)}), flush=True)


def main() -> None:
    parts = {"waiting": waiting, "values": values, "start": start}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("parts", nargs="*", metavar="PART", help=", ".join(parts))
    parser.add_argument("--runs", type=int, default=200_000)
    arguments = parser.parse_args()
    os.environ["CRANE_BIN"] = os.path.abspath(arguments.program)
    for name in arguments.parts or parts:
        with Node() as node:
            parts[name](node, max(1, round(arguments.runs * SCALE)))


if __name__ == "__main__":
    main()
