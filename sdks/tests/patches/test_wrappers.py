"""A patched function takes what it took before, and a patch that does not fit is left out."""

import asyncio
import http.client
import inspect
import pickle
import socket
import subprocess
import sys
import threading
import warnings
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from unittest import mock

import aiohttp
import httpx
import pytest
import requests
import uvloop
from kit import Response
from kit.web_server import Server

import crane
from crane._patches.wrap import Wrapper

pytestmark = pytest.mark.interpreter


async def call_by_keywords(url: str) -> list[object]:
    loop, seen, port = asyncio.get_running_loop(), list[object](), int(url.rpartition(":")[2])
    seen.append(await loop.create_task(coro=asyncio.sleep(0, "task"), name="named"))
    first, second = asyncio.Event(), asyncio.Event()
    loop.call_soon(callback=lambda: seen.append("soon"))
    loop.call_at(when=loop.time() + 0.001, callback=first.set)
    loop.call_later(delay=0.001, callback=second.set, context=None)
    await asyncio.gather(first.wait(), second.wait())
    transport, _ = await loop.create_connection(protocol_factory=asyncio.Protocol, host="127.0.0.1", port=port)
    transport.close()
    socket.create_connection(address=("127.0.0.1", port), timeout=30).close()
    http.client.HTTPConnection("127.0.0.1", port).putrequest(method="GET", url="/", skip_host=True)
    threading.Thread.start(self=threading.Thread())
    with ThreadPoolExecutor() as pool:
        seen.append(pool.submit(dict[str, int], self=1, fn=2, pool=3, original=4).result())
    seen.append(hasattr(requests.Session().get_adapter(url=url), "send"))
    client: Any = httpx.Client(verify=False)
    seen.append(hasattr(client._transport_for_url(url=httpx.URL(url)), "handle_request"))
    session: Any
    async with aiohttp.ClientSession() as session:
        seen.append((await session._request(method="GET", str_or_url=url)).status)  # pyright: ignore
    with pytest.raises(TypeError, match="create_task"):
        loop.create_task()  # pyright: ignore
    return seen


@pytest.mark.parametrize("loops", [asyncio, uvloop], ids=["asyncio", "uvloop"])
def test_targets_take_their_keywords_inside_and_outside_of_workflows(loops: Any):
    worker = crane.Worker()
    flow = worker.workflow(call_by_keywords, quiet=["unrecorded_io"])
    expected: list[object] = ["task", "soon", {"self": 1, "fn": 2, "pool": 3, "original": 4}, True, True, 200]

    async def main(url: str) -> None:
        async with worker.running():
            assert await call_by_keywords(url) == await flow.run_async(url) == expected

    crane.instrument()
    with crane.testing.server(), Server(lambda _: Response(200, b"")) as site:
        loops.run(main(site.url))


class Library:
    async def fetch(self, url: str, retries: int = 3) -> object:
        """Fetches."""
        return url, retries

    def old(self) -> None:
        warnings.warn("old", stacklevel=2)


def tagging(original: Any, library: Any, address: str, /, *args: Any, **kwargs: Any) -> Any:
    return original(library, f"{address}!", *args, **kwargs)


def failing(library: object, /) -> None:
    raise AttributeError


def test_wrapper_looks_like_its_original_and_leaves_no_frame():
    plain = Library.fetch
    wrappers = [Wrapper(Library, "fetch", tagging, True, bool), Wrapper(Library, "old", failing, False, bool)]
    assert inspect.iscoroutinefunction(Library().fetch) and inspect.signature(Library.fetch) == inspect.signature(plain)
    assert (Library.fetch.__doc__, pickle.loads(pickle.dumps(Library.fetch))) == ("Fetches.", Library.fetch)
    with mock.patch.object(Library, "fetch", autospec=True, return_value=1):
        assert asyncio.run(Library().fetch("a")) == 1
    assert asyncio.run(Library().fetch("a")) == ("a", 3)
    with pytest.warns(UserWarning) as caught:
        Library().old()
    assert caught.pop(UserWarning).filename == __file__
    for wrapper in wrappers:
        wrapper.remove()
    assert Library.fetch is plain


def test_hook_gets_a_renamed_keyword_and_cannot_fail_a_call_that_it_only_watches():
    class Own(Library): ...

    Wrapper(Own, "fetch", tagging, True, lambda: True)
    Wrapper(Own, "old", failing, False, lambda: True)
    assert asyncio.run(Own().fetch(retries=1, url="a")) == ("a!", 1)
    with pytest.warns(UserWarning):
        Own().old()


def test_removal_spares_the_patch_of_another_library():
    plain, wrapper = Library.fetch, Wrapper(Library, "fetch", tagging, True, lambda: True)
    with mock.patch.object(Library, "fetch", autospec=True, side_effect=wrapper) as theirs:
        wrapper.remove()
        assert (asyncio.run(Library().fetch("a")), theirs.call_count) == (("a", 3), 1)
    Wrapper(Library, "fetch", tagging, True, bool).remove()
    assert Library.fetch is plain


def test_wrapper_keeps_what_is_special_about_its_original():
    hint = "Unknown" if sys.version_info >= (3, 14) else "'Unknown'"
    names: dict[str, Any] = {"mock": mock}
    exec(f"class Own:\n  spy = mock.Mock()\n  def fetch(self, url: {hint} = 'a'): return url", names)
    own = names["Own"]
    Wrapper(own, "fetch", tagging, True, bool)
    Wrapper(own, "spy", failing, False, bool)
    with mock.patch.object(own.fetch, "__defaults__", ("b",)):
        assert own().fetch() == "b"
    own().spy("c")
    assert (own().fetch(), own.spy.call_args) == ("a", mock.call("c"))


def test_worker_renews_a_patch_that_another_library_has_dropped():
    crane.instrument()
    ThreadPoolExecutor.submit = inspect.unwrap(ThreadPoolExecutor.submit)
    (worker := crane.Worker()).workflow(call_by_keywords)
    with crane.testing.server(worker):
        assert type(vars(ThreadPoolExecutor)["submit"]) is Wrapper


PROGRAM = """
import importlib, sys, warnings
import crane

module, when = sys.argv[1:]
warnings.simplefilter("ignore")
if when != "inside":
    importlib.import_module(module)
if when != "uninstrumented":
    crane.instrument()

@crane.workflow
def hello() -> str:
    importlib.import_module(module)
    return "hello"

with crane.testing.server():
    run = hello.start()
    print(run.result(), *(one.kind for one in run.get().warnings or ()))
"""
REORDERED = "class ClientSession:\n  async def call_tool(self, server, name): ..."


@pytest.mark.parametrize(
    ("module", "source", "when", "warning"),
    [
        ("langgraph.checkpoint.memory", "class OtherSaver: ...", "before", ""),
        ("httpx", "class Client: ...", "uninstrumented", ""),
        ("httpx", "class Client:\n  def _transport_for_url(self): ...", "before", " unrecorded_io"),
        ("mcp.client.session", REORDERED, "inside", " unrecorded_io"),
    ],
)
def test_patch_that_does_not_fit_is_skipped(tmp_path: Path, module: str, source: str, when: str, warning: str):
    (package := tmp_path.joinpath(*module.split("."))).mkdir(parents=True)
    (package / "__init__.py").write_text(source)
    ended = subprocess.run([sys.executable, "-c", PROGRAM, module, when], cwd=tmp_path, capture_output=True, text=True)
    assert ended.stdout == f"hello{warning}\n", ended.stderr
    assert f"patch of {module}." in ended.stderr and "is skipped" in ended.stderr
