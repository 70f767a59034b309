"""LangGraph with a SQLite file, in the process that makes the load. It saves each step before the next one."""

import operator
import uuid
from importlib import metadata
from typing import Annotated, TypedDict

from langgraph.checkpoint.sqlite.aio import AsyncSqliteSaver
from langgraph.graph import START, StateGraph

from .common import STEPS


class State(TypedDict):
    n: Annotated[int, operator.add]


async def add(_: State) -> State:
    return {"n": 1}


def build(shape):
    graph = StateGraph(State)
    for n in range(STEPS):
        graph.add_node(f"s{n}", add)
        graph.add_edge(f"s{n - 1}" if n and shape == "chain" else START, f"s{n}")
    return graph


def setup():
    return "library on SQLite; **shares one core with the load generator**"


def version():
    return f"LangGraph {metadata.version('langgraph')}"


async def start(stack):
    saver = await stack.enter_async_context(AsyncSqliteSaver.from_conn_string("db"))
    graphs = {shape: build(shape).compile(checkpointer=saver) for shape in ("chain", "fan")}

    async def run(shape):
        config = {"configurable": {"thread_id": uuid.uuid4().hex}}
        return (await graphs[shape].ainvoke({"n": 0}, config, durability="sync"))["n"]

    return run
