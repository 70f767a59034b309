#!/usr/bin/env python3
"""How 60 runs spread over three workers: from a backlog, in a burst, and one by one.

    cargo build --profile dist
    python3 benches/spreading.py target/dist/crane

The workers are three programs, and then the three processes of one. It needs pydantic. One line of JSON a figure.
Nothing else should run meanwhile.
"""

import argparse
import asyncio
import json
import math
import os
import subprocess
import sys
import time
from collections import Counter
from contextlib import ExitStack
from pathlib import Path

from quick import scaled  # pyright: ignore[reportUnknownVariableType]

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "sdks/python/src"))
import crane

RUNS = math.ceil(60 * float(scaled(1.0)))  # pyright: ignore[reportUnknownArgumentType]
worker = crane.Worker()


@crane.step
def compute() -> int:
    time.sleep(0.05)
    return os.getpid()


@worker.workflow
def job() -> int:
    return compute()


async def burst() -> list[str]:
    return [run.run_id for run in await asyncio.gather(*(job.start_async() for _ in range(RUNS)))]


def one_by_one() -> list[str]:
    runs: list[str] = []
    for _ in range(RUNS):
        runs.append(job.start().run_id)
        time.sleep(0.03)
    return runs


def measure(programs: int, processes: int) -> None:
    def show(arrival: str, runs: list[str]) -> None:
        shares = sorted(Counter(client.wait(run).result for run in runs).values(), reverse=True)
        figures = {
            "arrival": arrival,
            "shares": shares,
            "largest_percent": round(100 * shares[0] / RUNS),
        }
        print(
            json.dumps({"programs": programs, "processes": processes} | figures),
            flush=True,
        )

    with (
        crane.testing.server() as server,
        server.client() as client,
        ExitStack() as stack,
    ):
        backlog = asyncio.run(burst())
        for _ in range(programs):
            command = [sys.executable, __file__, "--worker", str(processes)]
            stack.callback(stack.enter_context(subprocess.Popen(command, stderr=subprocess.DEVNULL)).terminate)
        show("backlog", backlog)
        time.sleep(2)
        show("burst", asyncio.run(burst()))
        show("one by one", one_by_one())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    os.environ["CRANE_BIN"] = os.path.abspath(parser.parse_args().program)
    measure(programs=3, processes=1)
    measure(programs=1, processes=3)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--worker"]:
        worker.run(processes=int(sys.argv[2]))
    else:
        main()
