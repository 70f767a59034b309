#!/usr/bin/env python3
"""What long and sleeping workflows cost, with the Python SDK of this repository and default settings.

    cargo build --profile dist
    python3 benches/workflows.py target/dist/crane [--dir DIR] [replay] [sleepers]

It needs pydantic and Linux. One line of JSON a figure. Nothing else should run meanwhile.
"""

import argparse
import asyncio
import json
import math
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Generator
from contextlib import contextmanager
from pathlib import Path

from quick import scaled  # pyright: ignore[reportUnknownVariableType]

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "sdks/python/src"))
import crane

SHARE = float(scaled(1.0))  # pyright: ignore[reportUnknownArgumentType]
# A sleeper costs much more than a call, so a quick run takes an even smaller share of them.
SLEEPERS = 100_000 * SHARE**2
CLIENTS = 32
worker = crane.Worker()
sleepers_begun = sleepers_in_memory = 0


@crane.step
async def add(n: int) -> int:
    return n + 1


@worker.workflow
async def long(ctx: crane.Flow, calls: int) -> int:
    """Its last call is a wait, so that it can be suspended with all others in its record."""
    n = 0
    for _ in range(calls - 1):
        n = await add(n)
    print("recorded", flush=True)
    return n + await ctx.signal("go", int)


@worker.workflow
async def sleeper(ctx: crane.Flow) -> None:
    global sleepers_begun, sleepers_in_memory
    sleepers_begun += 1
    sleepers_in_memory += 1
    try:
        await ctx.sleep("3d")
    finally:
        sleepers_in_memory -= 1


@worker.tool
async def census() -> list[int]:
    return [sleepers_begun, sleepers_in_memory]


@contextmanager
def worker_process() -> Generator[subprocess.Popen[str]]:
    """Starts this file as a worker, and waits until it has declared its workflows."""
    with subprocess.Popen([sys.executable, __file__, "--worker"], stdout=subprocess.PIPE, text=True) as process:
        try:
            expect(process, "ready")
            yield process
        finally:
            process.kill()


def expect(process: subprocess.Popen[str], line: str) -> None:
    if not process.stdout or process.stdout.readline() != f"{line}\n":
        raise SystemExit(f"the worker did not print {line!r}")


def megabytes(process: subprocess.Popen[str]) -> int:
    (kilobytes,) = re.findall(r"VmRSS:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())
    return round(int(kilobytes) / 1000)


def show(**figures: float | str) -> None:
    print(json.dumps(figures), flush=True)


def replay(client: crane.sync.Client) -> None:
    """Times a workflow's first attempt, and its replay in a new worker from the signal to the result."""
    for calls in (round(full * SHARE) for full in (1_000, 3_000, 10_000)):
        with worker_process() as first:
            began = time.monotonic()
            run = long.start(calls).run_id
            expect(first, "recorded")
            recorded = time.monotonic() - began
            first.terminate()
            first.wait()
        with worker_process():
            began = time.monotonic()
            client.signal(run, "go", 1)
            result = client.wait(run).result
            replayed = time.monotonic() - began
        if result != calls:
            raise SystemExit(f"{calls} calls gave the result {result!r}")
        show(figure="replay", calls=calls, first_attempt_s=round(recorded, 3), replay_s=round(replayed, 3))


def sleepers(client: crane.sync.Client) -> None:
    """Starts workflows that sleep for days, in two halves, and shows what the worker keeps of them."""
    each = math.ceil(SLEEPERS / 2 / CLIENTS)

    async def start_some() -> None:
        for _ in range(each):
            await sleeper.start_async()

    async def start_half() -> None:
        await asyncio.gather(*(start_some() for _ in range(CLIENTS)))

    with worker_process() as process:
        show(figure="sleepers", asleep=0, worker_mb=megabytes(process))
        for asleep in (each * CLIENTS, 2 * each * CLIENTS):
            asyncio.run(start_half())
            deadline = time.monotonic() + 300
            while (counted := client.wait(client.submit([census.step("count")])).result) != [asleep, 0]:
                if time.monotonic() > deadline:
                    raise SystemExit(f"of {asleep} workflows, begun and still in the worker: {counted}")
                time.sleep(0.5)
            show(figure="sleepers", asleep=asleep, in_worker=counted[1], worker_mb=megabytes(process))


async def serve() -> None:
    """Stops in order on SIGTERM. Otherwise the next worker would first wait for the node to miss this one."""
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, worker.stop)
    await worker.serve(on_ready=lambda: print("ready", flush=True))


def main() -> None:
    figures: dict[str, Callable[[crane.sync.Client], None]] = {"replay": replay, "sleepers": sleepers}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("figures", nargs="*")
    parser.add_argument("--dir")
    arguments = parser.parse_intermixed_args()
    os.environ["CRANE_BIN"] = os.path.abspath(arguments.program)
    tempfile.tempdir = arguments.dir
    for name in arguments.figures or figures:
        with crane.testing.server() as server, server.client() as client:
            figures[name](client)


if __name__ == "__main__":
    if sys.argv[1:] == ["--worker"]:
        asyncio.run(serve())
    else:
        main()
