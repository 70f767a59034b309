"""The default worker, modules that are executed again, `around_step`, and stubs."""

import asyncio
import copy
import importlib
import logging
import os
import re
import subprocess
import sys
import threading
import uuid
from collections.abc import AsyncGenerator, Callable, Generator, Iterator
from contextlib import asynccontextmanager, contextmanager, nullcontext, suppress
from pathlib import Path
from typing import Any, cast
from unittest.mock import Mock

import pytest

import crane
from crane._discovery.workers import unregister
from crane._worker import service
from crane._worker.service import service_of

Execute = Callable[..., dict[str, Any]]

SHOP = """
import crane

@crane.step
def greet(name: str) -> str:
    return f"v1 {name}"

@crane.tool
def price() -> str:
    return "v1"

@crane.workflow
def hello(name: str) -> list[str]:
    return ["v1", greet(name), price()]
"""
EXPLICIT = re.sub("crane(?=.workflow|.tool)", "worker", SHOP).replace("crane\n", "crane\nworker = crane.Worker()\n")


@pytest.fixture(autouse=True)
def unused_default_worker() -> Iterator[None]:
    worker = crane.configure()
    before = dict(vars(worker))
    yield
    vars(worker).update(before, tools={}, workflows={})
    unregister(worker)


@pytest.fixture
def execute(request: pytest.FixtureRequest) -> Execute:
    """Executes a module, whose name no other test has."""

    def execute(source: str, name: str = "shop", **members: object) -> dict[str, Any]:
        module: dict[str, Any] = {"__name__": f"{name}_{id(request)}_{os.environ['PYTEST_CURRENT_TEST']}", **members}
        exec(source, module)
        return module

    return execute


def script(folder: Path, source: str) -> subprocess.CompletedProcess[str]:
    (folder / "app.py").write_text(source)
    return subprocess.run([sys.executable, "app.py"], cwd=folder, capture_output=True, text=True, check=True)


def test_configures_after_definitions_and_keeps_other_settings(execute: Execute):
    crane.configure(slots=3)
    execute(SHOP)
    worker = crane.configure(name="shop")
    assert (worker.slots, worker.label, [*worker.tools, *worker.workflows]) == (3, "shop", ["price", "hello"])
    with pytest.raises(ValueError, match="invalid slots 0"):
        crane.configure(slots=0, name="other")
    with pytest.raises(TypeError, match='unknown option "slot" of crane.configure'):
        crane.configure(slot=1)  # pyright: ignore[reportCallIssue]
    assert (worker.slots, worker.label) == (3, "shop")


def test_checks_settings():
    invalid: dict[str, list[Any]] = {"grace": ["x", None], "slots": [2.5, "4", None], "name": [3], "server": [3]}
    for setting, values in invalid.items():
        for value in values:
            with pytest.raises(ValueError, match=f"invalid {setting} {value!r}"):
                crane.configure(**{setting: value})
    assert crane.configure(grace="10s").grace == 10
    released: dict[str, Any] = {"name": uuid.uuid4(), "slots": True, "grace": -1}
    with pytest.warns(UserWarning, match="no time to finish"):
        crane.Worker(**released)


@pytest.mark.parametrize("source", [SHOP, EXPLICIT], ids=["default", "new worker"])
def test_serves_only_new_code_when_module_is_executed_again(execute: Execute, source: str):
    first = execute(source)
    with crane.testing.server(*filter(None, [first.get("worker")])):
        assert first["hello"].run("a") == ["v1", "v1 a", "v1"]
        second = execute(source.replace("v1", "v2").replace("hello(name: str", "hello(name: str, more: int = 0"))
        assert first["hello"].start("a", more=1).result() == ["v2", "v2 a", "v2"]
        assert second["hello"].run("a") == ["v2", "v2 a", "v2"]


def test_replaces_steps_that_other_modules_have_imported(execute: Execute):
    greet = execute(SHOP)["greet"]
    source = "import crane\n@crane.workflow\ndef other() -> str: return labelled('a')"
    other = execute(source, "other", labelled=greet.options(name="label"))["other"]
    execute(SHOP.replace("v1", "v2"))
    assert greet("a") == "v2 a"
    execute(SHOP.replace("v1", "v3").replace("@crane.step", "@crane.step(approve=True)"))
    with crane.testing.server() as server:
        run = other.start()
        assert "label" in server.question(run).step
        server.approve(run)
        assert run.result() == "v3 a"


def test_refuses_other_definitions_with_taken_name(execute: Execute):
    execute(SHOP)
    renamed = SHOP.replace("@crane.tool", "@crane.tool(name='price')").replace("def price", "def cost")
    for source, module in [(SHOP + SHOP, "shop"), (SHOP, "other"), (renamed, "shop")]:
        with pytest.raises(ValueError, match='duplicate tool "price"'):
            execute(source, module)
    with pytest.raises(ValueError, match="price at <string>:8 has this one.*renamed.*restart"):
        execute(renamed)


@pytest.mark.parametrize("source", [SHOP, EXPLICIT], ids=["default", "new worker"])
def test_drops_what_reloaded_module_no_longer_defines(source: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(sys, "path", [str(tmp_path), *sys.path])
    (file := tmp_path / f"shop_{uuid.uuid4().hex}.py").write_text(source)
    module = importlib.import_module(file.stem)
    worker = vars(module).get("worker") or crane.configure()
    # Like a cell, this only adds.
    exec("@crane.tool\ndef added() -> None: ...", vars(module))
    assert [*worker.workflows] == ["hello"]
    with crane.testing.server(worker):
        file.write_text(source.replace("def hello", "def welcome"))
        importlib.reload(module)
        assert [*worker.tools] == ["price"] and "hello" not in worker.workflows
        assert module.welcome.run("a") == ["v1", "v1 a", "v1"]


def test_applies_changes_before_next_session_begins(execute: Execute, monkeypatch: pytest.MonkeyPatch):
    source = """
import crane

@crane.workflow
def order(ctx: crane.sync.Flow) -> str:
    ctx.approve("Go?")
    crane.step(lambda: 1, name='one')()
    return "v1"
"""
    order, around = execute(source)["order"], Mock(return_value=nullcontext())
    with crane.testing.server() as server, server.client() as client:
        server.question(run := order.start())
        monkeypatch.setattr(service, "_SETTLING_SECONDS", 2)
        execute(source.replace("v1", "v2"))
        crane.configure(around_step=lambda: around())
        server.approve(run)
        assert (client.wait(run).result, around.call_count) == ("v2", 1)


def test_keeps_workers_of_one_execution_apart(execute: Execute):
    source = """
import crane

def make(text):
    worker = crane.Worker()

    @worker.tool
    def price() -> str:
        return text

    return worker

workers = [make("v1 a"), make("v1 b")]
"""
    first = execute(source)["workers"]
    assert [worker.tools["price"]() for worker in first] == ["v1 a", "v1 b"]
    second = execute(source.replace("v1", "v2"))["workers"]
    assert [worker.tools["price"]() for worker in first + second] == ["v2 a", "v2 b"] * 2
    assert copy.deepcopy(first[0].tools["price"].made).identity


def test_lets_running_step_finish_when_definitions_change(execute: Execute):
    source = """
import crane

@crane.step(idempotent=False)
def charge() -> str:
    has_begun.set()
    may_end.wait()
    return "charged by v1"

@crane.workflow
def order(ctx: crane.sync.Flow) -> list[str]:
    return [charge(), ctx.signal("go", str), "v1"]
"""
    events = {"has_begun": threading.Event(), "may_end": threading.Event()}
    order = execute(source, **events)["order"]
    # The kit's workers have no grace, so a mere restart would lose the step.
    with crane.testing.server():
        run = order.start()
        events["has_begun"].wait()
        execute(source.replace("v1", "v2"), **events)
        assert execute(SHOP, "later")["hello"].run("a")[0] == "v1"
        events["may_end"].set()
        with crane.sync.Client() as client:
            next(event for event in client.events(run) if event.type == "step_completed")
        run.signal("go", "gone")
        assert run.result()[:2] == ["charged by v1", "gone"]


def test_recovers_when_refused_definition_is_corrected(execute: Execute):
    execute(SHOP)
    with crane.testing.server():
        with pytest.raises(crane.ApiError):
            execute(SHOP.replace("@crane.workflow", "@crane.workflow(schedule='never')"))["hello"].run("a")
        assert execute(SHOP.replace("v1", "v2"))["hello"].run("a")[0] == "v2"


def test_serves_on_callers_loop_only_with_async_with(execute: Execute):
    source = "import asyncio, crane\n@crane.workflow\nasync def where() -> int: return id(asyncio.get_running_loop())"

    async def main() -> list[bool]:
        loops: list[int] = []
        async with crane.testing.server():
            async with crane.running():
                where = execute(source)["where"]
                loops.append(await where.run_async())
            with crane.running():
                loops.append(where.run())
            first, second = crane.running(), crane.running()
            first.stop()
            loops.append(where.start().result())
            second.stop()
            assert not service_of(crane.configure())
            with pytest.raises(RuntimeError, match="use crane.running"):
                crane.serve()
        return [loop == id(asyncio.get_running_loop()) for loop in loops]

    assert asyncio.run(main()) == [True, False, False]


def test_finishes_running_step_when_process_ends(tmp_path: Path):
    source = """
import asyncio, atexit, threading, time, crane
has_begun = threading.Event()

@crane.step(idempotent=False)
async def charge() -> None:
    has_begun.set()
    await asyncio.sleep(0.5)
    await asyncio.to_thread(print, "charged")

@crane.workflow
async def order() -> None:
    await charge()

crane.running()
order.start()
has_begun.wait()
"""
    assert script(tmp_path, source).stdout == "charged\n"


def test_serves_in_fork_only_when_that_asks(tmp_path: Path):
    source = """
import os, sys, crane

@crane.workflow
def process() -> int:
    return os.getpid()

parent = crane.running()
from_parent, to_child = os.pipe()
from_child, to_parent = os.pipe()
if not os.fork():
    with crane.sync.Client() as client:
        print(client.wait(process.start()).result == os.getppid())
        os.write(to_parent, b".")
        os.read(from_parent, 1)
        crane.running()
        print(client.wait(process.start()).result == os.getpid())
    sys.exit()
os.close(to_parent)
os.read(from_child, 1)
parent.stop()
os.write(to_child, b".")
assert os.wait()[1] == 0
"""
    assert script(tmp_path, source).stdout == "True\nTrue\n"


def test_imports_nothing_in_the_background_where_a_fork_would_inherit_the_lock(tmp_path: Path):
    source = """
import sys, threading, crane

@crane.workflow
def hello() -> str:
    return "hello"

def report(event, arguments):
    if event == "import" and threading.current_thread() is not threading.main_thread():
        print(arguments[0])

sys.addaudithook(report)
crane.running()
print(hello.start().result())
"""
    assert script(tmp_path, source).stdout == "hello\n"


def test_lets_script_import_itself(tmp_path: Path):
    assert (
        script(tmp_path, f"{SHOP}\nif __name__ == '__main__': import app; print(hello.run('a')[1])").stdout == "v1 a\n"
    )


def test_prefers_script_to_its_copy_until_that_is_reloaded_or_has_lifespan(tmp_path: Path):
    source = """
import asyncio, importlib, crane

@crane.workflow
def where() -> str:
    return __name__

async def lifespan():
    async with crane.running():
        print(await where.run_async())

if __name__ == "__main__":
    import app
    print(where.run())
    THEN
"""
    for then in ("importlib.reload(app); print(where.run())", "asyncio.run(app.lifespan())"):
        assert script(tmp_path, source.replace("THEN", then)).stdout == "__main__\napp\n"


def test_serves_in_spawned_process_only_when_that_asks(tmp_path: Path):
    source = """
import multiprocessing, crane
crane.running()

def serves():
    print(bool(crane._worker.service.service_of(crane.configure())))

def child():
    serves()
    crane.running()
    serves()

if __name__ == "__main__":
    multiprocessing.get_context("spawn").Process(target=child).start()
"""
    assert script(tmp_path, source).stdout == "False\nTrue\n"


@pytest.mark.parametrize(("then", "warnings"), [("", 1), (".result()", 0)])
def test_warns_once_when_nothing_serves_started_run(tmp_path: Path, then: str, warnings: int):
    # The patience outlasts the script, so that a slow machine cannot cause the warning.
    patient = "crane._worker.unserved._PATIENCE_SECONDS = 600"
    said = script(tmp_path, f"{SHOP}\n{patient}\nhello.start('a')\nhello.start('b'){then}").stderr
    assert said.count('no process serves the workflow "hello"') == warnings


def test_points_to_wsl_on_windows(execute: Execute, monkeypatch: pytest.MonkeyPatch):
    hello = execute(SHOP)["hello"]
    monkeypatch.setattr(sys, "platform", "win32")
    with pytest.raises(crane.Error, match="embedded node.*WSL.*CRANE_SERVER"):
        hello.start("a")
    with pytest.raises(crane.Error, match="WSL"), crane.testing.server():
        pass


def place() -> object:
    return asyncio.current_task() if asyncio._get_running_loop() else threading.current_thread()  # pyright: ignore


def test_enters_around_step_where_each_step_and_tool_runs(caplog: pytest.LogCaptureFixture):
    caplog.set_level(logging.ERROR)
    inside: set[object] = set()
    raised: list[str] = []

    @contextmanager
    def around() -> Generator[None, None, None]:
        inside.add(place())
        try:
            yield
        except ValueError as error:
            raised.append(str(error))
            raise
        finally:
            inside.remove(place())

    def blocking() -> bool:
        return place() in inside

    async def awaiting() -> bool:
        await asyncio.sleep(0)
        return place() in inside

    @crane.step(retry={"max_attempts": 2, "initial": "1ms"})
    def failing() -> None:
        raise ValueError(f"attempt {crane.sync.current().attempt}")

    targets: list[Any] = [crane.step(blocking), crane.step(blocking, timeout=60), crane.step(awaiting)]
    targets += [crane.tool(blocking), crane.tool(awaiting)]

    @crane.workflow
    def everything(ctx: crane.sync.Flow) -> list[bool]:
        with pytest.raises(ValueError):
            failing()
        return [blocking(), *(ctx.call(target) for target in targets)]

    with crane.testing.server():
        assert everything.run() == [False] * 6
        crane.configure(around_step=around)
        assert everything.run() == [False, *[True] * 5]
    assert (inside, raised) == (set(), ["attempt 1", "attempt 2"])


def test_takes_async_around_step_only_for_async_steps():
    entered: list[None] = []

    @asynccontextmanager
    async def around() -> AsyncGenerator[None, None]:
        entered.append(None)
        yield

    @crane.step
    async def awaiting() -> int:
        return len(entered)

    @crane.workflow
    async def both(ctx: crane.Flow) -> None:
        assert await awaiting() == 1
        await ctx.call(crane.step(place))

    crane.configure(around_step=around)
    with crane.testing.server(), pytest.raises(crane.Permanent, match="around_step is async"):
        both.run()
    invalid: list[Any] = [around(), "text", divmod, undecorated, awaiting]
    for one in invalid:
        with pytest.raises(TypeError, match="invalid around_step"):
            crane.Worker(around_step=one)


def test_fails_step_whose_error_around_step_suppresses():
    @crane.step(retry=1)
    def blocking() -> None:
        raise ValueError("lost")

    @crane.step(retry=1)
    async def awaiting() -> None:
        raise ValueError("lost")

    @crane.workflow
    def both(ctx: crane.sync.Flow) -> None:
        for target in (blocking, awaiting):
            with pytest.raises(ValueError, match="lost"):
                ctx.call(cast(Any, target))

    crane.configure(around_step=suppress(ValueError))
    with crane.testing.server():
        both.run()


def undecorated() -> Iterator[None]:
    """It lacks @contextmanager."""
    yield


def test_stubs_are_recorded_and_end_with_block():
    class Bank:
        @crane.step
        def balance(self, account: str) -> str:
            return "real"

    @crane.step
    async def charge(cents: int) -> str:
        return "real"

    @crane.tool
    def mail(to: str) -> str:
        return "real"

    @crane.workflow
    async def order(ctx: crane.Flow) -> list[str]:
        return [await charge(1), await charge.options(name="tip")(2), Bank().balance("a"), await ctx.call(mail, "b")]

    stub = Mock(return_value="stub")
    with crane.testing.server(replay=True) as server:
        for target in (charge, Bank().balance, mail.options(timeout=9)):
            server.stub(target, stub)
        assert order.run() == ["stub"] * 4
        with pytest.raises(TypeError, match="cannot stub"):
            server.stub(place, stub)
        with pytest.raises(TypeError, match="invalid stub 3"):
            server.stub(mail, cast(Any, 3))
        with pytest.raises(TypeError, match="is async, but"):
            server.stub(mail, asyncio.sleep)
    assert [(*call.args, *call.kwargs.values()) for call in stub.call_args_list] == [(1,), (2,), ("a",), ("b",)]
    assert (asyncio.run(charge(1)), Bank().balance("a"), mail("b")) == ("real",) * 3


def test_stubs_apply_only_to_runs_of_their_server(execute: Execute):
    shop = execute(SHOP)
    with crane.testing.server():
        outer = crane.sync.Client()
        with outer, crane.testing.server() as server:
            server.stub(shop["greet"], Mock(return_value="stub"))
            server.stub(shop["price"], Mock(return_value="stub"))
            assert shop["hello"].run("a") == ["v1", "stub", "stub"]
            assert outer.wait(outer.submit(workflow="hello", input={"name": "a"})).result == ["v1", "v1 a", "v1"]


@pytest.mark.parametrize("source", [SHOP, EXPLICIT], ids=["default", "explicit"])
def test_stubs_outlast_new_execution_of_module(execute: Execute, source: str):
    shop = execute(source)
    with crane.testing.server(shop.get("worker", crane.configure())) as server:
        for name in ("greet", "price"):
            server.stub(shop[name], Mock(return_value="stub"))
        assert execute(source.replace("v1", "v2"))["hello"].run("a") == ["v2", "stub", "stub"]


def test_refuses_token_that_is_no_string_without_showing_it():
    with pytest.raises(ValueError, match=r"^invalid token of type bytes; use a string$"):
        crane.configure(token=cast(Any, b"secret"))
