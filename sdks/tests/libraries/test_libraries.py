"""Each patch does its job with the installed version of its library, in workflows that are replayed after each call."""

import asyncio
import importlib
import os
import sys
import uuid
from datetime import datetime
from types import SimpleNamespace
from typing import TypedDict

import pytest
from kit import Postgres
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
        lab.messages = [one.message for one in handle.get().warnings or ()]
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


@pytest.fixture(scope="module")
def django(tmp_path_factory):
    import django
    from django.conf import settings

    database = {"ENGINE": "django.db.backends.sqlite3", "NAME": tmp_path_factory.mktemp("django") / "db"}
    settings.configure(DATABASES={"default": database})
    django.setup()


def test_django(lab, django):
    from django.db import connections, transaction

    used = []

    @crane.step
    def query():
        with transaction.atomic():
            used.append(connections["default"])
            return used[0].connection is not None

    assert lab.run(lambda: crane.current().call(query)) == (True, 0, [])
    assert [one.connection for one in used] == [None]


def check_read(lab, read, is_seen=True):
    """It gives one warning with a line of this file, and none in a step."""

    async def program():
        await read()

    assert lab.run(program) == (None, 0, ["unrecorded_read"] * is_seen)
    assert all(__file__ in message for message in lab.messages)
    assert lab.run(crane.step(program)) == (None, 0, [])


def test_reads_of_django(lab, django):
    from django.db import connection, models
    from django.utils import timezone

    class Account(models.Model):
        class Meta:
            app_label = "bank"

    with connection.schema_editor() as editor:
        editor.create_model(Account)
    check_read(lab, lambda: asyncio.to_thread(lambda: Account.objects.count()))
    check_read(lab, Account.objects.acount)
    check_read(lab, lambda: asyncio.sleep(0, timezone.now()), sys.version_info >= (3, 12))


def test_queries_of_sqlalchemy(lab):
    import sqlalchemy.ext.asyncio
    import sqlalchemy.orm

    query = sqlalchemy.select(1)

    async def blocking():
        with sqlalchemy.orm.Session(sqlalchemy.create_engine("sqlite://")) as session:
            assert session.scalar(query) == 1

    async def awaiting():
        engine = sqlalchemy.ext.asyncio.create_async_engine("sqlite+aiosqlite://", poolclass=sqlalchemy.NullPool)
        async with engine.connect() as connection:
            assert await connection.scalar(query) == 1

    check_read(lab, blocking)
    check_read(lab, awaiting)


def test_queries_of_psycopg(lab):
    import psycopg

    async def blocking():
        assert opened.execute("select 1").fetchone() == (1,)

    async def awaiting():
        async with await psycopg.AsyncConnection.connect(postgres.url) as connection:
            await connection.execute(query="select 1")

    with Postgres() as postgres, psycopg.connect(postgres.url) as opened:
        check_read(lab, blocking)
        check_read(lab, awaiting)


def test_reads_in_code_that_a_framework_calls(lab):
    from langgraph.graph import StateGraph
    from pydantic_ai import Agent

    graph = StateGraph(dict).add_node("draw", lambda _: {"id": uuid.uuid4()}).set_entry_point("draw").compile()
    agent = Agent("test", instructions=lambda: f"It is {datetime.now():%A}")
    for read in (lambda: graph.ainvoke({}), lambda: agent.run("hi")):
        check_read(lab, read, sys.version_info >= (3, 12))


@pytest.mark.parametrize("askers", ["step node", "node step node", "step step node", "twice node", "nested node"])
def test_each_interrupt_of_a_node_gets_its_own_answer(lab, askers):
    from langgraph.checkpoint.memory import InMemorySaver
    from langgraph.graph import StateGraph
    from langgraph.types import Command, interrupt

    async def ask(*questions):
        return [interrupt(one) for one in questions]

    @crane.step
    async def nested(question):
        return await step(question)

    step = crane.step(ask)
    ways = {"node": ask, "step": step, "nested": nested, "twice": lambda one: step(one, f"{one} again")}

    async def node(_):
        return {"got": [one for n, name in enumerate(askers.split()) for one in await ways[name](f"question {n}")]}

    async def program():
        graph = StateGraph(dict).add_node(node).set_entry_point("node").compile(InMemorySaver())
        thread, shown = {"configurable": {"thread_id": "a"}}, []
        state = await graph.ainvoke({}, thread)
        while "__interrupt__" in state:
            shown.append(state["__interrupt__"][0].value)
            state = await graph.ainvoke(Command(resume=shown[-1]), thread)
        return [state["got"] == shown, len(set(shown))]

    assert lab.run(program) == ([True, len(askers.split()) + ("twice" in askers)], 0, [])
