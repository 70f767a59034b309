"""A run that starts right after a reload meets the new input schema, however late the worker sends the old one."""

import asyncio
import threading
import uuid
from typing import Any

import pytest

import crane
from crane._http.nodes import Nodes
from crane._worker import runs
from crane._worker.service import Service, renew

CELL = "@worker.workflow\ndef quote(field{0}: int) -> int: return {0}"


class Delay:
    """Holds up the worker until `start` waits for it, or else until just before `start` submits its run."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, point: str) -> None:
        self.is_held, released, declared, submitted = (threading.Event() for _ in range(4))
        declare, request, submit = vars(Service)["_declare"], Nodes.request, vars(runs.Launch)["_submit"]
        under_way = runs.declarations_under_way

        def hold(reached: str) -> None:
            if reached == point:
                self.is_held.set()
                assert released.wait(100)

        def late_declare(*args: Any) -> Any:
            # The next round would mend a stale declaration.
            assert not declared.is_set() or submitted.wait(100)
            hold("before the request")
            try:
                return declare(*args)
            finally:
                declared.set()

        def late_request(nodes: Nodes, method: str, *args: Any, **kwargs: Any) -> Any:
            if method == "PUT":
                hold("in the request")
            return request(nodes, method, *args, **kwargs)

        def release_if_awaited(worker: crane.Worker) -> Any:
            if futures := under_way(worker):
                released.set()
            return futures

        async def late_submit(*args: Any) -> Any:
            released.set()
            assert declared.wait(100)
            try:
                return await submit(*args)
            finally:
                submitted.set()

        monkeypatch.setattr(Service, "_declare", late_declare)
        monkeypatch.setattr(Nodes, "request", late_request)
        monkeypatch.setattr(runs, "declarations_under_way", release_if_awaited)
        monkeypatch.setattr(runs.Launch, "_submit", late_submit)


@pytest.mark.parametrize("blocks_loop", [False, True])
@pytest.mark.parametrize("point", ["before the request", "in the request"])
def test_old_declaration_does_not_overtake_new_one(monkeypatch: pytest.MonkeyPatch, point: str, blocks_loop: bool):
    worker, module = crane.Worker(), uuid.uuid4().hex

    def define(version: int) -> Any:
        cell: dict[str, Any] = {"__name__": module, "worker": worker}
        exec(CELL.format(version), cell)
        return cell["quote"]

    async def main() -> int:
        define(1)
        async with worker.running():
            delay = Delay(monkeypatch, point)
            renew(worker)
            assert await asyncio.to_thread(delay.is_held.wait, 100)
            quote = define(2)
            run = quote.start(1) if blocks_loop else await asyncio.to_thread(quote.start, 1)
            return await asyncio.to_thread(run.result)

    with crane.testing.server():
        assert asyncio.run(main()) == 2
