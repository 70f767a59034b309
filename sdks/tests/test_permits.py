"""What a worker's calls hold under a cap."""

import asyncio
import json
import time
from contextlib import closing
from http.client import HTTPConnection

from kit import eventually

import crane
from harness import Harness


def put_cap(server: crane.testing.Server, on: list[str], parallel: int) -> None:
    with closing(HTTPConnection(server.url.removeprefix("http://"))) as connection:
        body = json.dumps({"on": on, "parallel": parallel})
        connection.request("PUT", "/api/v1/caps/narrow", body, {"content-type": "application/json"})
        assert connection.getresponse().status < 300


def test_keeps_permit_until_overdue_tool_returns(system: Harness):
    put_cap(system.server, ["stubborn", "repeat"], 1)
    worker = system.worker()
    hung = system.submit("stubborn", timeout="3s", retry={"max_attempts": 1})
    worker.expect("started")
    worker.expect("cancelled")
    assert system.error_kind(hung) == "timeout"
    later = system.submit("repeat", {"text": "x"})

    def is_decided() -> bool:
        run = system.client.get(later)
        return run.status == "completed" or bool(run.waiting_for and "narrow" in (run.waiting_for.text or ""))

    eventually(is_decided)
    # Long enough for the worker to have polled without the task, if it did so.
    time.sleep(0.5)
    worker.open_gate()
    worker.expect("returned")
    worker.expect("started")
    assert system.result(later) == "x"


def test_starts_steps_of_workflows_as_their_cap_allows():
    worker = crane.Worker()
    running: set[int] = set()
    peaks: list[int] = []
    have_overlapped = asyncio.Event()

    @crane.step(idempotent=False)
    async def pay(number: int) -> int:
        running.add(number)
        peaks.append(len(running))
        if len(running) > 2:
            have_overlapped.set()
        await have_overlapped.wait()
        await asyncio.sleep(0.05)
        running.remove(number)
        return number

    @worker.workflow
    async def payroll(first: int) -> int:
        return sum(await asyncio.gather(*(pay(first + offset) for offset in range(6))))

    with crane.testing.server(worker) as server, server.client() as client:
        # The control: without the cap, the steps overlap.
        assert payroll.run(0) == 15
        assert max(peaks) > 2
        peaks.clear()
        put_cap(server, ["pay"], 2)
        runs = [payroll.start(first) for first in (0, 10)]
        assert [client.wait(run.run_id).result for run in runs] == [15, 75]
        assert len(peaks) == 12
        assert max(peaks) <= 2
