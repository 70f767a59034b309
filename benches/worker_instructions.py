#!/usr/bin/env python3
"""Counts the instructions that a Python worker executes for a workflow of ten steps, with valgrind's callgrind.

    cargo build --profile dist
    python3 benches/worker_instructions.py target/dist/crane [--profiles DIR] [WORKFLOW:CLIENTS ...]

It needs pydantic, and prints one line of JSON for each case. The count leaves out the start, the warm-up and the
kernel. The workflows are `chain`, `fan` with its steps side by side, and `blocking` without `async`.
"""

import argparse
import asyncio
import json
import math
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from quick import scaled  # pyright: ignore[reportUnknownVariableType]

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "sdks/python/src"))
import crane
from crane._engine import entry_sender, host
from crane._protocol import session

SHARE = float(scaled(1.0))  # pyright: ignore[reportUnknownArgumentType]
STEPS = 10
# Callgrind slows the worker down about so many times. Its clocks have to follow, or they would take over.
SLOWDOWN = 50
worker = crane.Worker()


@crane.step
async def add(n: int) -> int:
    return n + 1


@crane.step
def add_in_thread(n: int) -> int:
    return n + 1


@worker.workflow(lease="10m")
async def chain(n: int) -> int:
    for _ in range(STEPS):
        n = await add(n)
    return n


@worker.workflow(lease="10m")
async def fan(n: int) -> int:
    return sum(await asyncio.gather(*(add(n) for _ in range(STEPS))))


@worker.workflow(lease="10m")
def blocking(n: int) -> int:
    for _ in range(STEPS):
        n = add_in_thread(n)
    return n


async def load(workflow: str, clients: int, each: int) -> None:
    """Each client starts one run after the other."""

    async def submit_some(client: crane.Client) -> None:
        for _ in range(each):
            run = await client.submit(workflow=workflow, input={"n": 0}, wait="60s")
            if run.result != STEPS:
                raise SystemExit(f"a run of {workflow} is {run.status}, with the result {run.result!r}")

    async with crane.Client() as client:
        await asyncio.gather(*(submit_some(client) for _ in range(clients)))


def control(pid: int, option: str) -> None:
    subprocess.run(["callgrind_control", option, str(pid)], check=True, capture_output=True)


def count(pid: int, directory: Path, workflow: str, clients: int) -> int:
    """The instructions of one run. The interpreter has specialized its code before they are counted."""
    each = math.ceil(SHARE * max(16, 3 * clients) / clients)
    control(pid, "--instr=off")
    asyncio.run(load(workflow, clients, each))
    control(pid, "--instr=on")
    control(pid, "--zero")
    asyncio.run(load(workflow, clients, each))
    control(pid, "--dump")
    (dump,) = directory.glob("callgrind.out.*")
    (total,) = re.findall(r"^totals: (\d+)", dump.read_text(errors="replace"), re.MULTILINE)
    dump.rename(directory / f"{workflow}{clients}.callgrind")
    return int(total) // (clients * each)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("cases", nargs="*", default=["chain:32", "chain:1", "blocking:1"])
    parser.add_argument("--profiles", type=Path, metavar="DIR", help="keep the profiles, for callgrind_annotate")
    arguments = parser.parse_intermixed_args()
    if not shutil.which("valgrind"):
        raise SystemExit("cannot find valgrind; install the package of that name")
    os.environ["CRANE_BIN"] = os.path.abspath(arguments.program)
    with crane.testing.server() as server:
        valgrind = ["valgrind", "--quiet", "--tool=callgrind", "--instr-atstart=no"]
        valgrind.append(f"--callgrind-out-file={server.directory}/callgrind.out")
        command = [*valgrind, sys.executable, __file__, "--worker"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, env=os.environ | {"PYTHONHASHSEED": "1"}) as process:
            try:
                if not (process.stdout and process.stdout.readline()):
                    raise SystemExit("the worker has not started under valgrind")
                for case in arguments.cases:
                    workflow, _, clients = case.partition(":")
                    instructions = count(process.pid, server.directory, workflow, int(clients or 1))
                    print(json.dumps({"case": case, "instructions": instructions}), flush=True)
            finally:
                process.kill()
        for profile in server.directory.glob("*.callgrind") if arguments.profiles else ():
            arguments.profiles.mkdir(parents=True, exist_ok=True)
            shutil.copy(profile, arguments.profiles)


if __name__ == "__main__":
    if sys.argv[1:] == ["--worker"]:
        for module, name in ((host, "_TICK_SECONDS"), (entry_sender, "_LOOK_SECONDS"), (session, "_LOAN_SECONDS")):
            vars(module)[name] *= SLOWDOWN
        asyncio.run(worker.serve(on_ready=lambda: print("ready", flush=True)))
    else:
        main()
