#!/usr/bin/env python3
"""How fast `crane store copy` moves runs of ten steps into PostgreSQL, and its memory, for two numbers of runs.

    cargo build --profile dist
    python3 benches/moving.py target/dist/crane

The time is that of the whole command, with the verification. `store_mib` is the peak of a node that only opens the same
store. One line of JSON a size. Nothing else should run meanwhile.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from quick import scaled  # pyright: ignore[reportUnknownVariableType]

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
from kit import Node, Postgres
from kit.programs import environment

RUNS = int(scaled(200_000))  # pyright: ignore[reportUnknownArgumentType]


def peak_of(folder: Path, *command: str) -> int:
    """Runs a command, and returns the most bytes of memory that it has had."""
    with subprocess.Popen(command, cwd=folder, env=environment(), stdout=subprocess.DEVNULL) as process:
        _, status, usage = os.wait4(process.pid, 0)
    if status:
        raise RuntimeError(f"{command} has failed")
    return usage.ru_maxrss * 1024


def measure(program: str, folder: Path, runs: int) -> dict[str, float]:
    peak_of(folder, program, "bench", "--shape", "chain:10", "--runs", str(runs), "--data", "crane-data")
    with Node(folder, command=[program]) as node:
        store_bytes = node.memory("VmHWM")
        node.stop()
    with Postgres(durable=True) as postgres:
        began = time.monotonic()
        copy_bytes = peak_of(folder, program, "store", "copy", "--to", postgres.url)
        seconds = time.monotonic() - began
        copied = int(postgres.sql("SELECT count(*) FROM crane.runs"))
    return {
        "runs": copied,
        "seconds": round(seconds, 2),
        "runs_per_s": round(copied / seconds),
        "copy_mib": copy_bytes >> 20,
        "store_mib": store_bytes >> 20,
    }


if __name__ == "__main__":
    for size in (RUNS // 10, RUNS):
        with tempfile.TemporaryDirectory() as directory:
            print(json.dumps(measure(str(Path(sys.argv[1]).resolve()), Path(directory), size)), flush=True)
