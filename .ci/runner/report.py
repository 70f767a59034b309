"""Gives the steps their environment, runs them, and prints their logs and times."""

import os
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


def prepare_environment() -> None:
    """Leaves a developer's build as it is."""
    os.environ.update(
        CARGO_TARGET_DIR=str(TARGET),
        CARGO_TERM_COLOR="never",
        PROGRAM=str(TARGET / "debug/crane"),
        RELEASE_PROGRAM=str(TARGET / "release/crane"),
        AXE_CORE=str(Path.home() / ".cache/crane-ci/axe-core-4.14.1/node_modules/axe-core/axe.min.js"),
        CRANE_REQUIRE_ALL="1",
        # Thousands of short processes would each have huge pages cleared for them.
        MIMALLOC_ALLOW_THP="0",
    )
    if os.environ.get("CI"):
        # That clone is built only once, so the gigabytes of incremental results would never be read.
        os.environ.setdefault("CARGO_INCREMENTAL", "0")
    # The same cases each time, so that a failure can be repeated. `cargo test` alone draws new ones.
    os.environ.setdefault("CRANE_SEED", "1")
    os.environ.setdefault("PROPTEST_RNG_SEED", "1")
    # Tests wait for half of their time.
    for threads in ("RUST_TEST_THREADS", "NEXTEST_TEST_THREADS"):
        os.environ.setdefault(threads, str(len(os.sched_getaffinity(0)) + 1))
    # Each start of Python would compile its libraries again.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)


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
    for result in failed:
        if result.log:
            print(f"== the end of {result.step.name}", *result.log.splitlines()[-LAST_LINES:], sep="\n")
    print(f"\n{'step':22}{'seconds':>8}{'usual':>8}{'processor':>11}  result")
    for result in ordered:
        times = f"{result.seconds:8.0f}{result.step.seconds:8}{result.processor_seconds:11.0f}"
        print(f"{result.step.name:22}{times}  {result.fault or 'passed'}")
    processor = sum(result.processor_seconds for result in ordered)
    print(f"{'all':22}{time.monotonic() - began:8.0f}{'':8}{processor:11.0f}")
    print(f"steps: {len(ordered) - len(failed)} passed, {len(failed)} failed")
    return not failed
