"""Runs steps side by side, as far as their needs and the cores allow, and judges each by its exit code and its log."""

import contextlib
import os
import re
import signal
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from table import ROOT, Step

# The cores that the table's weights refer to. More steps at once would disturb the tests that depend on leases.
CORES = 2
# How pytest, Node and unittest report tests that did not run, and how those in Rust and shell do.
SKIP = re.compile(
    r"(?m)^=*\s*(\d+ \w+, )*\d+ (skipped|xfailed)\b.* in [\d.]+s.*"
    r"|^[ℹ#] (skipped|todo) [1-9].*"  # noqa: RUF001
    r"|^OK \(.*skipped=.*"
    r"|^\s*skipped: .*"
)


@dataclass(frozen=True)
class Result:
    """How a step has ended."""

    step: Step
    fault: str
    """Empty if it has passed."""
    log: str = ""
    seconds: float = 0
    processor_seconds: float = 0


@dataclass(frozen=True)
class _Job:
    step: Step
    process: subprocess.Popen[bytes]
    log: Path
    began: float


def _start(step: Step, logs: Path) -> _Job:
    log = logs / f"{step.name}.log"
    priority = [] if step.cores else ["chrt", "--idle", "0"]
    with log.open("wb") as output:
        process = subprocess.Popen(
            [*priority, "bash", "-euo", "pipefail", "-c", step.run],
            cwd=ROOT,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            process_group=0,
        )
    return _Job(step, process, log, time.monotonic())


def _descendants(pid: int) -> Iterator[int]:
    with contextlib.suppress(OSError):
        for children in Path(f"/proc/{pid}/task").glob("*/children"):
            for child in map(int, children.read_text().split()):
                yield child
                yield from _descendants(child)


def _stop(leader: int) -> None:
    """Ends the process group of a step, and the groups that `timeout` has made below it."""
    for pid in [-leader, *_descendants(leader)]:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGTERM)


def _finish(job: _Job, status: int, processor_seconds: float) -> Result:
    job.process.returncode = code = os.waitstatus_to_exitcode(status)
    _stop(job.process.pid)
    log = job.log.read_text(errors="replace")
    skip = SKIP.search(log)
    fault = f"failed with {code}" if code else f"skipped a test: {skip[0].strip()}" if skip else ""
    return Result(job.step, fault, log, time.monotonic() - job.began, processor_seconds)


def _has_room(step: Step, ahead: list[Step]) -> bool:
    if step.cores == 0:
        return all(other.cores for other in ahead)
    return sum(other.cores for other in ahead) + step.cores <= CORES


def execute(steps: list[Step], logs: Path) -> Iterator[Step | Result]:
    """Yields each step when it starts, and its result when it ends. A failure stops only the steps that need it."""
    logs.mkdir(parents=True, exist_ok=True)
    waiting = list(steps)
    jobs: dict[int, _Job] = {}
    faults: dict[str, str] = {}
    try:
        while True:
            # A step that waits for cores keeps them from the steps after it.
            ahead = [job.step for job in jobs.values()]
            for step in list(waiting):
                if failed := [need for need in step.needs if faults.get(need)]:
                    waiting.remove(step)
                    faults[step.name] = f"did not run, since it needs {failed[0]}"
                    yield Result(step, faults[step.name])
                elif faults.keys() >= set(step.needs):
                    if _has_room(step, ahead):
                        waiting.remove(step)
                        job = _start(step, logs)
                        jobs[job.process.pid] = job
                        yield step
                    ahead.append(step)
            if not jobs:
                break
            pid, status, usage = os.wait4(-1, 0)
            result = _finish(jobs.pop(pid), status, usage.ru_utime + usage.ru_stime)
            faults[result.step.name] = result.fault
            yield result
        for step in waiting:
            yield Result(step, "could not start")
    finally:
        for pid in jobs:
            _stop(pid)
        for job in jobs.values():
            job.process.wait()
