"""Gives the steps their environment, runs them, and prints their logs and times."""

import os
import random
import re
import signal
import sys
import time
from pathlib import Path

from execution import Result, execute
from table import ROOT, Step

TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
LOGS = TARGET / "ci"
# Of a failed step's log, repeated at the end.
LAST_LINES = 60
# How Rust's harness, nextest, pytest, unittest and Node name a test that has failed.
FAILED_TEST = re.compile(
    r"(?m)^(?:test \S+ .*\.\.\. FAILED| +(?:FAIL|LEAK-FAIL|SIG[A-Z]+) \["
    r"|(?:FAILED|ERROR) \S+\.py|(?:FAIL|ERROR): test|\s*✖ .*ms\)).*"
)


def prepare_environment() -> None:
    """Leaves a developer's build as it is."""
    os.environ.update(
        CARGO_TARGET_DIR=str(TARGET),
        CARGO_TERM_COLOR="never",
        PROGRAM=str(TARGET / "debug/crane"),
        RELEASE_PROGRAM=str(TARGET / "release/crane"),
        # Thousands of short processes would each have huge pages cleared for them.
        MIMALLOC_ALLOW_THP="0",
    )
    # Tests wait for half of their time. `cargo test` has this number from .cargo/config.toml.
    os.environ.setdefault("NEXTEST_TEST_THREADS", "4")
    # Each start of Python would compile its libraries again.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)


def draw_seeds() -> None:
    """Gives the random tests new cases, and prints how to get the same ones again."""
    seed = os.environ.setdefault("CRANE_SEED", str(random.randrange(2, 1 << 32)))
    os.environ.setdefault("PROPTEST_RNG_SEED", seed)
    print(f"== to repeat these random cases, set CRANE_SEED={seed}", flush=True)


def run(steps: list[Step], logs: Path = LOGS) -> bool:
    """Returns whether every step has passed."""
    for ending in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(ending, lambda number, _: sys.exit(128 + number))
    began = time.monotonic()
    results: dict[str, Result] = {}
    for event in execute(steps, logs):
        now = f"{time.monotonic() - began:.0f} s"
        if isinstance(event, Step):
            print(f"== {event.name} starts at {now}; its log is {logs / event.name}.log", flush=True)
        else:
            results[event.step.name] = event
            print(f"== {event.step.name} ends at {now}: {event.fault or 'passed'}\n{event.log}", flush=True)
    ordered = [results[step.name] for step in steps]
    failed = [result for result in ordered if result.fault]
    print(f"\n{'step':22}{'seconds':>8}{'usual':>8}{'processor':>11}  result")
    for result in ordered:
        times = f"{result.seconds:8.0f}{result.step.seconds:8}{result.processor_seconds:11.0f}"
        print(f"{result.step.name:22}{times}  {result.fault or 'passed'}")
    processor = sum(result.processor_seconds for result in ordered)
    print(f"{'all':22}{time.monotonic() - began:8.0f}{'':8}{processor:11.0f}")
    # The failures come last, since a reader may get only the end of this output.
    for result in failed:
        if result.log:
            print(f"== the end of {result.step.name}", *result.log.splitlines()[-LAST_LINES:], sep="\n")
    for result in failed:
        for test in dict.fromkeys(FAILED_TEST.findall(result.log)):
            print(f"== {result.step.name}: {test.strip()}")
    print(f"steps: {len(ordered) - len(failed)} passed, {len(failed)} failed")
    return not failed
