"""Each patch does its job with the installed version of its library, in workflows that are replayed after each call."""

import asyncio
import importlib
import os
import sys
from types import SimpleNamespace
from typing import TypedDict

import pytest
from kit.model import Model

import crane
from crane._patches import install
from patches.test_process import problems

pytestmark = pytest.mark.filterwarnings("ignore::crane.ReplayWarning")
os.environ.update(LITELLM_LOCAL_MODEL_COST_MAP="True", OPENAI_API_KEY="none")

QUESTION = {"model": "m", "messages": [{"role": "user", "content": "?"}]}
MCP_SERVER = """
import mcp.server, sys
server = (getattr(mcp.server, "MCPServer", None) or mcp.server.FastMCP)("bank")

@server.tool()
def pay(cents: int) -> str:
    print(cents, file=open(sys.argv[1], "a"), flush=True)
    return "paid"

server.run()
"""


@crane.step
async def pause():
    pass


@pytest.fixture(scope="module")
def lab():
    worker, lab = crane.Worker(), SimpleNamespace()

    @worker.workflow(lease=300)
    async def flow():
        lab.attempts += 1
        result = await lab.program()
        await pause()
        return result

    def run(program):
        """The result, the number of requests that the model has got, and the kinds of the warnings."""
        lab.program, lab.attempts = program, 0
        model.requests.clear()
        result = (handle := flow.start()).result()
        assert lab.attempts > 1 and not install._skipped
        return result, len(model.requests), [one.kind for one in handle.get().warnings or ()]

    crane.instrument()
    with Model(lambda _: "yes") as model, crane.testing.server(worker, config=model.config(), replay=True):
        lab.run, lab.base, lab.url = run, f"{model.url}/v1", f"{model.url}/v1/chat/completions"
        yield lab


def said(answer):
    return answer["choices"][0]["message"]["content"]


def test_process_has_exactly_the_changes_of_the_table():
    assert problems("uvloop") == []


@pytest.mark.parametrize("name", os.environ["HTTP_CLIENTS"].split())
def test_http_client(lab, name):
    library = importlib.import_module(name)

    async def blocking():
        return said((await asyncio.to_thread(library.post, lab.url, json=QUESTION)).json())

    async def awaiting():
        async with (library.ClientSession if name == "aiohttp" else library.AsyncClient)() as client:
            answer = (await client.post(lab.url, json=QUESTION)).json()
            return said(await answer if name == "aiohttp" else answer)

    for program in {"aiohttp": [awaiting], "requests": [blocking]}.get(name, [blocking, awaiting]):
        assert lab.run(program) == ("yes", 1, [])


def test_mcp(lab, tmp_path):
    import mcp

    async def program():
        command = mcp.StdioServerParameters(command=sys.executable, args=["-c", MCP_SERVER, str(tmp_path / "paid")])
        async with mcp.stdio_client(command, sys.__stderr__) as streams, mcp.ClientSession(*streams) as session:
            await session.initialize()
            return (await session.call_tool(name="pay", arguments={"cents": 5})).content[0].text

    assert lab.run(program) == ("paid", 0, [])
    assert (tmp_path / "paid").read_text() == "5\n"


def test_langgraph(lab):
    from langgraph.checkpoint.memory import InMemorySaver
    from langgraph.graph import StateGraph
    from langgraph.store.memory import InMemoryStore

    class State(TypedDict):
        n: int

    graph, lasting = StateGraph(State).add_node("add", lambda state: {"n": 2}).set_entry_point("add"), InMemorySaver()

    async def invoke(saver):
        return await graph.compile(saver).ainvoke({"n": 1}, {"configurable": {"thread_id": "a"}})

    async def store():
        own = InMemoryStore()
        crane.step(lambda: own.put(("a",), "b", {}), name="put")()

    assert lab.run(lambda: invoke(InMemorySaver())) == ({"n": 2}, 0, [])
    assert lab.run(lambda: invoke(lasting)) == ({"n": 2}, 0, ["unrecorded_io"])
    assert lab.run(store) == (None, 0, ["unrecorded_change"])


def test_openai_agents(lab):
    from unittest.mock import Mock

    import agents
    import openai

    agents.set_trace_processors([processor := Mock()])
    agent = agents.Agent("a", model=agents.OpenAIChatCompletionsModel("m", openai.AsyncOpenAI(base_url=lab.base)))

    async def program():
        return (await agents.Runner.run(agent, "?")).final_output

    assert lab.run(program) == ("yes", 1, [])
    assert (processor.on_trace_start.call_count, processor.on_trace_end.call_count) == (1, 1)


def test_dspy(lab):
    import dspy

    dspy.configure_cache(enable_disk_cache=False)
    model = dspy.LM("openai/m", api_base=lab.base)

    async def program():
        return [await model.acall("first"), await asyncio.to_thread(model, "second")]

    assert lab.run(program) == ([["yes"], ["yes"]], 2, [])


def test_django(lab, tmp_path):
    from django.conf import settings
    from django.db import connections, transaction

    settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": tmp_path / "db"}})
    used = []

    @crane.step
    def query():
        with transaction.atomic():
            used.append(connections["default"])
            return used[0].connection is not None

    assert lab.run(lambda: crane.current().call(query)) == (True, 0, [])
    assert [one.connection for one in used] == [None]
