#!/usr/bin/env python3
"""What a workflow of ten steps costs a node and its Python worker: processor time, sleeps of threads, and syncs.

    cargo build --profile dist
    python3 benches/accounts.py target/dist/crane [OTHER_CRANE ...]

It needs Linux and pydantic. Several programs take turns. Each line of JSON has the medians of the rounds for one run.
"""

import argparse
import asyncio
import json
import math
import os
import re
import sys
import tempfile
import time
import urllib.request
from collections.abc import Generator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from worker_instructions import SHARE, STEPS, worker

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "sdks/python/src"))
sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
import crane
from kit import Node, Process, eventually

ROUNDS = math.ceil(5 * SHARE)


@dataclass
class Setup:
    """A node and its worker."""

    program: str
    url: str
    processes: dict[str, int]

    def totals(self) -> dict[str, float]:
        with urllib.request.urlopen(f"{self.url}/metrics") as response:
            totals = {"syncs": total(r"^crane_journal_batch_records_count\S* (\S+)$", response.read().decode())}
        for name, pid in self.processes.items():
            threads = "".join(path.read_text() for path in Path(f"/proc/{pid}/task").glob("*/status"))
            totals[f"{name}_sleeps"] = total(r"^voluntary_ctxt_switches:\s*(\d+)$", threads)
            # The clock of another process, as clock_getcpuclockid(3) names it.
            totals[f"{name}_ms"] = 1000 * time.clock_gettime(~pid << 3 | 2)
        return totals

    async def measure(self, clients: int, each: int) -> dict[str, float]:
        async def submit_some(client: crane.Client) -> None:
            for _ in range(each):
                run = await client.submit(workflow="chain", input={"n": 0}, wait="60s")
                assert run.result == STEPS, run

        before = self.totals()
        async with crane.Client(self.url) as client:
            await asyncio.gather(*(submit_some(client) for _ in range(clients)))
        return {name: (value - before[name]) / (clients * each) for name, value in self.totals().items()}


def total(pattern: str, text: str) -> float:
    return sum(map(float, re.findall(pattern, text, re.MULTILINE)))


@contextmanager
def started(program: str) -> Generator[Setup]:
    with (
        tempfile.TemporaryDirectory(dir="/var/tmp") as data,
        Node(Path(data), command=[os.path.abspath(program)]) as node,
        Process(node.folder, sys.executable, __file__, "--serve", variables={"CRANE_SERVER": node.url}) as serving,
    ):
        eventually(lambda: node.api("GET", "/workers"), lambda: node.log)
        yield Setup(program, node.url, {"node": node.process.pid, "worker": serving.process.pid})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", nargs="+", help="optimized builds of crane")
    with ExitStack() as stack:
        setups = [stack.enter_context(started(program)) for program in parser.parse_args().programs]
        for clients, each in ((1, math.ceil(100 * SHARE)), (32, math.ceil(20 * SHARE))):
            # The first round warms up.
            rounds = [[asyncio.run(setup.measure(clients, each)) for setup in setups] for _ in range(1 + ROUNDS)][1:]
            for setup, own in zip(setups, zip(*rounds, strict=True), strict=True):
                figures = {name: round(median(one[name] for one in own), 2) for name in own[0]}
                print(json.dumps({"program": setup.program, "runs_at_a_time": clients, **figures}), flush=True)


if __name__ == "__main__":
    if sys.argv[1:] == ["--serve"]:
        worker.run()
    else:
        main()
