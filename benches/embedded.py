#!/usr/bin/env python3
"""What the embedded store costs: the memory of waiting runs, a step by the size of its value, and a start.

    python3 benches/embedded.py target/dist/crane [waiting] [values] [start] [--runs 200000]

`waiting` leaves runs that wait for a signal, and measures the node that starts with them. `start` writes 1 GB into the
temporary directory, without a sync, before it starts a node. Needs pydantic and Linux. One line of JSON a figure.
"""

import argparse
import json
import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from statistics import median

from database import SCALE, call, connect, crane
from figures import wait_until_ready

CLIENTS = 16
STEPS = 10


def process(node: crane.testing.Server) -> int:
    return int((node.directory / "crane-data/LOCK").read_text())


def memory(node: crane.testing.Server, name: str) -> int:
    status = Path(f"/proc/{process(node)}/status").read_text()
    return 1024 * int(status.partition(f"{name}:")[2].split()[0])


def waiting(node: crane.testing.Server, runs: int) -> None:
    empty = memory(node, "VmRSS")
    steps = [{"id": "first", "wait": {"signal": "go"}}, {"id": "second", "tool": "echo", "input": {"value": 1}}]

    def submit(first: int) -> None:
        with connect(node) as connection:
            for _ in range(first, runs, CLIENTS):
                call(connection, "/runs", {"plan": {"steps": steps}})

    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(submit, range(CLIENTS)))
    os.kill(pid := process(node), signal.SIGTERM)
    os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
    node.kill()
    began = time.perf_counter()
    node.start()
    wait_until_ready(node)
    took, after, peak = time.perf_counter() - began, memory(node, "VmRSS"), memory(node, "VmHWM")
    figures = {"start_s": round(took, 2), "mb": after // 10**6, "peak_mb": peak // 10**6}
    print(json.dumps({"waiting_runs": runs, **figures, "peak_bytes_a_run": (peak - empty) // runs}), flush=True)


def values(node: crane.testing.Server, _runs: int) -> None:
    """Each step returns a value of its own, since equal ones are stored once."""
    for size in (15_000, 20_000, 100_000):
        times: list[float] = []
        with connect(node) as connection:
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


def start(node: crane.testing.Server, _runs: int) -> None:
    for megabytes in (0, round(1000 * SCALE)):
        node.kill()
        with (node.directory / "dirty").open("wb") as file:
            for _ in range(megabytes):
                file.write(bytes(10**6))
        began = time.perf_counter()
        node.start()
        with connect(node) as connection:
            while True:
                with suppress(RuntimeError):
                    call(connection, "/health/ready")
                    break
                time.sleep(0.005)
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
        with crane.testing.server() as node:
            wait_until_ready(node)
            parts[name](node, max(1, round(arguments.runs * SCALE)))


if __name__ == "__main__":
    main()
