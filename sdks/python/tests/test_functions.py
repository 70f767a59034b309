"""The many kinds of callable that are tools, and what they may do to their process."""

from __future__ import annotations

import asyncio
import functools
import os
import subprocess
import sys
import threading
from collections.abc import AsyncIterator, Iterator
from typing import TYPE_CHECKING, Any

import pytest

import crane

pytestmark = pytest.mark.interpreter

if TYPE_CHECKING:
    from decimal import Decimal

worker = crane.Worker()
ONCE_MORE = {"max_attempts": 2, "initial": "1ms"}


@worker.tool
def pages(ctx: crane.Context) -> Iterator[str]:
    yield threading.current_thread().name
    if ctx.attempt == 1:
        raise crane.Transient("later")


@worker.tool
async def stream(ctx: crane.Context) -> AsyncIterator[int]:
    yield ctx.attempt
    if ctx.attempt == 1:
        raise crane.Transient("later")


@worker.tool
async def lazy() -> Iterator[str]:
    return (threading.current_thread().name for _ in "a")


@worker.tool
async def leave(how: str) -> None:
    async def end() -> None:
        sys.exit(2)

    await (asyncio.gather(end()) if how == "gather" else asyncio.wait_for(asyncio.create_task(end()), 100))


@pytest.fixture(scope="module")
def client() -> Iterator[crane.sync.Client]:
    with crane.testing.server(worker) as server, server.client() as client:
        yield client


def test_collects_generators_with_errors_as_usual(client: crane.sync.Client):
    for tool, result in ((pages, ["crane-tool"]), (stream, [2]), (lazy, ["crane-tool"])):
        assert client.wait(client.submit([tool.step("a").options(retry=ONCE_MORE)])).result == result


def test_fails_only_the_attempt_when_a_task_exits(client: crane.sync.Client):
    for how in ("gather", "task"):
        run = client.wait(client.submit([leave.step("a", how=how).options(retry=ONCE_MORE)]))
        assert ("SystemExit: 2" in str(run.error), run.execution_log[0].attempts) == (True, 2)


CHILDREN = """
import asyncio, multiprocessing, os, signal, sys, time
import crane

worker = crane.Worker()
fork = multiprocessing.get_context("fork")

def end_children():
    codes = []
    for _ in range(10):
        child = fork.Process(target=time.sleep, args=[1000], daemon=True)
        child.start()
        child.terminate()
        child.join(20)
        child.kill()
        codes.append(child.exitcode)
        if child.exitcode is None:
            return codes
    with fork.Pool(2) as pool:
        return [*set(codes), *pool.map(abs, [1, -2])]

async def on_the_loop():
    return end_children()

async def embedded():
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, worker.stop)
    await worker.serve()

worker.tool(end_children)
worker.tool(on_the_loop)
worker.run() if sys.argv[1] == "run" else asyncio.run(embedded())
"""


@pytest.mark.parametrize("start", ["run", "serve"])
def test_keeps_serving_when_children_get_signals(client: crane.sync.Client, start: str):
    setup = "import logging; logging.basicConfig(level='INFO')"
    with subprocess.Popen(
        [sys.executable, "-c", setup + CHILDREN, start], stderr=subprocess.PIPE, text=True
    ) as process:
        try:
            assert any("serving" in line for line in process.stderr or ())
            for tool in ("end_children", "on_the_loop"):
                run = client.wait(client.submit([{"id": "a", "tool": tool, "input": {}}]))
                assert run.result == [-15, 1, 2]
            assert process.poll() is None
            process.terminate()
            assert process.wait() == 0
        finally:
            process.kill()


def test_names_the_bound_method_when_a_method_is_decorated():
    own = crane.Worker()
    with pytest.warns(UserWarning, match=r"worker\.tool\(shop\.find\)") as warned:

        class Shop:
            @own.tool(idempotent=False)
            def find(self, id: int) -> int:
                return id + 1

    shop: Any = Shop()
    assert os.path.samefile(warned.pop(UserWarning).filename, __file__)
    assert own.tools["find"].declaration["input_schema"]["required"] == ["id"]
    with pytest.raises(crane.Permanent, match=r"worker\.tool\(shop\.find\)"):
        crane.testing.call(own.tools["find"], id=1)
    assert shop.find(1) == 2
    own.tool(shop.find)
    assert crane.testing.call(own.tools["find"], id=1) == 2
    assert own.tools["find"].declaration["idempotent"] is False


def test_accepts_partials_and_callable_objects():
    def find(database: threading.Event, id: int, *, lock: threading.Event) -> int:
        """Finds a row."""
        return id

    class Doubler:
        """Doubles a number."""

        async def __call__(self, id: int) -> int:
            return 2 * id

    own = crane.Worker()
    partial = own.tool(functools.partial(find, threading.Event(), lock=threading.Event()))
    doubler = own.tool(Doubler(), name="double")
    for tool, name, description in ((partial, "find", "Finds a row."), (doubler, "double", "Doubles a number.")):
        assert (tool.name, tool.declaration["description"]) == (name, description)
        assert tool.declaration["input_schema"]["properties"] == {"id": {"title": "Id", "type": "integer"}}
    assert (crane.testing.call(partial, id=2), asyncio.run(crane.testing.call(doubler, id=2))) == (2, 4)


def test_goes_without_output_schema_when_its_type_is_not_imported():
    def price(id: int) -> Decimal: ...

    def pay(amount: Decimal) -> None: ...

    declaration = crane.Worker().tool(price).declaration
    assert "output_schema" not in declaration
    assert declaration["input_schema"]["properties"]["id"]["type"] == "integer"
    with pytest.raises(TypeError, match='parameter "amount" of tool "pay".*Decimal'):
        crane.Worker().tool(pay)


def test_names_serve_when_run_is_called_in_a_loop():
    async def main() -> None:
        worker.run()

    with pytest.raises(RuntimeError, match=r"await worker\.serve\(\)"):
        asyncio.run(main())
