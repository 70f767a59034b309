#!/usr/bin/env python3
"""Counts how often the work of a workflow changes hands in a node: between actors, tasks and threads.

    cargo build
    python3 benches/handovers.py target/debug/crane

It needs Linux, valgrind and pydantic. Messages and polls are calls that callgrind counts, so they need a debug build,
which inlines none. Sleeps are counted without valgrind, and for an optimized build with --only-sleeps.
Runs of two lengths come one at a time. Their difference gives the count for a step, and the rest is that of the run.
"""

import argparse
import asyncio
import json
import math
import re
import shutil
import sys
import tempfile
from collections import Counter
from collections.abc import Callable
from pathlib import Path

from instructions import Profiled, start
from worker_instructions import SHARE, add

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "sdks/python/src"))
import crane

SHORT, LONG = 1, 11
# The end of the name of a function that is called once for each handover.
CALLS = {
    "messages to a shard": "RunShard as ractor::actor::Actor>::handle",
    "notices of a run actor's start and end": "RunShard as ractor::actor::Actor>::handle_supervisor_evt",
    "messages to a run actor": "RunActor as ractor::actor::Actor>::handle",
    "entries decided in place": "RunCell as crane_actors::mail::run::Inlet>::take",
    "new tasks": "task::raw::RawTask::new",
    "polls of a connection's task": "server::connection::serve::{{closure}}",
    "writes for the journal's thread": "embedded::queue::Queue::push",
    "syncs": "embedded::journal::Journal::commit",
    "polls of the doorbell's task": "doorbell::Runner::run::{{closure}}",
}
THREADS = {"sleeps of tokio's threads": "tokio-", "sleeps of the journal's thread": "crane-journal"}


async def row(steps: int) -> int:
    n = 0
    for _ in range(steps):
        n = await add(n)
    return n


def calls(node: Profiled) -> Counter[str]:
    """The handovers since the last call."""
    node.dump("handovers")
    text = (node.directory / "handovers.callgrind").read_text(errors="replace")
    names = dict(re.findall(r"^c?fn=\((\d+)\) (.*?)(?:'\d+)?$", text, re.MULTILINE))
    counts = Counter[str]()
    for function, count in re.findall(r"^cfn=\((\d+)\).*\ncalls=(\d+)", text, re.MULTILINE):
        counts.update({what: int(count) for what, end in CALLS.items() if names[function].endswith(end)})
    return counts


def sleeps(node: Profiled) -> Counter[str]:
    """The sleeps since the start."""
    counts = Counter[str]()
    for thread in Path(f"/proc/{node.pid}/task").glob("*/status"):
        status = dict(line.split(":", 1) for line in thread.read_text().splitlines())
        count = int(status["voluntary_ctxt_switches"])
        counts.update({what: count for what, name in THREADS.items() if name in status["Name"]})
    return counts


async def measure(node: Profiled, read: Callable[[Profiled], Counter[str]], runs: int) -> None:
    worker, ready = crane.Worker(node.url), asyncio.Event()
    worker.workflow(lease="10m")(row)
    serving = asyncio.create_task(worker.serve(on_ready=ready.set))
    await asyncio.wait_for(ready.wait(), 300)

    async def count(client: crane.Client, steps: int) -> Counter[str]:
        before = read(node)
        for _ in range(runs):
            run = await client.submit(workflow="row", input={"steps": steps}, wait="60s")
            assert run.result == steps, run
        return read(node) - before if read is sleeps else read(node)

    async with crane.Client(node.url) as client:
        # The first round warms up.
        _, short, long = [await count(client, steps) for steps in (SHORT, SHORT, LONG)]
    for what in THREADS if read is sleeps else CALLS:
        step = (long[what] - short[what]) / runs / (LONG - SHORT)
        figures = {"step": round(step, 1), "run": round(short[what] / runs - SHORT * step, 1)}
        print(json.dumps({"handover": what, **(figures if long[what] else {"seen": False})}), flush=True)
    serving.cancel()
    await asyncio.wait([serving])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("--only-sleeps", action="store_true", help="count no calls")
    arguments = parser.parse_args()
    if not (arguments.only_sleeps or shutil.which("valgrind")):
        raise SystemExit("cannot find valgrind; install the package of that name")
    for read, runs in [(sleeps, 100)] if arguments.only_sleeps else [(calls, 5), (sleeps, 20)]:
        with (
            tempfile.TemporaryDirectory(dir="/var/tmp") as directory,
            start(arguments.program, arguments.program, Path(directory), counting=read is calls) as node,
        ):
            asyncio.run(measure(node, read, math.ceil(runs * SHARE)))


if __name__ == "__main__":
    main()
