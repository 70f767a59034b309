#!/usr/bin/env python3
"""How long a script with the embedded node takes as a whole, and for each further `run()`.

    cargo build --profile dist
    python3 benches/startup.py target/dist/crane [--dir DIR] [--dirty MEGABYTES]

The script also runs beside a file of which 1,000 MB have not been written to the disk yet. It needs pydantic. One line
of JSON a figure. Nothing else should run meanwhile.
"""

import argparse
import json
import math
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from statistics import median

from quick import scaled  # pyright: ignore[reportUnknownVariableType]

SHARE = float(scaled(1.0))  # pyright: ignore[reportUnknownArgumentType]
HELLO = """
import sys, time
import crane

worker = crane.Worker()

@crane.step
def greet(name: str) -> str:
    return f"Hello, {name}"

@worker.workflow
def hello(name: str) -> str:
    return greet(name)

for _ in range(int(sys.argv[1])):
    began = time.perf_counter()
    hello.run("Ada")
    print(time.perf_counter() - began)
"""


def run(folder: Path, program: str, runs: int) -> tuple[float, list[float]]:
    """The seconds of the whole script, and of each run."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("CRANE_")}
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    environment.update(
        CRANE_BIN=program,
        PYTHONPATH=str(Path(__file__).resolve().parent.parent / "sdks/python/src"),
    )
    began = time.perf_counter()
    ended = subprocess.run(
        [sys.executable, "hello.py", str(runs)],
        check=False,
        cwd=folder,
        env=environment,
        capture_output=True,
    )
    if ended.returncode:
        raise SystemExit(ended.stderr.decode())
    return time.perf_counter() - began, [float(line) for line in ended.stdout.split()]


def beside(folder: Path, program: str, megabytes: int) -> float:
    with tempfile.TemporaryFile(dir=folder, buffering=0) as file:
        for _ in range(megabytes):
            file.write(b"x" * 1_000_000)
        return run(folder, program, 1)[0]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--dir")
    parser.add_argument("--dirty", type=int, default=math.ceil(1000 * SHARE))
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=arguments.dir) as name:
        folder = Path(name)
        (folder / "hello.py").write_text(HELLO)
        further = run(folder, arguments.program, 1 + math.ceil(200 * SHARE))[1][1:]
        print(
            json.dumps({"figure": "a further run", "ms": round(1000 * median(further), 2)}),
            flush=True,
        )
        for megabytes in (0, arguments.dirty):
            seconds = median(beside(folder, arguments.program, megabytes) for _ in range(math.ceil(5 * SHARE)))
            print(
                json.dumps(
                    {
                        "figure": "the script",
                        "dirty_mb": megabytes,
                        "s": round(seconds, 3),
                    }
                ),
                flush=True,
            )


if __name__ == "__main__":
    main()
